// Checks the states that views and `changes()` show while the operations run: states that never
// existed, and effects without their cause.

/** Limits the log of a run that goes wrong. */
const ANOMALIES_MAX = 200;

const PREFIXES = ['append/', 'counter/', 'left/', 'right/', 'list/', 'order/', 'part/', 'thread/'];

/** The limit of a view of rows. */
export const LATEST_ROWS = 5;

export class Observer {
  /** The views by their prefixes. */
  views;
  /** The store as `changes()` has described it. */
  mirror = new Map();
  /** The collection, and a view of the rows that were changed last. */
  rows;
  latestRows;
  ready;
  #store;
  #actor;
  #log;
  #anomalies = new Set();
  #deleted = new Set();

  constructor(store, actor, log) {
    this.#store = store;
    this.#actor = actor;
    this.#log = log;
    this.views = Object.fromEntries(PREFIXES.map((prefix) => [prefix, store.view({ prefix })]));
    this.rows = store.collection('rows');
    this.latestRows = this.rows.view({ orderBy: '-updatedAt', limit: LATEST_ROWS });
    store.addEventListener('error', ({ error }) => this.#logError(error));
    this.ready = this.#start();
  }

  async #start() {
    const changes = this.#store.changes();
    this.mirror = new Map(await this.#store.toArray());
    await Promise.all([...Object.values(this.views), this.latestRows].map(({ ready }) => ready));
    this.#followSharedRow();
    this.#followChanges(changes).catch((error) => this.#logError(error));
    this.#follow('append/', (now, before) => {
      for (const key of before.keys()) if (!now.has(key)) this.#deleted.add(key);
      for (const key of this.#deleted) if (now.has(key)) this.#report('view-goes-back', `${key} returns`);
    });
    this.#follow('thread/', (now, before) => {
      for (const key of before.keys()) if (!now.has(key)) this.#report('view-goes-back', `${key} vanishes`);
      for (const [key, { to }] of now) if (to && !now.has(to)) this.#report('effect-without-cause', key);
    });
    this.#follow('part/', (now) => {
      for (const key of now.keys())
        if (!partsOf(key).every((it) => now.has(it))) this.#report('transaction-in-part', key);
    });
    for (const prefix of ['left/', 'right/']) {
      this.#follow(prefix, () => {
        const [left, right] = ['left/', 'right/'].map((key) => this.views[key].current.get(key));
        if (left !== right) this.#report('transaction-in-part', `two views show ${left} and ${right}`);
      });
    }
    this.#follow('counter/', (now, before) => {
      for (const [key, sum] of before) if (!(now.get(key) >= sum)) this.#report('view-goes-back', `${key} decreases`);
    });
  }

  /** Nobody removes anything from this row. */
  #followSharedRow() {
    let before = [];
    this.rows.row('shared/0').subscribe((row = {}) => {
      const now = [...Object.keys(row), ...Array.from(row.tags ?? [], (tag) => `the tag ${tag}`)];
      for (const part of before) if (!now.includes(part)) this.#report('view-goes-back', `${part} leaves its row`);
      before = now;
    });
  }

  #follow(prefix, check) {
    let before = this.views[prefix].current;
    this.views[prefix].subscribe((now) => {
      check(now, before);
      before = now;
    });
  }

  async #followChanges(changes) {
    for await (const { key, value } of changes) {
      if (value === undefined) this.mirror.delete(key);
      else this.mirror.set(key, value);
      const causes = value?.to ? [value.to] : key.startsWith('part/') ? partsOf(key) : [];
      if (causes.length === 0) continue;
      this.#store.getMany([key, ...causes]).then(
        (values) => values.includes(undefined) && this.#report('effect-without-cause', `a read after ${key}`),
        (error) => this.#logError(error),
      );
    }
  }

  #report(kind, about) {
    if (this.#anomalies.has(kind + about) || this.#anomalies.size > ANOMALIES_MAX) return;
    this.#anomalies.add(kind + about);
    this.#log([{ type: 'anomaly', actor: this.#actor, kind, about }]);
  }

  #logError({ code, message }) {
    if (code !== 'Closed') this.#log([{ type: 'error', actor: this.#actor, code, message }]);
  }
}

/** Returns all keys of the transaction that has written this one. */
function partsOf(key) {
  return [0, 1, 2].map((part) => key.slice(0, -1) + part);
}
