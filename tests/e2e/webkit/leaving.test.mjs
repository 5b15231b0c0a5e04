// A page that is left, or a worker that ends, during a transaction of its store.
// `wasm/src/indexed_db/departure.rs` has the reasons.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { loadPackage, startBrowser } from './page.mjs';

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

/** Runs in the page. Opens a new store, and keeps a transaction of that step open. */
function openUntil(step) {
  const [prototype, method, isStep] = {
    'creates its database': [IDBDatabase.prototype, 'createObjectStore', (name) => name === 'records'],
    'reads its settings': [IDBObjectStore.prototype, 'get', (key) => key === 'settings'],
    'writes its settings': [IDBObjectStore.prototype, 'put', (_, key) => key === 'settings'],
  }[step];
  const original = prototype[method];
  return new Promise((resolve) => {
    prototype[method] = function (...args) {
      const result = original.apply(this, args);
      if (!isStep(...args)) return result;
      prototype[method] = original;
      const objects = result instanceof IDBObjectStore ? result : this;
      const keepOpen = () => window.hasReturned || objects.count().addEventListener('success', keepOpen);
      addEventListener('pageshow', () => Object.assign(window, { hasReturned: true }));
      keepOpen();
      resolve();
      return result;
    };
    window.opening = GossipStore.open('new', { relays: [], mailbox: false });
  });
}

for (const step of ['creates its database', 'reads its settings', 'writes its settings']) {
  test(`the next page opens a store that was left while it ${step}`, TIMEOUT, async (t) => {
    const { browser, origin } = await startBrowser(t);
    await loadPackage(browser, origin);
    await browser.run(openUntil, step);
    await loadPackage(browser, origin);
    await browser.run(async () => (await GossipStore.open('new', { relays: [] })).set('key', 1));
    await browser.back();
    assert.equal(await browser.run(async () => (await window.opening).get('key')), 1);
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
