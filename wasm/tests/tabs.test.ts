/**
 * Several tabs of one browser with the same store, in pages that load the package over HTTP in
 * Chromium.
 */
import { fileURLToPath } from 'node:url';
import type * as Core from '@gossipstore/core';
import type { GossipStore, OpenOptions, Transaction } from '@gossipstore/core';
import { type Browser, type BrowserContext, chromium, type Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, beforeEach, expect, it } from 'vitest';
// @ts-expect-error a plain script, without types
import { CHROMIUM_FLAGS } from '../../scripts/chromium.mjs';
// @ts-expect-error a plain script, without types
import { findChromium } from '../../scripts/paths.mjs';
// @ts-expect-error a plain script, without types
import { serve } from '../../scripts/serve.mjs';

declare global {
  var core: typeof Core;
  /** The open stores of the tab, by name. */
  var stores: Record<string, GossipStore<number>>;
  var errors: string[];
}

const PAGE = `<!doctype html><title>test</title><script type="module">
  import * as core from '/index.js';
  Object.assign(globalThis, { core, stores: {}, errors: [] });
</script>`;

/** The worker opens a store, and answers each message with its role. */
const WORKER = `import { GossipStore } from '/index.js';
  const opened = GossipStore.open('list', { relays: [] });
  onmessage = async () => postMessage((await opened).status.role);
  opened.then(() => postMessage('open'));`;

let site: { origin: string; close(): Promise<void> };
let browser: Browser;
let context: BrowserContext;

beforeAll(async () => {
  site = await serve(fileURLToPath(new URL('../dist', import.meta.url)));
  browser = await chromium.launch({ executablePath: findChromium(), args: CHROMIUM_FLAGS });
});
afterAll(async () => {
  await browser.close();
  await site.close();
});
beforeEach(async () => {
  context = await browser.newContext();
  await context.route('**/tab', (route) => route.fulfill({ contentType: 'text/html', body: PAGE }));
  await context.route('**/worker.js', (route) => route.fulfill({ contentType: 'text/javascript', body: WORKER }));
});
afterEach(() => context.close());

/** Opens a new tab with an open store. */
async function tab(name = 'list', options: OpenOptions = { relays: [] }): Promise<Page> {
  const page = await context.newPage();
  await page.goto(`${site.origin}/tab`);
  await page.waitForFunction(() => 'core' in globalThis);
  await open(page, name, options);
  return page;
}

async function open(page: Page, name: string, options: OpenOptions = { relays: [] }): Promise<void> {
  await page.evaluate(
    async ({ name, options }) => {
      const store = await core.GossipStore.open<number>(name, options);
      store.addEventListener('error', ({ error }) => errors.push(error.code));
      stores[name] = store;
    },
    { name, options },
  );
}

const get = (page: Page, key: string, name = 'list') =>
  page.evaluate(async ({ key, name }) => stores[name]?.get(key), { key, name });

const set = (page: Page, key: string, value: number) =>
  page.evaluate(async ({ key, value }) => stores.list?.set(key, value), { key, value });

const role = (page: Page) => page.evaluate(() => stores.list?.status.role);

/** Blocks a tab, so that nothing runs in it. */
async function freeze(page: Page): Promise<void> {
  const dialogOpened = page.waitForEvent('dialog');
  // The call gets no answer, because the dialog stays open.
  page.evaluate(() => alert('nothing runs until this is closed')).catch(() => {});
  await dialogOpened;
}

/** Takes all Web Locks away from a tab, as WebKit does with pages in its back/forward cache. */
async function loseLocks(page: Page): Promise<void> {
  await page.evaluate(async () => {
    const mine = await navigator.locks.request('me', async () => {
      const { held = [] } = await navigator.locks.query();
      const me = held.find(({ name }) => name === 'me')?.clientId;
      return held.filter(({ name, clientId }) => clientId === me && name !== 'me').map(({ name }) => name as string);
    });
    await Promise.all(mine.map((name) => navigator.locks.request(name, { steal: true }, () => {})));
  });
}

