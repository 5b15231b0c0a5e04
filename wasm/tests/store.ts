/**
 * Helpers for the tests of the API: stores that are closed after each test, and checks of errors.
 */
import { mkdtempSync, realpathSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type ErrorCode, GossipStore, GossipStoreError, type OpenOptions, type Refusals } from '@gossipstore/core';
import { connect } from '@gossipstore/core/testing';
import { afterEach, expect } from 'vitest';
import { openAsOwner } from './common-store.js';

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
  referrals: 0,
};

const opened: GossipStore<never>[] = [];
const folders: string[] = [];
let names = 0;

afterEach(async () => {
  await Promise.all(opened.splice(0).map((store) => store.close()));
  for (const folder of folders.splice(0)) rmSync(folder, { recursive: true, force: true });
});

/** Opens a store that no other test uses. It stays on this device unless `options` name relays. */
export async function open<V = unknown>(options?: OpenOptions, name = `store ${names++}`): Promise<GossipStore<V>> {
  const store = await GossipStore.open<V>(name, options);
  opened.push(store as unknown as GossipStore<never>);
  return store;
}

/** Opens a replica of one common store, which only `connect` or `meet` joins to others. */
export async function member<V = unknown>(options?: OpenOptions, name = `store ${names++}`): Promise<GossipStore<V>> {
  const store = await openAsOwner<V>(name, { storage: 'memory', ...options });
  opened.push(store as unknown as GossipStore<never>);
  return store;
}

/** Connects two members until they are in sync. */
export async function meet<V>(one: GossipStore<V>, other: GossipStore<V>): Promise<void> {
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
export function errorsOf<V>(store: GossipStore<V>): GossipStoreError[] {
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
export async function conflict<V>(store: GossipStore<V>, key: string, first: V, second: V): Promise<void> {
  const { context } = await store.getSiblings(key);
  await store.set(key, first, { context });
  await store.set(key, second, { context });
}
