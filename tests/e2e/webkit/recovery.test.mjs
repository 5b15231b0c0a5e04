// WebKit loses the process that manages IndexedDB, or a tab is suspended.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Deployment } from '../notes/deployment.mjs';
import { Device } from '../notes/device.mjs';
import { loadPackage, newProfile, servePage, serveRelay, startHangingServer, startStandalone } from './page.mjs';

const TIMEOUT = { timeout: 120_000 };

/** Runs in the page. */
async function openStore(name) {
  window.store = await GossipStore.open(name, { relays: [] });
  return window.store.status.storage.kind;
}

/**
 * Runs in the page. Increments until `isCounting` is reset. `counted` has how many were
 * acknowledged.
 */
function startCounting() {
  window.isCounting = true;
  window.acknowledged = 0;
  window.counted = (async () => {
    while (window.isCounting) {
      if ((await outcomeOf(window.store.increment('count'))) === 'done') window.acknowledged += 1;
      else await new Promise((resolve) => setTimeout(resolve, 20));
    }
    return window.acknowledged;
  })();
}

/** Runs in the page. */
async function untilMoreAreAcknowledged() {
  const goal = window.acknowledged + 20;
  while (window.acknowledged < goal) await new Promise((resolve) => setTimeout(resolve, 20));
}

for (const tabCount of [1, 2]) {
  test(`a store writes again after the loss of IndexedDB's process, in ${tabCount} tabs`, TIMEOUT, async (t) => {
    const [origin, profile] = [await servePage(t), newProfile()];
    const browser = startStandalone(t, profile);
    const tabs = [browser.tab(), ...(tabCount > 1 ? [browser.newTab()] : [])];
    const inEachTab = async (action) => {
      for (const tab of tabs) {
        browser.switchTo(tab);
        await action();
      }
    };
    await inEachTab(async () => {
      await loadPackage(browser, origin);
      await browser.run(openStore, 'counter');
      await browser.run(startCounting);
    });
    for (let kills = 0; kills < 3; kills += 1) {
      await inEachTab(() => browser.run(untilMoreAreAcknowledged));
      browser.killNetworkProcess();
    }
    await inEachTab(() => browser.run(untilMoreAreAcknowledged));
    let acknowledged = 0;
    await inEachTab(async () => {
      acknowledged += await browser.run(() => {
        window.isCounting = false;
        return window.counted;
      });
      assert.equal(await browser.run(() => window.store.status.storage.problem), undefined);
    });
    await browser.close();

    const next = startStandalone(t, profile);
    await loadPackage(next, origin);
    await next.run(openStore, 'counter');
    const count = await next.run(() => window.store.get('count'));
    assert.ok(count >= acknowledged, `${acknowledged} increments were acknowledged, ${count} are there`);
  });
}

test('after the loss of that process, an idle page finds the stores of the device', TIMEOUT, async (t) => {
  const browser = startStandalone(t);
  await loadPackage(browser, await servePage(t));
  await browser.run(openStore, 'other');
  await browser.run(() => window.store.set('key', 'value').then(() => window.store.close()));
  browser.killNetworkProcess();
  assert.deepEqual(await browser.run(async () => (await GossipStore.list()).map(({ name }) => name)), ['other']);
  browser.killNetworkProcess();
  assert.equal(await browser.run(openStore, 'other'), 'indexeddb');
  assert.equal(await browser.run(() => window.store.get('key')), 'value');
});

for (const tabCount of [1, 2]) {
  test(`the notes app saves again after the loss of that process, in ${tabCount} tabs`, TIMEOUT, async (t) => {
    const deployment = new Deployment();
    t.after(() => deployment.destroy());
    await deployment.start();
    const profile = newProfile();
    const browser = startStandalone(t, profile);
    const ada = new Device('Ada', browser);
    await ada.signUp(deployment.url);
    await ada.shows('.title', 'Welcome');
    const tabs = [browser.tab()];
    if (tabCount > 1) {
      tabs.push(browser.newTab());
      await browser.goto(deployment.url);
      await ada.press('Welcome');
    }
    await ada.untilSynced();

    browser.killNetworkProcess();
    let title = 'Welcome';
    for (const tab of tabs.reverse()) {
      browser.switchTo(tab);
      await ada.shows('.title', title);
      await ada.type('Title', ` ${tab}`);
      title += ` ${tab}`;
      await ada.shows('[aria-label=Notes] b', title);
      await ada.untilSynced();
    }
    await browser.close();

    // Only the disk has the title now.
    await deployment.stopRelay();
    const next = new Device('Ada', startStandalone(t, profile));
    await next.driver.goto(deployment.url);
    // The killed process may not have stored in `localStorage` that Ada has confirmed her phrase.
    const confirm = () => {
      [...document.querySelectorAll('button')].find(({ textContent }) => textContent.startsWith('Yes, open'))?.click();
      return document.querySelector('[aria-label=Notes] b')?.textContent;
    };
    await next.expectResult(confirm).toBe(title);
  });
}

test('`signOut` beside a suspended tab ends, and the next page finds nobody', TIMEOUT, async (t) => {
  const [origin, relay] = [await servePage(t), await serveRelay(t)];
  const browser = startStandalone(t);
  await loadPackage(browser, origin, relay);
  await browser.run(async () => {
    const { account } = await Account.create({ name: 'Ada', relays });
    await GossipStore.open('notes', { account });
  });
  browser.newTab();
  await loadPackage(browser, origin, relay);
  await browser.run(async () => {
    window.account = await Account.current({ relays });
  });
  const resume = browser.suspendFirstTab();
  assert.match(await browser.run(() => outcomeOf(window.account.signOut({ discard: true }))), /^(done|NotDurable)$/);
  resume();
  await loadPackage(browser, origin, relay);
  assert.equal(await browser.run(async () => (await Account.current({ relays }))?.name), undefined);
});

test('`Account.current` names a tab that is suspended during its sign-in', TIMEOUT, async (t) => {
  const [origin, silent] = [await servePage(t), await startHangingServer(t)];
  const browser = startStandalone(t);
  await loadPackage(browser, origin, silent.replace('http', 'ws'));
  await browser.run(async () => {
    const signingIn = new AbortController();
    const secret = crypto.getRandomValues(new Uint8Array(32));
    outcomeOf(Account.signIn({ relays, secret, signal: signingIn.signal }));
    new BroadcastChannel('cancel').onmessage = () => signingIn.abort();
    const hasTurn = async () => (await navigator.locks.query()).held.some(({ name }) => name.endsWith('/turn'));
    while (!(await hasTurn())) await new Promise((resolve) => setTimeout(resolve, 20));
  });
  browser.newTab();
  await loadPackage(browser, origin);
  const resume = browser.suspendFirstTab();
  const message = await browser.run(() => Account.current().catch(({ code, message }) => `${code}: ${message}`));
  assert.match(message, /^StorageUnavailable: another tab .* suspended .*does not answer/);
  resume();
  await browser.run(() => new BroadcastChannel('cancel').postMessage(0));
  assert.equal(await browser.run(() => outcomeOf(Account.current())), 'done');
});