it('sums up concurrent increments by transactions in several tabs', async () => {
  const pages = [await tab(), await tab(), await tab()];
  const counted = pages.map((page) =>
    page.evaluate(async () => {
      const increment = async (tx: Transaction<number>) => tx.set('n', ((await tx.get('n')) ?? 0) + 1);
      await Promise.all(Array.from({ length: 50 }, () => stores.list?.transaction(increment)));
    }),
  );
  await Promise.all(counted);
  for (const page of pages) expect(await get(page, 'n')).toBe(150);
});

it('rejects one of two conflicting transactions in different tabs', async () => {
  const pages = [await tab(), await tab()];
  await set(pages[0] as Page, 'a', 100);
  const moves = pages.map((page) =>
    page.evaluate(() =>
      stores.list
        ?.transaction(async (tx) => {
          const a = (await tx.get('a')) ?? 0;
          if (a < 80) return 'too little';
          tx.set('a', a - 80);
          return 'moved';
        })
        .catch(String),
    ),
  );
  expect((await Promise.all(moves)).sort()).toEqual(['moved', 'too little']);
});

it('loses no increment when the leader is closed in the middle', async () => {
  const pages = [await tab(), await tab(), await tab()];
  const [first, ...others] = pages as [Page, ...Page[]];
  const counted = others.map((page) =>
    page.evaluate(async () => {
      const increment = async (tx: Transaction<number>) => tx.set('n', ((await tx.get('n')) ?? 0) + 1);
      for (let n = 0; n < 50; n++) await stores.list?.transaction(increment);
    }),
  );
  await expect.poll(() => get(first, 'n'), { interval: 5 }).toBeGreaterThan(5);
  await first.close();
  await Promise.all(counted);
  for (const page of others) expect(await get(page, 'n')).toBe(100);
});

it('takes the store from an unresponsive tab, even if other stores have similar names', async () => {
  const first = await tab();
  const second = await tab();
  for (const name of ['list/succession', 'list/tab/1']) await open(first, name);
  const third = await tab('list/succession');
  await freeze(first);
  await set(second, 'k', 1);
  await open(third, 'list');
  expect(await get(third, 'k')).toBe(1);
});

it('works with tabs that have lost their locks in the back/forward cache', async () => {
  const [first, second] = [await tab(), await tab()];
  // The follower loses its locks, so the other tab keeps the lead.
  await loseLocks(second);
  await set(second, 'a', 1);
  expect([await role(first), await role(second)]).toEqual(['leader', 'follower']);
  for (const page of [first, second]) await loseLocks(page);
  await Promise.all([set(first, 'b', 1), set(second, 'c', 1)]);
  expect(await get(first, 'c')).toBe(1);
  expect([await role(first), await role(second)].sort()).toEqual(['follower', 'leader']);
});

it('takes the store from an unresponsive tab that had lost its locks', async () => {
  const first = await tab();
  await loseLocks(first);
  const second = await tab();
  await freeze(first);
  await set(second, 'k', 1);
  expect(await get(second, 'k')).toBe(1);
});

it('uses the newest options in all tabs, and keeps them if a tab passes none', async () => {
  const relay = (port: number) =>
    `/ip4/127.0.0.1/tcp/${port}/ws/p2p/12D3KooWDpJ7As7BWAwRMfu1VU2WCqNjvq387JEYKDBj4kx6nXTN`;
  const relays = (page: Page) =>
    page.evaluate(() => stores.list?.status.relays.map(({ address }) => address.split('/')[4]));
  const first = await tab('list', { relays: [relay(9)] });
  await set(first, 'k', 1);
  const second = await tab('list', { relays: [relay(10)] });
  await expect.poll(() => relays(first)).toEqual(['10']);
  const third = await tab('list', {});
  expect(await relays(third)).toEqual(['10']);
  await first.close();
  await expect.poll(() => relays(second)).toEqual(['10']);
  // This also works in a page that has the store open already.
  await open(third, 'list', { relays: [relay(11)] });
  await expect.poll(() => relays(second)).toEqual(['11']);
  expect(await get(second, 'k')).toBe(1);
});

