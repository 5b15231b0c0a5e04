// A page in the back/forward cache misses all messages between tabs.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { loadPackage, serveRelay, startBrowser } from './page.mjs';

const TIMEOUT = { timeout: 90_000 };

for (const { encrypt, act, outcome } of [
  { encrypt: false, act: 'signOut', outcome: 'SignedOut' },
  { encrypt: true, act: 'signOut', outcome: 'SignedOut' },
  { encrypt: true, act: 'lock', outcome: 'Locked' },
  { encrypt: true, act: 'nothing', outcome: 'done' },
]) {
  test(`a page that returns by Back follows what it has missed: ${act}, encrypted: ${encrypt}`, TIMEOUT, async (t) => {
    const { browser, origin } = await startBrowser(t);
    const relay = await serveRelay(t);
    await loadPackage(browser, origin, relay);
    const phrase = await browser.run(async (encrypt) => {
      const { account, phrase } = await Account.create({ relays, encrypt });
      window.store = await GossipStore.open('notes', { account });
      await window.store.set('key', 'value');
      return phrase;
    }, encrypt);

    await loadPackage(browser, origin, relay);
    await browser.run(
      async (act, phrase) => {
        const account = await Account.current({ relays });
        if (account.status === 'locked') await account.unlock({ phrase });
        if (act === 'signOut') await account.signOut({ discard: true });
        if (act === 'lock') await account.lock();
      },
      act,
      phrase,
    );

    await browser.back();
    assert.ok(await browser.run(() => 'store' in window), 'the page came from the back/forward cache');
    assert.equal(await browser.run(() => outcomeOf(window.store.get('key'))), outcome);
    assert.equal(await browser.run(() => outcomeOf(window.store.set('key', 'other'))), outcome);
    await loadPackage(browser, origin, relay);
    const status = await browser.run(async () => (await Account.current({ relays }))?.status);
    assert.equal(status ?? 'none', act === 'signOut' ? 'none' : 'locked');
  });
}

test('Back does not undo `forget`', TIMEOUT, async (t) => {
  const { browser, origin } = await startBrowser(t);
  await browser.goto(`${origin}/`);
  await browser.run(async () => (await window.opened()).set('key', 'value'));
  await loadPackage(browser, origin);
  await browser.run(() => GossipStore.forget('webkit', { discard: true }));
  await browser.back();
  const write = () => window.store.set('key', 'other').catch((error) => error.code);
  assert.match(await browser.run(write), /^(Forgotten|StorageLost)$/);
  await loadPackage(browser, origin);
  assert.deepEqual(await browser.run(() => GossipStore.list()), []);
});
