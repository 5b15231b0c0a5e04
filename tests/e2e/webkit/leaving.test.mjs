// A page that is left, or a worker that ends, during a transaction of its store.
// `wasm/src/indexed_db/departure.rs` has the reasons.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startBrowser } from './page.mjs';

const TIMEOUT = { timeout: 60_000 };

/** Returns a browser with a store that has the key `old` in its journal. */
async function start(t) {
  const { browser, origin } = await startBrowser(t);
  await browser.goto(`${origin}/`);
  await browser.run(async () => (await window.opened()).set('old', 1));
  return { browser, origin };
}

/** Runs in the page. Keeps later transactions from starting until the page is left. */
async function blockDatabase() {
  const request = indexedDB.open('gossipstore/webkit');
  await new Promise((resolve) => request.addEventListener('success', resolve));
  const records = request.result.transaction('records', 'readwrite').objectStore('records');
  const keepOpen = () => records.count().addEventListener('success', keepOpen);
  keepOpen();
  addEventListener('pagehide', () => records.transaction.abort(), { once: true });
}

/** Runs in the page. Each begins a transaction that cannot end before the page is left. */
const WRITES = {
  'a checkpoint': () => {
    return new Promise((resolve) => {
      const original = IDBObjectStore.prototype.delete;
      IDBObjectStore.prototype.delete = function (key) {
        resolve();
        return original.call(this, key);
      };
    });
  },
  'a short write': () => {
    window.written = window.store.set('new', 1);
  },
  'a long write': () => {
    window.written = window.store.setMany([['new', 1], ...[1, 2, 3].map((n) => [`long/${n}`, 'x'.repeat(1_000_000)])]);
  },
  'a write on pagehide': () => {
    const write = () => {
      window.written = window.store.set('new', 1);
    };
    addEventListener('pagehide', write, { once: true });
  },
};

/** Runs in the page. */
async function writeAndRead() {
  const store = await window.opened();
  await store.set('later', 1);
  return { old: await store.has('old'), new: await store.has('new') };
}

for (const [name, write] of Object.entries(WRITES)) {
  test(`the next page finds the data of one that was left during ${name}`, TIMEOUT, async (t) => {
    const { browser, origin } = await start(t);
    await browser.run(blockDatabase);
    await browser.run(write);
    await browser.goto(`${origin}/?next`);
    assert.ok((await browser.run(writeAndRead)).old);
  });

  test(`a page that was left during ${name} returns with its data`, TIMEOUT, async (t) => {
    const { browser, origin } = await start(t);
    await browser.run(blockDatabase);
    await browser.run(write);
    await browser.goto(`${origin}/elsewhere.html`);
    await browser.back();
    // The page has lost its lock in the back/forward cache, so its pending write may be refused.
    const code = await browser.run(() => window.written?.catch((error) => error.code));
    if (code) assert.equal(code, 'Superseded');
    await browser.run(writeAndRead);
    await browser.reload();
    assert.deepEqual(await browser.run(writeAndRead), { old: true, new: !code && name !== 'a checkpoint' });
  });
}

for (const mode of ['readwrite', 'readonly']) {
  test(`a worker that is terminated during a ${mode} transaction does not block the store`, TIMEOUT, async (t) => {
    const { browser, origin } = await startBrowser(t);
    await browser.goto(`${origin}/elsewhere.html`);
    await browser.run(async () => {
      window.worker = new Worker('/worker.js', { type: 'module' });
      await new Promise((resolve) => window.worker.addEventListener('message', resolve));
    });
    await browser.run(async (mode) => {
      window.worker.postMessage(mode);
      await new Promise((resolve) => window.worker.addEventListener('message', resolve));
      window.worker.terminate();
    }, mode);
    await browser.goto(`${origin}/`);
    assert.ok((await browser.run(writeAndRead)).old);
  });
}
