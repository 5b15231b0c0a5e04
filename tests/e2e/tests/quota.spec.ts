// A full disk: writes fail as a whole, and succeed again when there is room.
import type { GossipStore, GossipStoreError } from '@gossipstore/core';
import type { CDPSession, Page } from '@playwright/test';
import {
  ALONE,
  keys,
  type Outcome,
  RECOVERY_MS,
  recordErrors,
  recordedErrors,
  reload,
  set,
  storageOf,
} from '../storage.ts';
import { get } from '../store.ts';
import { hide } from '../visibility.ts';
import { chromiumOnly, expect, type TestFixtures, test } from '../world.ts';

/** The quota of the full disk: too small for everything that the tests write. */
const QUOTA = 12 * 1024 * 1024;

/**
 * Writes `count` values of 1 MiB each in one transaction. They are random, so no disk can compress
 * them.
 */
function setLarge(page: Page, prefix: string, count: number): Promise<Outcome> {
  const write = async ({ prefix, count }: { prefix: string; count: number }) => {
    const random = () => {
      const bytes = new Uint8Array(1024 * 1024);
      // `getRandomValues` returns at most 65,536 bytes at a time.
      for (let at = 0; at < bytes.length; at += 65_536) crypto.getRandomValues(bytes.subarray(at, at + 65_536));
      return bytes;
    };
    try {
      await (window.gossipstore as { store: GossipStore }).store.transaction((tx) => {
        for (let n = 0; n < count; n += 1) tx.set(`${prefix}${n}`, random());
      });
      return { code: 'stored', message: '' };
    } catch (error) {
      const { code, message } = error as GossipStoreError;
      return { code, message };
    }
  };
  return page.evaluate(write, { prefix, count });
}

/** Deletes keys. */
function deleteMany(page: Page, keys: string[]): Promise<Outcome> {
  const remove = async (keys: string[]) => {
    try {
      await (window.gossipstore as { store: GossipStore }).store.deleteMany(keys);
      return { code: 'stored', message: '' };
    } catch (error) {
      const { code, message } = error as GossipStoreError;
      return { code, message };
    }
  };
  return page.evaluate(remove, keys);
}

/**
 * Sets the storage quota of the page's origin, in bytes; `undefined` restores the browser's
 * default.
 */
async function setQuota(cdp: CDPSession, origin: string, quotaSize: number | undefined): Promise<void> {
  await cdp.send('Storage.overrideQuotaForOrigin', { origin, ...(quotaSize !== undefined && { quotaSize }) });
}

/** Returns a person whose disk is small, and functions that make it large and smaller. */
async function withSmallDisk(join: TestFixtures['join']) {
  let resetQuota = async () => {};
  let shrinkQuota = async () => {};
  const ada = await join('Ada', {
    ...ALONE,
    // Set the quota before the browser measures the free space for the first time, because it
    // caches that value for a while.
    setUp: async (page, origin) => {
      const cdp = await page.context().newCDPSession(page);
      await setQuota(cdp, origin, QUOTA);
      shrinkQuota = () => setQuota(cdp, origin, QUOTA / 2);
      resetQuota = () => setQuota(cdp, origin, undefined);
    },
  });
  return { ada, page: ada.page, resetQuota, shrinkQuota };
}

test.beforeEach(({ browsers }) => chromiumOnly(browsers));

test('a hidden leader with a full disk goes on serving the visible tab', async ({ join }) => {
  const { ada, page } = await withSmallDisk(join);
  const visible = await ada.newTab();
  expect(await set(visible, 'before', 'kept')).toMatchObject({ code: 'stored' });
  expect(await setLarge(page, 'large/', 20)).toMatchObject({ code: 'QuotaExceeded' });
  // The tab offers to lead once it has the engine.
  await visible.waitForFunction(() =>
    performance.getEntriesByType('resource').some(({ name }) => name.endsWith('.wasm')),
  );
  await hide(page);
  expect(await set(visible, 'before', 'changed')).toMatchObject({ code: 'QuotaExceeded' });
  expect(await get(visible, 'before')).toBe('kept');
  expect(await keys(visible, 'large/')).toHaveLength(20);
});

