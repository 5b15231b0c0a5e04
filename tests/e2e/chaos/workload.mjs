// The random operations of one member or tab, in Node and in a page. Each is logged before it
// starts and again when it has ended. `history.ts` describes the log and the keys.
import {
  add,
  assign,
  defineCollection,
  defineSchema,
  GossipStore,
  increment,
  StoredFile,
  typed,
} from '@gossipstore/core';
import { yjs } from '@gossipstore/core/yjs';
import { Dice } from '../../../scripts/random.mjs';
import { Neighbours } from './neighbours.mjs';
import { LATEST_ROWS, Observer } from './observer.mjs';

/** The mean pause between two bursts of a loop. */
const PAUSE_MS = 250;
const YEAR_MS = 365 * 86_400_000;
const LOOPS = 2;
const BURST_OPERATIONS_MAX = 4;

/** Frequent kinds are listed twice. */
const KINDS = [
  'append',
  'append',
  'remove',
  'add',
  'add',
  'transact',
  'reply',
  'push',
  'overwrite',
  'type',
  'type',
  'edit',
  'edit',
  'like',
  'like',
  'insert',
  'discard',
  'attach',
  'expire',
  'restore',
];

const NEIGHBOUR_PAUSE_MS = 700;

export const schema = defineSchema({
  collections: { rows: defineCollection(typed()), pages: defineCollection(typed(), { docs: { body: yjs } }) },
});

const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

export class Workload {
  #store;
  #log;
  #settings;
  #dice;
  #observer;
  /** The shared document. It stays open through all faults, once its row is here. */
  #document;
  #neighbours;
  #operations = 0;
  #disturbances = 0;
  #additions;
  #wasClockAhead = false;
  #isRunning = false;
  #loops = [];

  /**
   * @param {import('@gossipstore/core').GossipStore<typeof schema>} store
   * @param {import('./history.ts').WorkloadSettings} settings
   * @param {(entries: import('./history.ts').Entry[]) => unknown} log
   * @param {import('@gossipstore/core').OpenOptions} [options] those of further stores
   */
  static async start(store, settings, log, options) {
    const workload = new Workload(store, settings, log);
    workload.#neighbours = options && new Neighbours(options, new Dice(settings.seed + 1));
    await workload.#observer.ready;
    return workload;
  }

  constructor(store, settings, log) {
    this.#store = store;
    this.#log = log;
    this.#settings = settings;
    this.#dice = new Dice(settings.seed);
    this.#additions = settings.firstAddition;
    this.#observer = new Observer(store, settings.actor, log);
  }

  run() {
    if (this.#isRunning) return;
    this.#isRunning = true;
    this.#loops = Array.from({ length: LOOPS }, async () => {
      while (this.#isRunning) {
        await this.#burst();
        await sleep(this.#dice.below(2 * PAUSE_MS));
      }
    });
    if (this.#neighbours) this.#loops.push(this.#disturb());
  }

  async #disturb() {
    while (this.#isRunning) {
      await this.#neighbours.disturb(`${this.#settings.actor}/${this.#disturbances++}`);
      await sleep(NEIGHBOUR_PAUSE_MS);
    }
  }

