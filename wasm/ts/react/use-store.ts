import { type Live, useEach } from './live.js';
import { type Resource, Resources } from './resources.js';

const stores = /* @__PURE__ */ new Resources();

type Store = Pick<Resource, 'close'> | undefined;

/**
 * Opens a store for a key, or for each in an array, and closes it when no component has that key.
 * All components with one key share one store, so give different stores different keys.
 * @param open is called once for each key, and may be inline
 */
export function useStore<S extends Store>(
  keys: readonly string[],
  open: (key: string) => Promise<S>,
): readonly Live<S>[];
export function useStore<S extends Store>(key: string | undefined, open: (key: string) => Promise<S>): Live<S>;
export function useStore(keys: string | undefined | readonly string[], open: (key: string) => Promise<Store>): unknown {
  return useEach(keys, stores.observer(open));
}
