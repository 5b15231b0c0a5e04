/** Tabs with an older package, which write without a pause while a newer tab opens the store. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Page } from 'playwright-core';
import { expect, it } from 'vitest';
import { PACKAGE_DIST } from '../../scripts/paths.mjs';
import { buildReleasedPackage } from './previous-build.js';
import { emptyTab, freeze, open, role, set, tab } from './tabs.js';

type Serve = (page: Page) => Promise<unknown>;

type Edit = [code: string | RegExp, replacement: string];

/** Serves this build with changes. */
function edited(...edits: Edit[]): Serve {
  const source = readFileSync(join(PACKAGE_DIST, 'replicated-store.js'), 'utf8');
  const body = edits.reduce((source, edit) => source.replace(...edit), source);
  return (page) =>
    page.route('**/replicated-store.js', (route) => route.fulfill({ contentType: 'text/javascript', body }));
}

/** Makes this build look older than the next one. */
const LOWER_VERSION: Edit = [/TABS_VERSION = \d+/, '$& - 1'];
const withLowerVersion = edited(LOWER_VERSION);

async function tabWith(serve: Serve): Promise<Page> {
  const page = await emptyTab();
  await serve(page);
  await page.reload();
  await open(page, 'list');
  return page;
}

/** Returns for a leader and a follower how many writes resolved, how many are stored, and more. */
async function takeOver(serve: Serve, serveNewer = edited()) {
  const older = [await tabWith(serve), await tabWith(serve)];
  const writing = older.map((page, n) =>
    page.evaluate(async (prefix) => {
      const store = stores.list as NonNullable<typeof stores.list>;
      const view = store.view({ prefix });
      const errorEvent = new Promise((resolve) => store.addEventListener('error', resolve));
      for (let resolved = 0; ; resolved += 1) {
        const code = await store.set(prefix + resolved, 1).catch(({ code }) => code);
        if (code)
          return errorEvent.then(() => ({
            resolved,
            code,
            errors,
            shown: view.current.size,
            outdated: store.status.outdated,
          }));
      }
    }, `${n}/`),
  );
  // If the takeover fails, they write until their tabs close.
  void Promise.allSettled(writing);
  await older[0]?.waitForFunction(() => (stores.list?.size ?? 0) > 20);
  const newer = await tabWith(serveNewer);
  await set(newer, 'new', 1);
  expect(await role(newer)).toBe('leader');
  const count = (prefix: string) =>
    newer.evaluate(async (prefix) => (await stores.list?.toArray({ prefix }))?.length, prefix);
  return Promise.all(writing.map(async (result, n) => ({ ...(await result), stored: await count(`${n}/`) })));
}

it('lets older tabs finish their writes, and tells them', async () => {
  for (const { resolved, ...rest } of await takeOver(withLowerVersion)) {
    expect(rest).toMatchObject({ code: 'Outdated', errors: ['Outdated'], outdated: true });
    expect(Math.min(rest.stored ?? 0, rest.shown)).toBeGreaterThanOrEqual(resolved);
  }
});

it('finds the bug that the older tab wins', async () => {
  const bug: Edit = ['version > TABS_VERSION', 'version < TABS_VERSION'];
  await expect(takeOver(edited(LOWER_VERSION, bug), edited(bug))).rejects.toThrow(/taken the store over/);
});

it('takes over from an older tab that is frozen, and refuses the next one', async () => {
  const older = await tabWith(withLowerVersion);
  await set(older, 'old', 1);
  const thaw = await freeze(older);
  const newer = await tab();
  await thaw();
  await older.waitForFunction(() => stores.list?.status.outdated);
  await expect(tabWith(withLowerVersion)).rejects.toThrow(/newer version/);
  await set(newer, 'new', 1);
  expect(await newer.evaluate(() => stores.list?.size)).toBe(2);
});

it('takes over from the release ddb4f455 @soak', { timeout: 3_600_000 }, async () => {
  // The first run compiles an engine.
  const folder = await buildReleasedPackage('ddb4f455');
  const serve: Serve = (page) =>
    page.route('**/*.{js,wasm}', (route) =>
      route.fulfill({ path: join(folder, new URL(route.request().url()).pathname) }),
    );
  for (const { resolved, stored, errors } of await takeOver(serve)) {
    expect(stored).toBeGreaterThanOrEqual(resolved);
    expect(errors.at(-1)).toBe('Outdated');
  }
});