  /** Resolves when all operations have ended. */
  async pause() {
    this.#isRunning = false;
    await Promise.all(this.#loops);
  }

  /** Resolves when the store says that this device holds no write alone. */
  async untilSafe(signal) {
    if (signal === 'synced') return this.#store.synced();
    const isSafe = ({ pending, sync }) => (signal === 'pending' ? pending === 0 : sync === 'saved');
    while (!isSafe(this.#store.status)) {
      await new Promise((resolve) => this.#store.addEventListener('status', resolve, { once: true }));
    }
  }

  /**
   * Ends the writes that have to expire within the run. The keys of a writer whose clock is ahead
   * expire late (PROTOCOL.md, Expiry), and the engine's clock never goes back.
   */
  async beforeClockAhead() {
    this.#wasClockAhead = true;
    await this.#store.has('any');
  }

  status() {
    return this.#store.status;
  }

  /** Reads all files, and logs those that are lost or damaged. */
  async readFiles() {
    const files = (await this.#store.toArray()).filter(([, value]) => value instanceof StoredFile);
    const check = async ([about, file]) => {
      const text = await file.text().catch(() => undefined);
      const kind = text === undefined ? 'file-lost' : 'damaged';
      if (text !== padding(file.name, file.size))
        await this.#log([{ type: 'anomaly', actor: this.#settings.actor, kind, about }]);
    };
    await Promise.all(files.map(check));
  }

  /** @returns {Promise<import('./history.ts').State>} */
  async state() {
    const summarize = (entries) => Object.fromEntries([...entries].map(([key, value]) => [key, summary(value)]));
    const stored = summarize(await this.#store.toArray());
    const { views, mirror, rows, latestRows } = this.#observer;
    const all = await rows.find();
    const sorted = all.toReversed().sort((a, b) => b.updatedAt - a.updatedAt);
    return {
      actor: this.#settings.actor,
      stored,
      size: this.#store.size,
      neighbours: (await this.#neighbours?.keys()) ?? [],
      views: Object.fromEntries(Object.entries(views).map(([prefix, view]) => [prefix, summarize(view.current)])),
      mirror: summarize(mirror),
      rows: Object.fromEntries(all.map(({ id, tags, ...fields }) => [id, { ...fields, tags: [...(tags ?? [])] }])),
      latestRows: { shown: idsOf(latestRows.current), sorted: idsOf(sorted.slice(0, LATEST_ROWS)) },
      tokens: (await this.#tokens())?.toArray() ?? [],
    };
  }

  /** Starts some operations in one turn. */
  async #burst() {
    const { actor } = this.#settings;
    const operations = [];
    for (let left = 1 + this.#dice.below(BURST_OPERATIONS_MAX); left > 0; left -= 1) {
      const kind = this.#dice.pick(KINDS);
      const id = `${actor}.${this.#operations++}`;
      const { run, ...details } = this.#prepare(kind, id) ?? {};
      if (run) operations.push({ run, entry: { type: 'invoke', actor, kind, id, ...details } });
    }
    await this.#log(operations.map(({ entry }) => entry));
    const ends = operations.map(({ run, entry: { id } }) =>
      run().then(
        () => ({ type: 'ok', actor, id }),
        ({ code, message }) => ({ type: 'failed', actor, id, code, message }),
      ),
    );
    await this.#log(await Promise.all(ends));
  }

  #prepare(kind, id) {
    const store = this.#store;
    const dice = this.#dice;
    const { actor, slot, list } = this.#settings;
    const { views, rows } = this.#observer;
    switch (kind) {
      case 'append': {
        // Long values travel apart from their events.
        const length = dice.chance(0.03) ? 35_000 + dice.below(40_000) : dice.below(200);
        return { run: () => store.set(`append/${id}`, { id, padding: padding(id, length) }) };
      }
      case 'remove': {
        const key = dice.pick([...views['append/'].current.keys()]);
        return key && { key, run: () => store.delete(key) };
      }
      case 'add':
      case 'like': {
        // Each addition has a digit of its own in base 4, which shows how often it counts.
        const n = this.#additions++;
        const key = `counter/${Math.floor(n / 4)}`;
        const digit = slot * 4 + (n % 4);
        if (kind === 'like') return { key, digit, run: () => rows.upsert(key, { sum: increment(4 ** digit) }) };
        return { key, digit, run: () => store.increment(key, 4 ** digit) };
      }
      case 'transact': {
        const keys = [`part/${id}/0`, `part/${id}/1`, `part/${id}/2`, 'left/', 'right/'];
        return { run: () => store.transaction((tx) => keys.map((key) => tx.set(key, id))).then(() => {}) };
      }
      case 'reply': {
        const others = [...views['thread/'].current].filter(([key]) => !key.startsWith(`thread/${actor}.`));
        const [to = '', { depth } = { depth: 0 }] =
          dice.pick(others.sort(([, a], [, b]) => b.depth - a.depth).slice(0, 3)) ?? [];
        return { run: () => store.set(`thread/${id}`, { to, depth: depth + 1 }) };
      }
      case 'push':
        return { key: `list/${list}`, run: () => store.update(`list/${list}`, (ids = []) => [...ids, id]) };
      case 'overwrite': {
        const key = `order/${id}`;
        return { run: () => Promise.all([store.update(key, () => 'first'), store.set(key, 'second')]) };
      }
      case 'type':
        return { run: () => this.#type(id) };
      case 'edit': {
        const key = `shared/${dice.below(3)}`;
        const changes = [{ [id]: true }, { tags: add(id) }, { style: assign({ [id]: true }) }];
        return { key, run: () => Promise.all(changes.map((change) => rows.upsert(key, change))) };
      }
      case 'insert':
        return {
          run: () =>
            Promise.all([
              rows.insert({ id: `inserted/${id}`, n: 1 }),
              rows.update(`inserted/${id}`, ({ n }) => ({ n: n + 1 })),
            ]),
        };
      case 'attach':
        return { run: () => store.set(`file/${id}`, fileOf(id, dice.chance(0.1) ? 1_200_000 : 2_000)) };
      case 'expire': {
        const write = (tx) => {
          if (!this.#wasClockAhead) tx.set(`brief/${id}`, 1, { ttl: 1 });
          tx.set(`lasting/${id}`, 1, { ttl: YEAR_MS });
        };
        return { run: () => store.transaction(write) };
      }
      case 'restore': {
        // The backup only adds a new key, so it does not depend on data that is still arriving.
        const options = { keepNewKeys: true, fromOtherStore: true, allowPartial: true };
        return { run: async () => store.restore(await backupOf(id), options) };
      }
      case 'discard': {
        const key = `discarded/${id}`;
        return {
          key,
          run: () => Promise.all([rows.upsert(key, { n: 1 }), rows.update(key, { n: 2 }), rows.delete(key)]),
        };
      }
    }
  }

  async #tokens() {
    const opened = this.#document ?? (await (await this.#store.collection('pages').get('page'))?.body.open());
    this.#document ??= opened;
    if (opened !== this.#document) await opened?.close();
    return this.#document?.doc.getArray('tokens');
  }

  /** An edit has no promise of its own. Calls take effect in order, so a later write stands in. */
  async #type(id) {
    if (!this.#document) await this.#store.collection('pages').insert({ id: 'page' }, { ifMissing: true });
    const tokens = await this.#tokens();
    tokens.insert(this.#dice.below(tokens.length + 1), [id]);
    await undefined;
    await this.#store.set(`typed/${this.#settings.slot}`, id);
  }
}

const idsOf = (rows) => rows.map(({ id }) => id);

function fileOf(id, length) {
  return new File([padding(id, length)], id);
}

async function backupOf(id) {
  const source = await GossipStore.open(id, { storage: 'memory', relays: [] });
  await source.set(`restored/${id}`, fileOf(id, 100));
  return source.export().finally(() => source.close());
}

function padding(id, length) {
  return id.repeat(Math.ceil(length / id.length)).slice(0, length);
}

/** Returns a short form of a value, for the checker. */
function summary(value) {
  if (value instanceof Uint8Array) return value.length;
  if (value instanceof StoredFile) return value.id;
  if (value?.error) return `unreadable: ${value.error.code}`;
  if (value?.padding === undefined) return value;
  return { id: value.id, isIntact: value.padding === padding(value.id, value.padding.length) };
}
