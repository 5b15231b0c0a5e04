// The page without a network, and updates of the page. The tests really stop the web server, and
// then serve other builds from the same address, as an updated server does. In addition,
// `setOffline` disconnects the browser.
import { createHash } from 'node:crypto';
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { BrowserContext, Page } from '@playwright/test';
import { SITE } from '../../../../scripts/build.mjs';
import { DEMO_DIST } from '../../../../scripts/paths.mjs';
import { freePort } from '../../../../scripts/relay.mjs';
import { serve } from '../../../../scripts/serve.mjs';
import { BoardView, test as base, expect } from '../../board.ts';
import { type BrowserName, isAboutLostConnection, launchProfile } from '../../browsers.ts';

/**
 * An error of Firefox 153.8 when one tab reloads to the next version while another tab stays open.
 * It is about a request without an address. If a file of the page were missing, the message would
 * name it.
 */
const NOTHING_LOADED = /Failed to load ‘’\. A ServiceWorker intercepted the request/;

/** The web server of the page, which can be stopped and started again. */
class Site {
  #running: Awaited<ReturnType<typeof serve>> | undefined;

  constructor(
    private readonly port: number,
    private readonly relay: string,
  ) {}

  get url(): string {
    return `http://127.0.0.1:${this.port}/`;
  }

  async serve(folder: string): Promise<void> {
    await this.stop();
    this.#running = await serve({ ...SITE, '': folder }, this.port, { settings: { relays: [this.relay] } });
  }

  async stop(): Promise<void> {
    await this.#running?.close();
    this.#running = undefined;
  }
}

/** Builds the next version of the page in `folder`: a copy with a mark in its HTML. */
async function buildNextVersion(folder: string): Promise<string> {
  cpSync(DEMO_DIST, folder, { recursive: true });
  const [page, worker] = ['index.html', 'sw.js'].map((name) => join(folder, name)) as [string, string];
  const before = readFileSync(page, 'utf8');
  const after = before.replace('<body', '<body data-version="next"');
  const hashes = (html: string) => [
    createHash('md5').update(html).digest('hex'),
    createHash('sha256').update(html).digest('base64'),
  ];
  writeFileSync(page, after);
  const update = (script: string, hash: string, index: number) => script.replace(hash, hashes(after)[index] as string);
  writeFileSync(worker, hashes(before).reduce(update, readFileSync(worker, 'utf8')));
  return folder;
}

/**
 * A browser profile that is kept when the browser ends. All tabs of a profile share one service
 * worker.
 */
class Profile {
  /** The errors of all pages. */
  readonly errors: string[] = [];
  #context: BrowserContext | undefined;

  constructor(
    private readonly launch: () => Promise<BrowserContext>,
    private readonly site: Site,
  ) {}

  /** Opens the page in a tab, and waits until the store is open. */
  async open(query = ''): Promise<BoardView> {
    this.#context ??= await this.#start();
    const page = await this.#context.newPage();
    await page.goto(`${this.site.url}${query}`);
    await page.waitForFunction(() => window.gossipstore !== undefined);
    return new BoardView(page.getByRole('main'));
  }

  async setOffline(isOffline = true): Promise<void> {
    this.#context ??= await this.#start();
    await this.#context.setOffline(isOffline);
  }

  /** Ends the browser. The next call of `open` starts a new one with the same profile. */
  async quit(): Promise<void> {
    await this.#context?.close();
    this.#context = undefined;
  }

  async #start(): Promise<BrowserContext> {
    const context = await this.launch();
    context.on('weberror', (error) => {
      const text = String(error.error());
      if (!isAboutLostConnection(text) && !NOTHING_LOADED.test(text)) this.errors.push(text);
    });
    return context;
  }
}

const test = base.extend<{
  site: Site;
  profile: Profile;
  /** Builds the next version of the page and returns its folder. */
  build: () => Promise<string>;
}>({
  site: async ({ relay }, use) => {
    const site = new Site(await freePort(), relay.address());
    await site.serve(DEMO_DIST);
    await use(site);
    await site.stop();
  },
  profile: async ({ playwright, browsers, site }, use) => {
    const folder = mkdtempSync(join(tmpdir(), 'gossipstore-profile-'));
    const profile = new Profile(() => launchProfile(playwright, browsers[0] as BrowserName, folder), site);
    await use(profile);
    await profile.quit();
    // Some of the browser's processes may still be writing after it has ended.
    rmSync(folder, { recursive: true, force: true, maxRetries: 5 });
    expect(profile.errors).toEqual([]);
  },
  // biome-ignore lint/correctness/noEmptyPattern: Playwright reads a fixture's needs from its pattern.
  build: async ({}, use) => {
    const folder = mkdtempSync(join(tmpdir(), 'gossipstore-page-'));
    await use(() => buildNextVersion(folder));
    rmSync(folder, { recursive: true, force: true });
  },
});

