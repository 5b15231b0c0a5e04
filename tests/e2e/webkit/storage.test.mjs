// Durable storage in Safari's engine.
import assert from 'node:assert/strict';
import { statfsSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { test } from 'node:test';
import { WebKit } from './browser.mjs';
import { newProfile, servePage } from './page.mjs';

const TIMEOUT = { timeout: 60_000 };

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

test('a write to a full disk fails with QuotaExceeded', TIMEOUT, async (t) => {
  const { blocks, bsize } = statfsSync(tmpdir());
  const quota = `--quota=${(8 * 1024 * 1024) / (blocks * bsize)}`;
  const code = await inBrowser(t, await servePage(t), [newProfile(), quota], async () => {
    const store = await window.opened();
    for (let n = 0; n < 200; n += 1) {
      try {
        await store.set(`${n}`, `${n}${'x'.repeat(1_000_000)}`);
      } catch (error) {
        return error.code;
      }
    }
    return 'the disk was never full';
  });
  assert.equal(code, 'QuotaExceeded');
});
