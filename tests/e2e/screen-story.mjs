// A return visit shows its stored screen before the engine has started, and never a void one. The
// stories take a driver, so that they run in each browser: `load()` leaves the page without closing
// anything, and shows one with `GossipStore` and `Account`. `run(action, argument)` runs in that.
import assert from 'node:assert/strict';

/** A checkpoint may void the screen just before the page is left. */
const VISITS_MAX = 5;

const HOUR_MS = 3_600_000;
const FIRST_SCREEN = { cards: ['a', 'b'], comments: [1, 0], tokens: ['token'] };

/** Runs in the page. Opens the store, and returns the first result of each view. */
async function show({ relays = [], laterMs = 0, inserts, keepsScreen }) {
  const { now } = Date;
  Date.now = () => now() + laterMs;
  let isStarted = false;
  for (const name of ['instantiate', 'instantiateStreaming']) {
    const instantiate = WebAssembly[name];
    WebAssembly[name] = (...args) => {
      isStarted = true;
      return instantiate(...args);
    };
  }
  const { put } = IDBObjectStore.prototype;
  window.screenStored = new Promise((resolve) => {
    IDBObjectStore.prototype.put = function (value, key) {
      // An earlier release writes its data, and does not know of the screen.
      if (key === 'screen' && keepsScreen) return resolve();
      if (key === 'screen') this.transaction.addEventListener('complete', () => resolve());
      return put.call(this, value, key);
    };
  });
  const store = await GossipStore.open('screen', { relays });
  window.store = store;
  const [cards, comments] = [store.collection('cards'), store.collection('comments')];
  const inserted = inserts && cards.insert({ id: inserts });
  const counts = ['a', 'b'].map((card) => comments.view({ where: { card }, limit: 0, count: true }));
  const views = [cards.view({ limit: 50 }), store.view({ prefix: 'token' }), ...counts];
  for (const view of views) view.subscribe(() => {});
  const [rows, tokens] = await Promise.all(views.map((view) => view.ready));
  const isEarly = !isStarted;
  const shown = {
    cards: rows.map(({ id }) => id),
    comments: counts.map(({ total }) => total),
    tokens: [...tokens.keys()],
  };
  window.cards = views[0];
  await inserted;
  return { isEarly, shown };
}

async function visit({ load, run }, options = {}) {
  await load();
  return run(show, options);
}

/** Fills the store, and returns to it until that shows the screen. */
async function withScreen(driver, options) {
  await visit(driver, options);
  await driver.run(async (ttl) => {
    await store.collection('cards').insertMany([{ id: 'a' }, { id: 'b' }]);
    await store.collection('comments').insert({ card: 'a' });
    await store.set('token', 1, { ttl });
  }, HOUR_MS);
  for (let count = 0; count < VISITS_MAX; count += 1) {
    await driver.run(() => window.screenStored);
    const { isEarly, shown } = await visit(driver, options);
    assert.deepEqual(shown, FIRST_SCREEN);
    if (isEarly) return driver.run(() => window.screenStored);
  }
  assert.fail('no visit has shown its rows before the engine');
}

export const STORIES = {
  async 'shows cards and a key that expires before the engine, and then follows writes'(driver) {
    await withScreen(driver);
    const ids = await driver.run(async () => {
      await store.collection('cards').delete('a');
      return cards.current.map(({ id }) => id);
    });
    assert.deepEqual(ids, ['b']);
  },

  async 'shows a write that is called before the view'(driver) {
    await withScreen(driver);
    assert.deepEqual((await visit(driver, { inserts: 'c' })).shown.cards, ['a', 'b', 'c']);
  },

  async 'shows the write of a tab that has crashed, or has an earlier release'(driver) {
    await withScreen(driver);
    await visit(driver, { keepsScreen: true });
    await driver.run(() => store.collection('cards').delete('a'));
    assert.deepEqual(await visit(driver), { isEarly: false, shown: { ...FIRST_SCREEN, cards: ['b'] } });
  },

  async 'shows no key that has expired'(driver) {
    await withScreen(driver);
    assert.deepEqual((await visit(driver, { laterMs: 2 * HOUR_MS })).shown, { ...FIRST_SCREEN, tokens: [] });
  },

  async 'shows nothing after `forget`'(driver) {
    await withScreen(driver);
    await driver.load();
    await driver.run(() => GossipStore.forget('screen', { discard: true }));
    assert.deepEqual((await visit(driver)).shown, { cards: [], comments: [0, 0], tokens: [] });
  },

  async 'keeps no screen after a sign-out'(driver, relay) {
    await driver.load();
    const left = await driver.run(async (relay) => {
      const { account } = await Account.create({ relays: [relay] });
      const store = await GossipStore.open('screen', { account });
      await store.collection('cards').insert({ id: 'a' });
      await store.collection('cards').view().ready;
      await account.signOut({ discard: true });
      return (await indexedDB.databases()).filter(({ name }) => name.startsWith('gossipstore/'));
    }, relay);
    assert.deepEqual(left, []);
  },

  async 'reports its end if it is closed before the engine has started'(driver, relay) {
    const relays = [relay];
    await withScreen(driver, { relays });
    await driver.load();
    const network = await driver.run(async (relays) => {
      const store = await GossipStore.open('screen', { relays });
      await store.close();
      return store.status.network;
    }, relays);
    assert.equal(network, 'offline');
  },

  async 'applies the options of a second `open` before that resolves'(driver, relay) {
    await withScreen(driver);
    await driver.load();
    const count = await driver.run(async (relay) => {
      await GossipStore.open('screen', { relays: [] });
      return (await GossipStore.open('screen', { relays: [relay] })).status.relays.length;
    }, relay);
    assert.equal(count, 1);
  },

  async 'reports a damaged database, which Chromium tells only its first opening'(driver) {
    await driver.load();
    const lost = await driver.run(async () => {
      const losses = ['total'];
      Object.defineProperty(IDBVersionChangeEvent.prototype, 'dataLoss', { get: () => losses.pop() ?? 'none' });
      window.addEventListener('error', (event) => event.preventDefault());
      return (await GossipStore.open('screen', { relays: [] })).status.storage.lost;
    });
    assert.match(lost, /damaged/);
  },

  async 'rejects `open` if the engine is missing'(driver) {
    await withScreen(driver);
    await driver.load();
    const code = await driver.run(() => {
      window.fetch = async () => new Response('', { status: 404 });
      return GossipStore.open('screen', { relays: [] }).then(String, (error) => error.code);
    });
    assert.equal(code, 'EngineUnavailable');
  },
};
