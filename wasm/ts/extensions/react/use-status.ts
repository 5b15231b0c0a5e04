import type { Status } from '../../replicated-store.js';
import { type Observer, useEach } from './live.js';

interface Store extends Pick<EventTarget, 'addEventListener' | 'removeEventListener'> {
  readonly status: Status;
}

const STATUS: Observer<Store, Status | undefined> = {
  subscribe(store, listener) {
    store.addEventListener('status', listener);
    return () => store.removeEventListener('status', listener);
  },
  read: (store) => store?.status,
};

/** Renders the status of a store, or of each in an array. */
export function useStatus(stores: readonly Store[]): readonly Status[];
export function useStatus(stores: readonly (Store | undefined)[]): readonly (Status | undefined)[];
export function useStatus(store: Store): Status;
export function useStatus(store: Store | undefined): Status | undefined;
export function useStatus(stores: Store | undefined | readonly (Store | undefined)[]): unknown {
  return useEach(stores, STATUS);
}
