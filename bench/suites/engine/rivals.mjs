/**
 * Runs the engine's workload with Yjs and Loro: `node bench/others.mjs sessions <folder>` and `node
 * bench/others.mjs together yjs|loro <folder>`. The folder contains the workload, written by
 * `core/benches/figures/together.rs`. Prints JSON.
 *
 * Both exchange data as their authors recommend, in both directions at once: first version vectors,
 * then the missing updates, in the smaller of the library's encodings. If a vector shows that
 * nothing is missing, nothing is sent. The transport adds some bytes to each message. They are not
 * counted here, but they are for the engine.
 */

import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { LoroDoc, VersionVector } from 'loro-crdt';
import * as Y from 'yjs';
import { isMain } from '../scripts/console.mjs';
import { median } from './measure.mjs';

/** How many writes a transaction has while a store is filled, as in the engine's benchmark. */
const FILL_WRITES = 100;
/** How often the merge of two independently written stores is measured. The median counts. */
const ROUNDS = 3;
/** No further round is started after this time. */
const ROUNDS_MS = 20_000;
/** Fixed ids that are as long as random ones. */
const IDS = [0x9e3779b9, 0xbf58476d];

/**
 * How to create, write and synchronise a store of each library. `updates` returns the missing data
 * in each of the library's encodings, or an empty list if nothing is missing. The last one is
 * applied.
 */
const STORES = {
  yjs: {
    make(id) {
      const doc = new Y.Doc();
      doc.clientID = id;
      return doc;
    },
    write(doc, rows) {
      const map = doc.getMap('store');
      doc.transact(() => {
        for (const [key, value] of rows) value === null ? map.delete(key) : map.set(key, value);
      });
    },
    vector: (doc) => Y.encodeStateVector(doc),
    // A Yjs vector contains no information about deletes, so an update is always sent.
    updates: (doc, vector) => [Y.encodeStateAsUpdateV2(doc, vector), Y.encodeStateAsUpdate(doc, vector)],
    apply: (doc, update) => Y.applyUpdate(doc, update),
    read: (doc) => doc.getMap('store').toJSON(),
  },
  loro: {
    make(id) {
      const doc = new LoroDoc();
      doc.setPeerId(BigInt(id) << 32n);
      return doc;
    },
    write(doc, rows) {
      const map = doc.getMap('store');
      for (const [key, value] of rows) value === null ? map.delete(key) : map.set(key, value);
      doc.commit();
    },
    vector: (doc) => doc.oplogVersion().encode(),
    updates(doc, vector) {
      const from = VersionVector.decode(vector);
      const order = doc.oplogVersion().compare(from);
      // If the versions have no order, they are concurrent, and each replica lacks data of the
      // other.
      return order === undefined || order > 0 ? [doc.export({ mode: 'update', from })] : [];
    },
    apply: (doc, update) => doc.import(update),
    read: (doc) => doc.getMap('store').toJSON(),
  },
};

/** Sends each replica the data that it lacks. Returns the number of bytes sent. */
function exchange(store, a, b) {
  const [ofA, ofB] = [a, b].map((doc) => store.vector(doc));
  const [toB, toA] = [store.updates(a, ofB), store.updates(b, ofA)];
  for (const [doc, updates] of [
    [b, toB],
    [a, toA],
  ]) {
    if (updates.length > 0) store.apply(doc, updates.at(-1));
  }
  const encodings = Math.max(toA.length, toB.length);
  const bytes = Array.from({ length: encodings }, (_, at) => (toA[at]?.length ?? 0) + (toB[at]?.length ?? 0));
  return ofA.length + ofB.length + (encodings > 0 ? Math.min(...bytes) : 0);
}

function fill(store, doc, rows) {
  for (let at = 0; at < rows.length; at += FILL_WRITES) store.write(doc, rows.slice(at, at + FILL_WRITES));
}

/** Measures one exchange after changes at one of two equal stores. Each change is a transaction. */
function session(store, filled, changes) {
  const [a, b] = IDS.map((id) => store.make(id));
  fill(store, a, filled);
  exchange(store, a, b);
  for (const change of changes) store.write(a, [change]);
  const { bytes, millis } = timed(() => exchange(store, a, b));
  expectEqual(store, a, b);
  return { bytes, millis };
}

/** Measures how long it takes to merge two stores that were filled independently. */
function together(store, first, second) {
  const rounds = [];
  const begun = performance.now();
  while (rounds.length === 0 || (rounds.length < ROUNDS && performance.now() - begun < ROUNDS_MS)) {
    const [a, b] = IDS.map((id) => store.make(id));
    fill(store, a, first);
    fill(store, b, second);
    rounds.push(timed(() => exchange(store, a, b)));
    expectEqual(store, a, b);
  }
  return { bytes: rounds[0].bytes, millis: median(rounds.map(({ millis }) => millis)) };
}

/** Measures processor time, including garbage collection and compilation, like `measure.mjs`. */
function timed(exchange) {
  const start = process.cpuUsage();
  const bytes = exchange();
  const { user, system } = process.cpuUsage(start);
  return { bytes, millis: (user + system) / 1_000 };
}

function expectEqual(store, a, b) {
  const [left, right] = [a, b].map((doc) => Object.entries(store.read(doc)).sort(([k], [l]) => (k < l ? -1 : 1)));
  const same = ([key, value], at) => right[at][0] === key && Buffer.compare(value, right[at][1]) === 0;
  if (left.length !== right.length || !left.every(same)) throw new Error('the exchange has not brought all');
}

function read(folder, name) {
  const rows = JSON.parse(readFileSync(join(folder, name), 'utf8'));
  return rows.map(([key, hex]) => [key, hex === null ? null : Uint8Array.from(Buffer.from(hex, 'hex'))]);
}

function versions() {
  const require = createRequire(import.meta.url);
  const version = (name) => JSON.parse(readFileSync(require.resolve(`${name}/package.json`), 'utf8')).version;
  return { yjs: version('yjs'), loro: version('loro-crdt') };
}

if (isMain(import.meta.url)) {
  const [what, ...rest] = process.argv.slice(2);
  let figures;
  if (what === 'sessions') {
    const [folder] = rest;
    const rows = [];
    for (const keys of [10_000, 100_000]) {
      const filled = read(folder, `fill-${keys}.json`);
      for (const changes of [10, 100, 1_000, 10_000]) {
        const changed = read(folder, `changes-${keys}-${changes}.json`);
        for (const [name, store] of Object.entries(STORES)) {
          rows.push({ store: name, keys, changes, ...session(store, filled, changed) });
        }
      }
    }
    figures = { versions: versions(), rows };
  } else {
    const [name, folder] = rest;
    figures = together(STORES[name], read(folder, 'fill-100000.json'), read(folder, 'again-100000.json'));
  }
  console.log(JSON.stringify(figures));
}
