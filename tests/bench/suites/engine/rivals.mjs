/**
 * Runs the engine's workload with Yjs and Loro. `core/benches/figures` has written it to a folder.
 *
 * Both exchange data as their authors recommend, in both directions at once: first version vectors,
 * then the missing updates, in the smaller of the library's encodings.
 */

import { deepStrictEqual } from 'node:assert';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { LoroDoc, VersionVector } from 'loro-crdt';
import * as Y from 'yjs';

/** The writes in each transaction while a store is filled, as in the engine's benchmark. */
const FILL_BATCH = 100;
/** Fixed ids that are as long as random ones. */
const IDS = [0x9e3779b9, 0xbf58476d];

/** `updates` returns the missing data in each of the library's encodings. The last is applied. */
const LIBRARIES = {
  Yjs: {
    create: (clientID) => Object.assign(new Y.Doc(), { clientID }),
    transact: (doc, write) => doc.transact(write),
    vector: (doc) => Y.encodeStateVector(doc),
    // A Yjs vector contains no information about deletes, so an update is always sent.
    updates: (doc, vector) => [Y.encodeStateAsUpdateV2(doc, vector), Y.encodeStateAsUpdate(doc, vector)],
    apply: (doc, update) => Y.applyUpdate(doc, update),
  },
  Loro: {
    create(id) {
      const doc = new LoroDoc();
      doc.setPeerId(BigInt(id) << 32n);
      return doc;
    },
    transact(doc, write) {
      write();
      doc.commit();
    },
    vector: (doc) => doc.oplogVersion().encode(),
    updates(doc, vector) {
      const from = VersionVector.decode(vector);
      // Concurrent versions have no order, and each lacks data of the other.
      const order = doc.oplogVersion().compare(from);
      return order === undefined || order > 0 ? [doc.export({ mode: 'update', from })] : [];
    },
    apply: (doc, update) => doc.import(update),
  },
};

/** Returns the bytes of an exchange after changes at one of two equal stores. */
export function measureSession(name, folder, keys, changes) {
  const library = LIBRARIES[name];
  const [a, b] = IDS.map(library.create);
  replay(library, a, join(folder, `fill-${keys}.json`), FILL_BATCH);
  exchange(library, a, b);
  replay(library, a, join(folder, `changes-${keys}-${changes}.json`), 1);
  return exchange(library, a, b).bytes;
}

/** Measures the exchange between two stores that wrote the same keys independently. */
export function measureMerge(name, folder, keys) {
  const library = LIBRARIES[name];
  const [a, b] = IDS.map(library.create);
  replay(library, a, join(folder, `fill-${keys}.json`), FILL_BATCH);
  replay(library, b, join(folder, `again-${keys}.json`), FILL_BATCH);
  return exchange(library, a, b);
}

/** Applies the writes of a file, in transactions of `batch` writes. */
function replay(library, doc, file, batch) {
  const writes = JSON.parse(readFileSync(file, 'utf8'));
  const map = doc.getMap('store');
  for (let from = 0; from < writes.length; from += batch) {
    library.transact(doc, () => {
      for (const [key, hex] of writes.slice(from, from + batch)) {
        if (hex === null) map.delete(key);
        else map.set(key, Uint8Array.from(Buffer.from(hex, 'hex')));
      }
    });
  }
}

/** Sends each replica the data that it lacks. Returns the bytes and the processor time. */
function exchange(library, a, b) {
  const start = process.cpuUsage();
  const [vectorA, vectorB] = [a, b].map(library.vector);
  const toB = library.updates(a, vectorB);
  const toA = library.updates(b, vectorA);
  if (toB.length > 0) library.apply(b, toB.at(-1));
  if (toA.length > 0) library.apply(a, toA.at(-1));
  const { user, system } = process.cpuUsage(start);
  deepStrictEqual(a.getMap('store').toJSON(), b.getMap('store').toJSON(), 'the exchange is incomplete');
  const encodedBytes = toB.map((update, encoding) => update.length + (toA[encoding]?.length ?? 0));
  return { bytes: vectorA.length + vectorB.length + Math.min(...encodedBytes), millis: (user + system) / 1_000 };
}
