import { useEffect, useInsertionEffect } from 'react';
import type { GossipStore } from '../../replicated-store.js';
import { onAccountChange } from '../account/changes.js';
import { type Live, useEach } from './live.js';
import { type Resource, Resources } from './resources.js';

/** The errors that end when the account changes, or when `open` refers to another account. */
const ACCOUNT_ERRORS = ['Locked', 'SignedOut', 'Closed'];

const stores = /* @__PURE__ */ new Resources({
  // A sign-out that fails has closed the stores for nothing. After `forget`, opening a store again
  // would create an empty one.
  reopensAfter: ({ code }) => code === 'SignedOut',
  // While nobody is signed in, an app may open a store without an account.
  prefers: (next, present) => hasAccount(next) && !hasAccount(present),
});

/** How many components use the hook, and the end of their common subscription. */
let users = 0;
let unsubscribe = () => {};

/** A store, or any other object that has to be closed. */
export type Closable = { close(): Promise<void> } | undefined;

/**
 * Opens a store for a key, or for each in an array, and closes it when no component has that key.
 * All components with one key share one store, so give different stores different keys.
 *
 * It never returns a store that has ended, as by a lock or a sign-out. `error` then says why, and
 * the store is opened again when the account allows that.
 * @param open is called for each key, and again after the account has changed. It may be inline
 */
export function useStore<S extends Closable>(
  keys: readonly string[],
  open: (key: string) => Promise<S>,
): readonly Live<S>[];
export function useStore<S extends Closable>(key: string | undefined, open: (key: string) => Promise<S>): Live<S>;
export function useStore(
  keys: string | undefined | readonly string[],
  open: (key: string) => Promise<Closable>,
): unknown {
  const lives = useEach(keys, stores.observer(open));
  const allKeys = [keys ?? []].flat();
  // It runs before the effect in which `useAccount` reports this render.
  useInsertionEffect(() => {
    for (const key of allKeys) stores.setOpen(key, open);
  });
  useEffect(() => {
    for (const key of allKeys) {
      // Functions cannot be compared, so each render may have brought another account.
      if (ACCOUNT_ERRORS.includes(stores.get(key).error?.code ?? '')) void stores.reopen(key);
    }
  });
  useEffect(() => {
    if (users++ === 0) unsubscribe = onAccountChange(() => followAccount(stores.keys));
    return () => void (--users === 0 && unsubscribe());
  }, []);
  return lives;
}

/** Handles a render with another account, which the functions of that render may refer to. */
export function onAccountRendered(): void {
  followAccount(stores.keys.filter((key) => stores.hasNewOpen(key)));
}

/** Opens those stores again for which `open` may have another result with the present account. */
function followAccount(keys: readonly string[]): void {
  for (const key of keys) {
    const { data, error } = stores.get(key);
    if (!hasAccount(data) && error?.code !== 'Forgotten') void stores.reopen(key);
  }
}

function hasAccount(store: Resource | undefined): boolean {
  return (store as Partial<GossipStore> | undefined)?.internals?.openedBy.account !== undefined;
}