const NEW_VERSION = 'A new version is ready';

const nextVersion = (page: Page) => page.locator('[data-version=next]');

/** Opens the page and waits until it is ready to work offline. */
async function install(profile: Profile): Promise<BoardView> {
  const board = await profile.open();
  await board.page.waitForFunction(() => navigator.serviceWorker.controller?.state === 'activated');
  return board;
}

/** Checks for a new version, as the browser does when the page is opened again. */
const checkForUpdate = (page: Page) =>
  page.evaluate(async () => void (await (await navigator.serviceWorker.ready).update()));

test('a browser restarted offline has the board, and merges its edits later', async ({
  profile,
  relay,
  site,
  visit,
}) => {
  const before = await install(profile);
  await before.rename('Pack', 'Pack light');
  const link = await before.page.evaluate(() => window.gossipstore?.store.link());
  const cleo = await visit({ path: new URL(link as string).hash });
  await expect(cleo.card('Pack light')).toBeVisible();
  await profile.quit();
  await Promise.all([site.stop(), relay.stop(), profile.setOffline()]);
  await cleo.likes('Pack light').click();

  await (await profile.open('index.html?from=somewhere')).page.close();
  const ada = await profile.open();
  await expect(ada.root).toContainText('Keep going.');
  await expect(ada.root.locator('.cover').first()).toHaveJSProperty('complete', true);
  await ada.rename('Pack light', 'Pack nothing');
  await ada.button('Tile museum').click();
  await expect(ada.openCard.getByLabel('Note')).toHaveText('if it rains');

  await Promise.all([relay.start(), profile.setOffline(false)]);
  for (const person of [ada, cleo]) await expect(person.likes('Pack nothing')).toHaveText('1', { timeout: 45_000 });
});

test('the board can be installed, and its worker leaves other pages alone @gate', async ({ profile, site }) => {
  const { page } = await install(profile);
  const manifest = await page.evaluate(async () =>
    (await fetch(document.querySelector<HTMLLinkElement>('[rel=manifest]')?.href ?? '')).json(),
  );
  expect(manifest).toMatchObject({ start_url: './', scope: './', display: 'standalone', icons: [{}, {}] });
  await page.goto(`${site.url}examples/`);
  await expect(page).toHaveTitle(/^Examples/);
});

test('a new version is loaded in the tab that asks for it, and typed text is kept', async ({
  profile,
  site,
  build,
}) => {
  const [one, other] = [await install(profile), await profile.open()];
  await site.serve(await build());
  await checkForUpdate(one.page);
  for (const { page } of [one, other]) await expect(page.getByText(NEW_VERSION)).toBeVisible();
  await one.button('Pack').click();
  await one.openCard.getByLabel('Add to the checklist').fill('half a thought');
  // As in Safari, the button does not take the focus.
  await one.page.getByRole('button', { name: 'Reload' }).dispatchEvent('click');
  await expect(nextVersion(one.page)).toBeVisible();
  await expect(one.card('Pack')).toContainText('half a thought');
  await expect(one.page.getByText(NEW_VERSION)).toBeHidden();

  await other.rename('Pack', 'Pack light');
  await expect(nextVersion(other.page)).toHaveCount(0);
  await other.page.getByRole('button', { name: 'Reload' }).click();
  await expect(nextVersion(other.page)).toBeVisible();
  await expect(other.card('Pack light')).toBeVisible();
});

test('an incomplete new version is not installed', { tag: '@gate' }, async ({ profile, site, build }) => {
  const { page } = await install(profile);
  const folder = await build();
  // The server is in the middle of its own update: the new worker is there, but not its page.
  cpSync(join(DEMO_DIST, 'index.html'), join(folder, 'index.html'));
  await site.serve(folder);
  const refused = page.evaluate(async () => {
    const registration = await navigator.serviceWorker.ready;
    const state = new Promise((resolve) => {
      registration.addEventListener('updatefound', () => {
        const worker = registration.installing;
        worker?.addEventListener('statechange', () => resolve(worker.state));
      });
    });
    await registration.update().catch(() => {});
    return state;
  });
  expect(await refused).toBe('redundant');
  await expect(page.getByText(NEW_VERSION)).toBeHidden();
  await Promise.all([profile.setOffline(), site.stop()]);
  await (await profile.open()).rename('Pack', 'Pack light');
});
