// Durable storage in Safari's engine.
import assert from 'node:assert/strict';
import { statfsSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { test } from 'node:test';
import { WebKit } from './browser.mjs';
import { loadPackage, newProfile, servePage } from './page.mjs';

const TIMEOUT = { timeout: 120_000 };

/** Starts a browser, runs a function in its page, and closes it. */
async function inBrowser(t, origin, options, action) {
  const browser = await WebKit.start(...options);
  // A test that times out does not reach the end of this function.
  t.after(() => browser.close());
  try {
    await browser.goto(`${origin}/`);
    return await browser.run(action);
  } finally {
    await browser.close();
  }
}

test('entries and files survive a restart of the browser', TIMEOUT, async (t) => {
  const origin = await servePage(t);
  const options = [newProfile()];
  await inBrowser(t, origin, options, async () => {
    const store = await window.opened();
    await store.setMany(Array.from({ length: 20_000 }, (_, n) => [`entry/${n}`, { n }]));
    await store.transaction((tx) => tx.set('map', new Map([[1n, new Date(5)]])));
    await store.increment('count', 3);
    await store.collection('cards').upsert('r', { photo: new Blob(['0123456789'.repeat(200_000)]) });
  });
  const found = await inBrowser(t, origin, options, async () => {
    const store = await window.opened();
    const map = await store.get('map');
    const { photo } = await store.collection('cards').get('r');
    const text = await new Response(photo.stream()).text();
    if (text !== '0123456789'.repeat(200_000)) return 'the file is damaged';
    return [store.size, (await store.get('entry/19999')).n, Number(map.get(1n)), await store.get('count')];
  });
  assert.deepEqual(found, [20_002, 19_999, 5, 3]);
});

/** Runs in the page. Writes values of a kind until one is refused. Returns how many were stored. */
async function fill(kind, prefix) {
  const random = () => crypto.getRandomValues(new Uint8Array(50_000));
  const write = {
    'long values': (key) => store.set(key, new Uint8Array(250_000)),
    'short values': (key) => store.setMany(Array.from({ length: 100 }, (_, n) => [`${key}/${n}`, 'x'.repeat(2_000)])),
    files: (key) => store.set(key, new Blob([random(), random(), random(), random(), random()])),
  }[kind];
  for (let count = 0; count < 200; count += 1) {
    const outcome = await outcomeOf(write(`${prefix}${count}`));
    if (outcome === 'QuotaExceeded') return count;
    if (outcome !== 'done') throw new Error(outcome);
  }
  throw new Error('the disk was never full');
}

/** Runs in the page. */
async function deleteAll(prefix) {
  const keys = await Array.fromAsync(store.keys({ prefix }));
  return outcomeOf(store.deleteMany(keys));
}

/** Runs in the page. Waits first for the engine to notice the files without a reference. */
async function skipMinutes(minutes) {
  await new Promise((resolve) => setTimeout(resolve, 3_000));
  const { now } = Date;
  Date.now = () => now() + minutes * 60_000;
}

for (const kind of ['long values', 'short values', 'files']) {
  for (const reopens of [false, true]) {
    test(`deleting ${kind} makes room at the quota, after a new opening: ${reopens}`, TIMEOUT, async (t) => {
      const { blocks, bsize } = statfsSync(tmpdir());
      const browser = await WebKit.start(newProfile(), `--quota=${(12 * 1024 * 1024) / (blocks * bsize)}`);
      t.after(() => browser.close());
      const origin = await servePage(t);
      const open = async () => {
        await loadPackage(browser, origin);
        await browser.run(async () => {
          window.store = await GossipStore.open('full', { relays: [] });
        });
      };
      await open();
      const first = await browser.run(fill, kind, 'first/');
      if (reopens) await open();
      assert.equal(await browser.run(deleteAll, 'first/'), 'done');
      // A deleted file stays for ten minutes, for `undo`.
      if (kind === 'files') await browser.run(skipMinutes, 11);
      const second = await browser.run(fill, kind, 'second/');
      assert.ok(second >= first, `${first} writes fitted at first, and ${second} after the delete`);
      await open();
      const counts = () =>
        Promise.all(
          ['first/', 'second/'].map(async (prefix) => (await Array.fromAsync(store.keys({ prefix }))).length > 0),
        );
      assert.deepEqual(await browser.run(counts), [false, true]);
    });
  }
}
