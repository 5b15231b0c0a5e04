/** Tabs of one browser profile, in pages that load the package over HTTP in Chromium. */
import { fileURLToPath } from 'node:url';
import type * as Core from '@gossipstore/core';
import type { GossipStore, OpenOptions } from '@gossipstore/core';
import { type Browser, type BrowserContext, chromium, type Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll } from 'vitest';
import { CHROMIUM_FLAGS } from '../../scripts/chromium.mjs';
import { findChromium } from '../../scripts/paths.mjs';
import { serve } from '../../scripts/serve.mjs';

declare global {
  var core: typeof Core;
  /** The open stores of the tab, by name. */
  var stores: Record<string, GossipStore>;
  var errors: string[];
}

const PAGE = `<!doctype html><title>test</title><script type="module">
  import * as core from '/index.js';
  Object.assign(globalThis, { core, stores: {}, errors: [] });
</script>`;

/** The worker opens a store, and answers each message with its role. */
const WORKER = `import { GossipStore } from '/index.js';
  const opened = GossipStore.open('list', { relays: [] });
  onmessage = async () => postMessage((await opened).status.tab);
  opened.then(() => postMessage('open'));`;

let site: { origin: string; close(): Promise<void> };
let browser: Browser;
/** The profile of the present test, from its first tab on. */
let profile: Promise<BrowserContext> | undefined;

beforeAll(async () => {
  site = await serve(fileURLToPath(new URL('../dist', import.meta.url)));
  browser = await chromium.launch({ executablePath: findChromium(), args: CHROMIUM_FLAGS });
});
afterAll(async () => {
  await browser.close();
  await site.close();
});
afterEach(async () => {
  await (await profile)?.close();
  profile = undefined;
});

/** The local storage and the databases of an origin. */
export type SiteData = Awaited<ReturnType<BrowserContext['storageState']>>['origins'][number];

/** Makes a browser profile. A test that runs beside others needs its own, and closes it. */
export async function newProfile(data?: SiteData): Promise<BrowserContext> {
  const context = await browser.newContext(
    data && { storageState: { cookies: [], origins: [{ ...data, origin: site.origin }] } },
  );
  await context.route('**/tab', (route) => route.fulfill({ contentType: 'text/html', body: PAGE }));
  await context.route('**/worker.js', (route) => route.fulfill({ contentType: 'text/javascript', body: WORKER }));
  return context;
}

/** Opens a new tab without a store. */
export async function emptyTab(fragment = ''): Promise<Page> {
  profile ??= newProfile();
  return emptyTabIn(await profile, fragment);
}

export async function emptyTabIn(context: BrowserContext, fragment = ''): Promise<Page> {
  const page = await context.newPage();
  await page.goto(`${site.origin}/tab${fragment}`);
  await page.waitForFunction(() => 'core' in globalThis);
  return page;
}

/** Opens a new tab with an open store. */
export async function tab(name = 'list', options: OpenOptions = { relays: [] }): Promise<Page> {
  const page = await emptyTab();
  await open(page, name, options);
  return page;
}

export async function open(page: Page, name: string, options: OpenOptions = { relays: [] }): Promise<void> {
  await page.evaluate(
    async ({ name, options }) => {
      const store = await core.GossipStore.open(name, options);
      store.addEventListener('error', ({ error }) => errors.push(error.code));
      stores[name] = store;
    },
    { name, options },
  );
}

export const get = (page: Page, key: string, name = 'list') =>
  page.evaluate(async ({ key, name }) => stores[name]?.get<number>(key), { key, name });

export const set = (page: Page, key: string, value: number) =>
  page.evaluate(async ({ key, value }) => stores.list?.set(key, value), { key, value });

export const role = (page: Page) => page.evaluate(() => stores.list?.status.tab);

/** Blocks a tab, so that nothing runs in it. Returns a function that lets it run again. */
export async function freeze(page: Page): Promise<() => Promise<void>> {
  const dialogOpened = page.waitForEvent('dialog');
  // The call gets no answer, because the dialog stays open.
  page.evaluate(() => alert('nothing runs until this is closed')).catch(() => {});
  const dialog = await dialogOpened;
  return () => dialog.accept();
}

/** Takes all Web Locks away from a tab, as WebKit does with pages in its back/forward cache. */
export async function loseLocks(page: Page): Promise<void> {
  await page.evaluate(async () => {
    const mine = await navigator.locks.request('me', async () => {
      const { held = [] } = await navigator.locks.query();
      const me = held.find(({ name }) => name === 'me')?.clientId;
      return held.filter(({ name, clientId }) => clientId === me && name !== 'me').map(({ name }) => name as string);
    });
    await Promise.all(mine.map((name) => navigator.locks.request(name, { steal: true }, () => {})));
  });
}
