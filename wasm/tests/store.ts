/**
 * Helpers for the tests of the API: stores that are closed after each test, and checks of errors.
 */
import { mkdtempSync, realpathSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import {
  type CollectionSchema,
  defineSchema,
  type ErrorCode,
  GossipStore,
  GossipStoreError,
  type OpenOptions,
  type Schema,
} from '@gossipstore/core';
import type { Refusals } from '@gossipstore/core/inspect';
import { connect } from '@gossipstore/core/testing';
import { afterEach, expect, inject } from 'vitest';
import { openAsOwner } from './common-store.js';
import { openAsFollower } from './hosts/follower.js';
import type { Host } from './hosts/table.js';

/** The `refused` counters of a new store. */
export const NOTHING_REFUSED: Refusals = {
  connections: 0,
  unauthenticated: 0,
  streams: 0,
  frames: 0,
  throttled: 0,
  messages: 0,
  rateLimited: 0,
  presences: 0,
  transactions: 0,
  members: 0,
};

// biome-ignore lint/suspicious/noExplicitAny: only `any` fits stores of all schemas.
type AnyStore = GossipStore<any>;

const opened: AnyStore[] = [];
const folders: string[] = [];
let names = 0;

const host: Host | undefined = inject('host');
/** The directory of the present test, on the host that has one. */
let directory: string | undefined;

afterEach(async () => {
  const stores = opened.splice(0);
  await Promise.all(stores.map((store) => store.close()));
  const stored = new Set(host?.runsIn === 'chromium' ? stores.map(({ name }) => name) : []);
  await Promise.all(Array.from(stored, (name) => GossipStore.forget(name, { discard: true })));
  directory = undefined;
  for (const folder of folders.splice(0)) rmSync(folder, { recursive: true, force: true });
});

/** Opens a store that no other test uses. It stays on this device unless `options` name relays. */
export async function open<S extends Schema = Schema>(
  options?: OpenOptions<S>,
  name = `store ${names++}`,
): Promise<GossipStore<S>> {
  return onHost(name, options, (options) => GossipStore.open(name, options));
}

/** Opens a replica of one common store, which only `connect` or `meet` joins to others. */
export async function member<S extends Schema = Schema>(
  options?: OpenOptions<S>,
  name = `store ${names++}`,
): Promise<GossipStore<S>> {
  return onHost<S>(name, options, (options) => openAsOwner(name, { storage: 'memory', ...options }));
}

/** Returns the option `storage` for the host of this project. */
export function hostStorage(): OpenOptions['storage'] {
  if (host?.storage !== 'directory') return host?.storage;
  directory ??= temporaryFolder();
  return { directory };
}

/** Returns a `storage` in which a closed store stays. */
export function lastingStorage(): OpenOptions['storage'] {
  return host?.runsIn === 'chromium' ? 'indexeddb' : { directory: temporaryFolder() };
}

/**
 * Opens a store on the host of this project, if that has one, in place of the default or memory.
 */
async function onHost<S extends Schema>(
  name: string,
  options: OpenOptions<S> | undefined,
  open: (options: OpenOptions<S> | undefined) => Promise<GossipStore<S>>,
): Promise<GossipStore<S>> {
  const isMoved = host && !options?.account && [undefined, 'memory', host.storage].includes(options?.storage as string);
  const openThere = () => open(isMoved ? { ...options, storage: hostStorage() } : options);
  const store = await (isMoved && host.status.tab === 'follower' ? openAsFollower(name, openThere) : openThere());
  opened.push(store);
  if (isMoved) expect(store.status).toMatchObject(host.status);
  return store;
}

/** Opens a store, and merges a backup into it. It is on the host of `options`, in all projects. */
export async function imported(
  name: string,
  backup: Blob | Uint8Array | ArrayBuffer,
  options?: OpenOptions,
): Promise<GossipStore> {
  const store = await GossipStore.open(name, options);
  opened.push(store);
  await store.import(backup);
  return store;
}

/** Opens a store in memory once more, as an app with this collection `rows` does. */
export async function withRows<T, New>({ name }: AnyStore, rows: CollectionSchema<T, New>) {
  const store = await open({ storage: 'memory', schema: defineSchema({ collections: { rows } }) }, name);
  return { store, rows: store.collection('rows') };
}

/** Connects two members until they are in sync. */
export async function meet(one: AnyStore, other: AnyStore): Promise<void> {
  const separate = await connect(one, other);
  await Promise.all([one.synced(), other.synced()]);
  separate();
}

/** Returns a new folder, which is deleted after the test. */
export function temporaryFolder(): string {
  const folder = realpathSync(mkdtempSync(join(tmpdir(), 'gossipstore-test-')));
  folders.push(folder);
  return folder;
}

/** Returns a list that collects the store's `error` events. */
export function errorsOf(store: AnyStore): GossipStoreError[] {
  const errors: GossipStoreError[] = [];
  store.addEventListener('error', ({ error }) => errors.push(error));
  return errors;
}

/** Returns the error of a call that must throw or reject with `code` and a meaningful message. */
export async function failure(code: ErrorCode, call: () => unknown): Promise<GossipStoreError> {
  let result: unknown;
  try {
    result = await call();
  } catch (error) {
    expect(error).toBeInstanceOf(GossipStoreError);
    const failed = error as GossipStoreError;
    expect(failed.code).toBe(code);
    expect(failed.message.length).toBeGreaterThan(20);
    return failed;
  }
  throw new Error(`expected ${code}, but the call gave ${result}`);
}

export async function collect<T>(items: AsyncIterable<T>): Promise<T[]> {
  const all: T[] = [];
  for await (const item of items) all.push(item);
  return all;
}

/** Creates two concurrent values of a key, like two members who write independently. */
export async function conflict<V>(store: AnyStore, key: string, first: V, second: V): Promise<void> {
  const { context } = await store.getSiblings(key);
  await store.set(key, first, { context });
  await store.set(key, second, { context });
}
