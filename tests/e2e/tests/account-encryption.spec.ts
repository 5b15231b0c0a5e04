// Encryption at rest: the files of a browser's profile reveal nothing that the person has written.
import type { AccountTab } from '../account-tab.ts';
import { expect, test } from '../devices.ts';
import { killBrowser } from '../processes.ts';
import { filesWith } from '../profile.ts';
import { chromiumOnly } from '../world.ts';

/**
 * Texts to search for. LevelDB compresses with Snappy, which only replaces repeated bytes. The
 * canaries are random, so the first occurrence of each in a block stays as it is.
 */
const CANARIES = {
  key: 'kQ7zXw2LpV9sYb4N',
  value: 'vH3mTc8RfJ6dGa1U',
  'long value': 'gZ5eWn0BiK4xPo7C',
  'store name': 'sD9yMu2EhF6tLq3A',
  "person's name": 'pR1jOv8SlI5cNz0T',
  file: 'fY4bKg7WrU2aHe9X',
  'last write': 'wC6oJd3QnM8iVs5B',
};
const STORE = CANARIES['store name'];

/** Enough for several pages. */
const ENTRIES = Array.from({ length: 2_000 }, (_, n): [string, string] => [
  `${CANARIES.key}/${n}`,
  `${CANARIES.value} ${n}`,
]);
/** Too long for a page, so it has a record of its own. */
const LONG_VALUE = CANARIES['long value'].repeat(10_000);
const FILE = CANARIES.file.repeat(10_000);

/** The first byte in the key of a page; see `core/src/disk/mod.rs`. */
const PAGE_KIND = 3;

test.beforeEach(({ browsers }) => chromiumOnly(browsers));

/** Returns the names of the canaries that any file in a folder contains. */
function findCanaries(folder: string): string[] {
  // The end of a block may cut one half.
  const isFound = (canary: string) => filesWith(folder, [canary.slice(0, 8), canary.slice(8)]).length > 0;
  return Object.entries(CANARIES).flatMap(([name, canary]) => (isFound(canary) ? [name] : []));
}

/** Returns the greatest number of pages in a database. Runs in the page. */
async function countPages(kind: number): Promise<number> {
  const resultOf = <T>(request: IDBRequest<T>) =>
    new Promise<T>((resolve) => request.addEventListener('success', () => resolve(request.result)));
  let most = 0;
  for (const { name } of await indexedDB.databases()) {
    if (!name?.startsWith('gossipstore/')) continue;
    const database = await resultOf(indexedDB.open(name));
    const pages = IDBKeyRange.bound(Uint8Array.of(kind), Uint8Array.of(kind + 1), false, true);
    most = Math.max(most, await resultOf(database.transaction('records').objectStore('records').count(pages)));
    database.close();
  }
  return most;
}

/** Creates an account with all canaries but the last, and waits for a checkpoint. */
async function fill(tab: AccountTab, encrypt: boolean): Promise<string> {
  const phrase = await tab.create({ name: CANARIES["person's name"], encrypt });
  await tab.open(STORE);
  await tab.page.evaluate(([name, entries]) => window.storeOf(name).setMany(entries), [STORE, ENTRIES] as const);
  await tab.set(STORE, 'long', LONG_VALUE);
  await tab.setFile(STORE, 'file', FILE);
  await tab.upload();
  await expect.poll(() => tab.page.evaluate(countPages, PAGE_KIND), { intervals: [200] }).toBeGreaterThan(1);
  return phrase;
}

/** Kills the browser while the last write is only in the journal. */
async function writeAndKill(tab: AccountTab, profile: string): Promise<void> {
  tab.device.line.cut();
  expect(await tab.set(STORE, 'last', CANARIES['last write'])).toBe('done');
  const closed = tab.device.context.waitForEvent('close');
  killBrowser(profile);
  await closed;
}

test('an encrypted profile shows no canary, while locked and after a kill', async ({ newDevice, newFolder }) => {
  const profile = newFolder();
  const first = await newDevice({ profile });
  const phrase = await fill(first, true);
  await first.lock();
  expect(findCanaries(profile), 'while locked').toEqual([]);
  expect(await first.unlock({ phrase })).toBe('done');
  await first.open(STORE);
  await writeAndKill(first, profile);
  expect(findCanaries(profile), 'after the kill').toEqual([]);

  // Offline, so that all data comes from the disk.
  const tab = await newDevice({ profile, setUp: async ({ line }) => line.cut() });
  expect(await tab.status()).toBe('locked');
  expect(await tab.storeNames()).toEqual([]);
  expect(await tab.unlock({ phrase })).toBe('done');
  expect(await tab.storeNames()).toEqual([STORE]);
  expect(await tab.page.evaluate(() => window.account.name)).toBe(CANARIES["person's name"]);
  await tab.open(STORE);
  const read = async ([name, prefix]: readonly [string, string]) => {
    const found: [string, unknown][] = [];
    for await (const [key, value] of window.storeOf(name).entries({ prefix })) found.push([key, value]);
    return found;
  };
  const entries = await tab.page.evaluate(read, [STORE, CANARIES.key] as const);
  expect(entries).toEqual([...ENTRIES].sort(([a], [b]) => (a < b ? -1 : 1)));
  expect(await tab.get(STORE, 'long')).toBe(LONG_VALUE);
  expect(await tab.getFile(STORE, 'file')).toBe(FILE);
  expect(await tab.get(STORE, 'last')).toBe(CANARIES['last write']);
  await tab.device.context.close();
  expect(findCanaries(profile), 'after reading').toEqual([]);
});

test('without encryption, the same search finds the canaries', async ({ newDevice, newFolder }) => {
  const profile = newFolder();
  const tab = await newDevice({ profile });
  // An account always seals the names of its stores. Outside of one, the name is the database's.
  await tab.open(STORE);
  await fill(tab, false);
  await writeAndKill(tab, profile);
  expect(findCanaries(profile)).toEqual(Object.keys(CANARIES));
});