test('a write that does not fit on the disk fails as a whole', async ({ join }) => {
  const { ada, page } = await withSmallDisk(join);
  expect(await set(page, 'before', 'kept')).toMatchObject({ code: 'stored' });
  await recordErrors(page);

  const refused = await setLarge(page, 'large/', 20);
  expect(refused).toMatchObject({ code: 'QuotaExceeded', message: expect.stringContaining('visible') });
  // These are the browser's numbers and not the quota: Chromium does not tell pages how much space
  // is really free.
  const diskFull = expect.stringMatching(/the storage is full \(the system reports \d+ of \d+ bytes in use\)/);
  expect(refused.message).toEqual(diskFull);
  expect(await recordedErrors(page)).toEqual([{ code: 'QuotaExceeded', message: diskFull }]);
  await expect.poll(() => storageOf(ada)).toMatchObject({ kind: 'indexeddb', problem: diskFull });
  expect(await get(page, 'before')).toBe('kept');
  expect(await keys(page, 'large/')).toHaveLength(20);

  for (const key of ['before', 'later']) {
    const later = await set(page, key, 'changed');
    expect(later).toMatchObject({ code: 'QuotaExceeded', message: expect.stringContaining('nothing was changed') });
  }
  expect(await get(page, 'before')).toBe('kept');
  expect(await get(page, 'later')).toBeUndefined();

  await reload(ada);
  expect(await keys(page)).toEqual(['before']);
});

// In a profile of its own: the browser may count a failed write as used space after a reload.
test('a write that does not fit on the disk is retried when there is room', async ({ join }) => {
  const { ada, page, resetQuota } = await withSmallDisk(join);
  expect(await set(page, 'before', 'kept')).toMatchObject({ code: 'stored' });
  expect(await setLarge(page, 'large/', 20)).toMatchObject({ code: 'QuotaExceeded' });
  await expect.poll(async () => (await storageOf(ada)).problem).toContain('the storage is full');
  // Deletes are still applied, because they may free space. That can take a while: the browser does
  // not free the space of failed writes at once.
  expect(await deleteMany(page, ['large/0'])).toMatchObject({ code: 'QuotaExceeded' });
  expect(await keys(page, 'large/')).toHaveLength(19);
  await resetQuota();
  await expect.poll(async () => (await storageOf(ada)).problem, { timeout: RECOVERY_MS }).toBeUndefined();
  expect(await set(page, 'later', 'changed')).toMatchObject({ code: 'stored' });
  await expect.poll(async () => (await ada.status).storage.unsaved ?? 0).toBe(0);
  await reload(ada);
  expect(await keys(page, 'large/')).toHaveLength(19);
  expect(await get(page, 'later')).toBe('changed');
});

function addFile(page: Page, mebibytes: number): Promise<string> {
  return page.evaluate(async (mebibytes) => {
    const { store } = window.gossipstore as { store: GossipStore };
    const parts = Array.from({ length: 16 * mebibytes }, () => crypto.getRandomValues(new Uint8Array(65_536)));
    return store.set('file', new Blob(parts)).then(
      () => 'stored',
      ({ code }: GossipStoreError) => code,
    );
  }, mebibytes);
}

test('a file that does not fit on the disk leaves its room to the next one', async ({ join }) => {
  const { page } = await withSmallDisk(join);
  expect(await addFile(page, 20)).toBe('QuotaExceeded');
  expect(await addFile(page, 2)).toBe('stored');
});

test('a refused file is deleted although the origin is above its quota', async ({ join }) => {
  const { ada, page, shrinkQuota } = await withSmallDisk(join);
  // So many that the record of the catalog that lists the refused file has to be rewritten.
  await page.evaluate(async () => {
    const { store } = window.gossipstore as { store: GossipStore };
    await Promise.all(Array.from({ length: 400 }, (_, n) => store.set(`note/${n}`, new Blob([`note ${n}`]))));
  });
  const refused = addFile(page, 20);
  const usage = () => page.evaluate(async () => (await navigator.storage.estimate()).usage);
  await expect.poll(usage, { intervals: [50] }).toBeGreaterThan(QUOTA * 0.75);
  await shrinkQuota();
  expect(await refused).toBe('QuotaExceeded');
  expect(await addFile(page, 2)).toBe('stored');
  await reload(ada);
  const notes = await page.evaluate(async () => {
    const { store } = window.gossipstore as { store: GossipStore };
    return Promise.all(Array.from({ length: 400 }, async (_, n) => ((await store.get(`note/${n}`)) as Blob).text()));
  });
  expect(notes).toEqual(Array.from({ length: 400 }, (_, n) => `note ${n}`));
});
