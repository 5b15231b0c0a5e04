/** The libraries that the suites compare GossipStore with. `package.json` pins their versions. */

import { readFileSync } from 'node:fs';

const pinsOf = (path) => JSON.parse(readFileSync(new URL(path, import.meta.url), 'utf8')).devDependencies;
const VERSIONS = { ...pinsOf('package.json'), ...pinsOf('suites/peers/package.json') };

/** By the name of their column: the npm packages, and how the suites use them. */
export const RIVALS = {
  Yjs: {
    packages: ['yjs', 'y-indexeddb', 'y-webrtc'],
    usage: 'a top-level `Y.Map`; stored by y-indexeddb and connected by y-webrtc where a row needs that',
  },
  SyncedStore: { packages: ['@syncedstore/core'], usage: 'React bindings for Yjs, stored by y-indexeddb' },
  Dexie: {
    packages: ['dexie'],
    usage: 'with a compound index and `liveQuery`, except in the queries without an index',
  },
  SQLite: { packages: ['@sqlite.org/sqlite-wasm'], usage: 'in a worker, on a pool of OPFS files' },
  MiniSearch: { packages: ['minisearch'], usage: 'an index of the rows of GossipStore, built at each visit' },
  TinyBase: {
    packages: ['tinybase'],
    usage: 'with an index and its persister for IndexedDB; single edits are not saved',
  },
  Evolu: { packages: ['@evolu/web', '@evolu/common'], usage: 'one table, with an index for the first screen' },
  Jazz: { packages: ['jazz-tools'], usage: 'a list with a map for each row, all in one group' },
  Loro: { packages: ['loro-crdt'], usage: 'a top-level map, as wasm in Node' },
  PouchDB: { packages: ['pouchdb-browser'], usage: 'with its default adapter' },
  'idb-keyval': { packages: ['idb-keyval'], usage: 'with its default database' },
  IndexedDB: { packages: [], usage: "the browser's database without a library: one object store" },
  RTCDataChannel: { packages: [], usage: "the browser's direct connection without a library" },
  HTTP: { packages: [], usage: '`fetch` and a server of `node:http`' },
  'lru-cache': { packages: ['lru-cache'], usage: 'limited by `max`, and for bytes also by `maxSize`' },
  mnemonist: { packages: ['mnemonist'], usage: 'its `LRUMap`' },
  'lru.min': { packages: ['lru.min'], usage: 'with its defaults' },
  'tiny-lru': { packages: ['tiny-lru'], usage: "turns keys into strings: `1` and `'1'` are one key" },
};

/** Returns the packages of a rival, each as `name@version`. */
export function packagesOf(rival) {
  return RIVALS[rival].packages.map((name) => `${name}@${VERSIONS[name]}`);
}
