// Tabs in WebKit's back/forward cache lose their Web Locks.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startBrowser, startHangingServer, stopPage } from './page.mjs';

const TIMEOUT = { timeout: 90_000 };
/** How long a write may take while another tab takes the lead. */
const WRITE_TIMEOUT_MS = 15_000;

/** Runs `action` with a browser whose first tab has opened the store. */
async function withBrowser(t, action) {
  const { browser, origin } = await startBrowser(t);
  try {
    await browser.goto(`${origin}/`);
    await write(browser);
    await action(browser, origin);
  } finally {
    await browser.close();
  }
}

/** Writes in the current tab. */
async function write(browser) {
  const outcome = await browser.run(async (timeout) => {
    const store = await window.opened();
    const timedOut = new Promise((resolve) => setTimeout(resolve, timeout, 'no answer'));
    return Promise.race([store.set('key', Math.random()).then(() => 'written'), timedOut]);
  }, WRITE_TIMEOUT_MS);
  assert.equal(outcome, 'written');
}

/** Follows a link to another page. */
async function leave(browser, origin) {
  await browser.run(() => {
    window.isTheSamePage = true;
  });
  await browser.goto(`${origin}/elsewhere.html`);
}

async function goBack(browser) {
  await browser.back();
  assert.ok(await browser.run(() => window.isTheSamePage), 'the page came from the back/forward cache');
}

test('another tab takes over from a leader that returned from the back/forward cache and then stops', TIMEOUT, (t) =>
  withBrowser(t, async (browser, origin) => {
    const first = await browser.tab();
    await leave(browser, origin);
    await goBack(browser);
    await write(browser);
    const second = await browser.newTab();
    await browser.goto(`${origin}/`);
    await write(browser);
    await browser.switchTo(first);
    await browser.run(stopPage, await startHangingServer(t));
    await browser.switchTo(second);
    await write(browser);
  }),
);

test('two tabs that return from the back/forward cache can both write', TIMEOUT, (t) =>
  withBrowser(t, async (browser, origin) => {
    const tabs = [await browser.tab(), await browser.newTab()];
    await browser.goto(`${origin}/`);
    await write(browser);
    for (const tab of tabs) {
      await browser.switchTo(tab);
      await leave(browser, origin);
    }
    for (const tab of tabs) {
      await browser.switchTo(tab);
      await goBack(browser);
    }
    for (const tab of [...tabs, ...tabs]) {
      await browser.switchTo(tab);
      await write(browser);
    }
  }),
);

test('a tab that returns from the back/forward cache does not take the lead', TIMEOUT, (t) =>
  withBrowser(t, async (browser, origin) => {
    const first = await browser.tab();
    const second = await browser.newTab();
    await browser.goto(`${origin}/`);
    await write(browser);
    await browser.switchTo(first);
    await leave(browser, origin);
    await browser.switchTo(second);
    await write(browser);
    const role = () => window.store.status.tab;
    const before = await browser.run(role);
    await browser.switchTo(first);
    await goBack(browser);
    await write(browser);
    await browser.switchTo(second);
    await write(browser);
    assert.deepEqual(await browser.run(role), before);
  }),
);

test('a reloaded page does not get a store that its predecessor opens late', TIMEOUT, (t) =>
  withBrowser(t, async (browser) => {
    await browser.run(async () => {
      const { GossipStore } = await import('/package/index.js');
      // WebKit answers this request even after the reload, when `globalThis` is the next page.
      const openLate = async () => {
        while (globalThis.document === document) await indexedDB.databases();
        await GossipStore.open('late', { relays: [] });
      };
      void openLate();
    });
    await browser.reload();
    const kind = await browser.run(async () => {
      await window.opened();
      const { GossipStore } = await import('/package/index.js');
      return (await GossipStore.open('late', { relays: [] })).status.storage.kind;
    });
    assert.equal(kind, 'indexeddb');
  }),
);