it('hands the lead over from a worker to a page', async () => {
  const page = await context.newPage();
  await page.goto(`${site.origin}/tab`);
  await page.waitForFunction(() => 'core' in globalThis);
  await page.evaluate(async () => {
    const worker = new Worker('/worker.js', { type: 'module' });
    await new Promise((resolve) => {
      worker.onmessage = resolve;
    });
  });
  await open(page, 'list');
  expect(await role(page)).toBe('follower');
  await expect.poll(() => role(page), { timeout: 30_000 }).toBe('leader');
  await set(page, 'k', 1);
});

it('deletes a store from the device, and a new one with its name starts empty', async () => {
  const [first, second] = [await tab(), await tab()];
  await set(first, 'k', 1);
  const ids = await second.evaluate(async () => {
    const before = stores.list?.id;
    await stores.list?.forget();
    // All stores share the database `gossipstore`.
    const kept = (await indexedDB.databases()).filter(({ name }) => name !== 'gossipstore');
    return { before, kept, remembered: Object.keys(localStorage) };
  });
  expect([ids.kept, ids.remembered]).toEqual([[], []]);
  for (const page of [first, second]) await expect.poll(() => page.evaluate(() => errors)).toEqual(['Forgotten']);
  const failed = () => first.evaluate(() => stores.list?.get('k').catch(({ code }) => code));
  expect(await failed()).toBe('Forgotten');
  for (const page of [first, second]) await open(page, 'list');
  expect(await get(first, 'k')).toBeUndefined();
  expect(await first.evaluate(() => stores.list?.id)).not.toBe(ids.before);
  // `forget` also works for a store that is not open, or does not exist.
  await first.evaluate(async () => {
    await stores.list?.close();
    await core.GossipStore.forget('list');
    await core.GossipStore.forget('never there');
  });
});

it('rejects `forget` while a tab that does not respond has the database open', async () => {
  const [first, second] = [await tab(), await tab()];
  await set(first, 'k', 1);
  // A connection that ignores `versionchange`, like that of a tab with an open dialog.
  await second.evaluate(async () => {
    const [found] = (await indexedDB.databases()).filter(({ name }) => name !== 'gossipstore');
    const request = indexedDB.open(found?.name ?? '');
    await new Promise((resolve) => {
      request.onsuccess = resolve;
    });
  });
  const failure = await first.evaluate(() =>
    core.GossipStore.forget('list').catch(({ code, message }) => [code, message]),
  );
  expect(failure).toEqual(['NotDurable', expect.stringContaining('close it')]);
  await second.close();
  await open(first, 'list');
  expect(await get(first, 'k')).toBeUndefined();
});

it('adds the relays of an invitation to those that the store has', async () => {
  const [old, chosen] = [
    '/ip4/127.0.0.1/tcp/1/ws/p2p/12D3KooWEyoppNCUx8Yx66oV9fJnriXwCcXwDDUA2kj6vnc6iDEp',
    '/ip4/127.0.0.1/tcp/2/ws/p2p/12D3KooWDpJ7As7BWAwRMfu1VU2WCqNjvq387JEYKDBj4kx6nXTN',
  ];
  const page = await tab('list', { relays: [old] });
  const invitation = (await page.evaluate(() => stores.list?.invite())) ?? '';
  await page.evaluate(() => stores.list?.close());
  await open(page, 'list', { relays: [chosen] });
  await page.evaluate(() => stores.list?.close());
  const joined = await page.evaluate(async (invitation) => {
    const store = await core.GossipStore.join(invitation);
    const relays = store.status.relays.map(({ address }) => address);
    await store.close();
    return { name: store.name, relays };
  }, invitation);
  expect(joined).toEqual({ name: 'list', relays: [chosen, old] });
});
