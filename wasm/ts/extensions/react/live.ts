import { useMemo, useRef, useSyncExternalStore } from 'react';
import type { GossipStoreError } from '../../replicated-store.js';

/** A result that may still be loading. It is the same object until something in it changes. */
export type Live<T> =
  | { readonly data: T; readonly loading: false; readonly error: undefined }
  | { readonly data: undefined; readonly loading: true; readonly error: undefined }
  | { readonly data: undefined; readonly loading: false; readonly error: GossipStoreError };

export const LOADING: Live<never> = { data: undefined, loading: true, error: undefined };

export const loaded = <T>(data: T): Live<T> => ({ data, loading: false, error: undefined });

export const failed = (error: GossipStoreError): Live<never> => ({ data: undefined, loading: false, error });

/** How a hook follows one of its arguments. */
export interface Observer<Source, T> {
  subscribe(source: Source, listener: () => void): () => void;
  /** Returns the same value until it changes. */
  read(source: Source | undefined): T;
  /** The value in server rendering and hydration. Default: that of `read`. */
  readonly initial?: T;
}

/** Renders the value of a source, or an array of values for an array of sources. */
export function useEach<Source, T>(
  given: Source | undefined | readonly (Source | undefined)[],
  observer: Observer<Source, T>,
): T | readonly T[] {
  const sources = useStable<Source | undefined>(Array.isArray(given) ? [...given] : [given]);
  const { subscribe, read, readInitial } = useMemo(() => combine(sources, observer), [sources]);
  const values = useSyncExternalStore(subscribe, read, readInitial);
  return Array.isArray(given) ? values : (values[0] as T);
}

/** Returns the same array for as long as it has the same items. */
export function useStable<T>(items: readonly T[]): readonly T[] {
  const last = useRef(items);
  last.current = reuse(last.current, items);
  return last.current;
}

function combine<Source, T>(sources: readonly (Source | undefined)[], observer: Observer<Source, T>) {
  let values: readonly T[] = [];
  const read = () => {
    values = reuse(values, sources.map(observer.read));
    return values;
  };
  const initial = observer.initial && sources.map(() => observer.initial as T);
  const subscribe = (listener: () => void) => {
    const stops = sources.flatMap((source) => (source === undefined ? [] : observer.subscribe(source, listener)));
    return () => {
      for (const stop of stops) stop();
    };
  };
  return { subscribe, read, readInitial: () => initial || read() };
}

function reuse<T>(before: readonly T[], after: readonly T[]): readonly T[] {
  return before.length === after.length && before.every((item, i) => item === after[i]) ? before : after;
}
