/**
 * Shares the state of a Zustand store with all members.
 *
 * Zustand's `persist` reads once and then writes its whole state, which erases the changes of
 * others. Here each field is a key of its own, and changes go both ways.
 *
 * Experimental: it may change in a minor version.
 * @module
 */

import type { AnySchema } from '../data/values/schema-types.js';
import type { GossipStore } from '../replicated-store.js';

/** A Zustand store, as far as it is used here. */
interface StateApi<S> {
  getState(): S;
  setState(fields: Partial<S>): void;
  subscribe(listener: (state: S, previous: S) => void): () => void;
}

interface ShareStateOptions<S> {
  /** The fields are stored under the keys `name/field`. */
  name: string;
  /** The fields to share. Default: all that are no functions. */
  fields?: readonly (keyof S & string)[] | undefined;
}

interface SharedState {
  /** Resolves when the store has arrived, and its fields are in the state. */
  readonly ready: Promise<void>;
  /** Stops sharing. */
  stop(): void;
}

/**
 * Keeps a Zustand store and the keys under `name/` equal. Concurrent changes of different fields
 * both stay. Those of one field are a conflict of its key, so keep lists in a collection. A field
 * that is set to `undefined` returns to its initial value everywhere, so use `null` for "none". A
 * write that fails causes an `error` event of the store.
 */
export function shareState<S extends object>(
  store: GossipStore<AnySchema>,
  api: StateApi<S>,
  { name, fields }: ShareStateOptions<S>,
): SharedState {
  const prefix = `${name}/`;
  const view = store.view({ prefix });
  const state = () => api.getState() as Record<string, unknown>;
  const isShared = (field: string) =>
    typeof state()[field] !== 'function' && (fields?.some((it) => it === field) ?? true);
  const initial = new Map(Object.entries(state()));
  /** The state as of the last exchange, and the view's values then. */
  const exchanged = new Map(Object.entries(state()));
  let stored: ReadonlyMap<string, unknown> | undefined;
  let isExchanging = false;
  let isStopped = false;

  const isEdited = (field: string) => !Object.is(state()[field], exchanged.get(field));
  const read = () => {
    const changed: [field: string, value: unknown][] = [];
    for (const key of new Set([...(stored?.keys() ?? []), ...view.current.keys()])) {
      const field = key.slice(prefix.length);
      const value = view.current.has(key) ? view.current.get(key) : initial.get(field);
      const isNew = !Object.is(view.current.get(key), stored?.get(key)) && !isUnreadable(value);
      // An edit from before the first reading was made without knowing the stored value.
      if (!isNew || field.includes('/') || !isShared(field) || (stored && isEdited(field))) continue;
      exchanged.set(field, value);
      changed.push([field, value]);
    }
    if (changed.length > 0) api.setState(Object.fromEntries(changed) as Partial<S>);
  };
  const write = () => {
    const all = new Set([...exchanged.keys(), ...Object.keys(state())]);
    for (const field of [...all].filter((field) => isShared(field) && isEdited(field))) {
      const [key, value] = [prefix + field, state()[field]];
      exchanged.set(field, value);
      const written = value === undefined ? store.delete(key) : store.set(key, value);
      written.catch((error) => store.reportError(error));
      if (value === undefined && initial.get(field) !== undefined) {
        exchanged.set(field, initial.get(field));
        api.setState({ [field]: initial.get(field) } as Partial<S>);
      }
    }
    stored = view.current;
  };
  const exchange = (): void => {
    if (isExchanging || isStopped || !view.loaded) return;
    // The state is no part of a transaction whose callback changes it.
    if (store.internals.transactions.isInCallback) {
      queueMicrotask(exchange);
      return;
    }
    isExchanging = true;
    try {
      read();
      write();
    } finally {
      isExchanging = false;
    }
  };

  const unsubscribes = [api.subscribe(exchange), view.subscribe(exchange)];
  const ready = view.ready.then(exchange).then(() => store.internals.arrival.settled());
  // Nobody has to wait for it. The store reports the error as well.
  ready.catch(() => {});
  return {
    ready,
    stop() {
      isStopped = true;
      for (const unsubscribe of unsubscribes) unsubscribe();
    },
  };
}

/**
 * Recognises an `UnreadableValue` without importing the store's code. No stored value has errors.
 */
function isUnreadable(value: unknown): boolean {
  return (value as { error?: unknown } | null | undefined)?.error instanceof Error;
}
