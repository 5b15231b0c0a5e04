import type { GossipStoreError } from '../../basics/errors.js';
import type { AccountCall, AccountList } from '../../gossipstore.js';
import { GossipStore } from '../../replicated-store.js';

/** The parts of the store's bundle. */
export const core = GossipStore.accounts;

/** How many stores an account opens at once. Each holds its keys in memory. */
const CONCURRENCY = 6;

type ReplyTo<C> = C extends 'list'
  ? AccountList
  : C extends 'member'
    ? [membership: string, generation: string]
    : C extends { lockOut: unknown }
      ? [rekey: Uint8Array, relays: string[]]
      : C extends { beginLockOut: unknown } | { uniteRelays: unknown }
        ? string[]
        : C extends { authority: unknown }
          ? [authority: string, isShared: boolean]
          : C extends { find: unknown } | { add: unknown }
            ? string
            : undefined;

export function call<C extends AccountCall>(store: GossipStore, account: C): Promise<ReplyTo<C>> {
  return store.internals.scheduler.call({ call: 'account', account }) as Promise<ReplyTo<C>>;
}

/** Returns the values that follow from a root, for a device with this salt. */
export async function readRoot(root: Uint8Array, salt = '') {
  return (await core.loadWasm()).readRoot(root, randomBytes(32), salt);
}

export function randomBytes(length: number): Uint8Array<ArrayBuffer> {
  return crypto.getRandomValues(new Uint8Array(length));
}

export function randomHex(): string {
  return Array.from(randomBytes(8), (byte) => byte.toString(16).padStart(2, '0')).join('');
}

/** Options of a call that works on many stores. */
export interface ProgressOptions {
  /** Called at the start and after each store, with the numbers of stores. */
  onProgress?: ((done: number, total: number) => void) | undefined;
  /** Aborting it throws the signal's reason, after the stores that have begun. */
  signal?: AbortSignal | undefined;
}

/** Works on some items at a time. Returns the errors of those that have failed, in their order. */
export async function forEach<T>(
  items: readonly T[],
  { onProgress, signal }: ProgressOptions,
  work: (item: T) => Promise<unknown>,
): Promise<Map<T, unknown>> {
  const errors = new Map<T, unknown>();
  const queue = items.values();
  let done = 0;
  onProgress?.(done, items.length);
  const worker = async () => {
    for (const item of queue) {
      if (signal?.aborted) return;
      await work(item).catch((error) => errors.set(item, error));
      done += 1;
      onProgress?.(done, items.length);
    }
  };
  await Promise.all(Array.from({ length: CONCURRENCY }, worker));
  signal?.throwIfAborted();
  return new Map(items.filter((item) => errors.has(item)).map((item) => [item, errors.get(item)]));
}

/** The stores on which a call of the account has failed, each with its error. */
export type StoreFailures = readonly { readonly id: string; readonly name: string; readonly error: GossipStoreError }[];

export function toFailures(errors: Map<{ id: string; name: string }, unknown>): StoreFailures {
  return Array.from(errors, ([{ id, name }, error]) => ({ id, name, error: core.toError(error) }));
}

/** Runs some work with an open store, and closes it. */
export async function withStore<T>(
  opening: Promise<GossipStore>,
  work: (store: GossipStore) => Promise<T>,
): Promise<T> {
  const store = await opening;
  try {
    return await work(store);
  } finally {
    await store.close();
  }
}
