import { useEffect, useRef } from 'react';
import type { GossipStoreError, View } from '../../replicated-store.js';
import type { ListView, LiveView } from '../../views/view.js';
import { isWithdrawal } from '../../views/withdrawal.js';
import { failed, type Live, LOADING, loaded, type Observer, useEach } from './live.js';

type AnyView = View<unknown> & { readonly ended?: AbortSignal } & Partial<
    Pick<LiveView<unknown, unknown>, 'arrival' | 'hasFilter' | 'isList' | 'hasMore' | 'total'>
  >;

/** The options of `useView`. */
export interface UseViewOptions {
  /**
   * Whether to return the last result while the next view of the same store is loading, so that a
   * list is not empty between two filters.
   */
  keepPrevious?: boolean | undefined;
}

/** The result of `useView`. */
export type LiveResult<T> = Live<T> & {
  /** Set while `keepPrevious` returns the result of an earlier view. */
  readonly isPrevious?: true;
};

/** The result of `useView` for a list. Its own properties are set once it has `data`. */
export type LiveList<T> = LiveResult<T> & {
  readonly hasMore?: boolean;
  /** As in `RowsView`. */
  readonly total?: number | undefined;
};

/** How many views with a filter may be loaded and replaced in a row, without being rendered. */
const WASTED_VIEWS_MAX = 20;

const errors = new WeakMap<AnyView, GossipStoreError>();
const results = new WeakMap<AnyView, { readonly live: Live<unknown>; readonly inputs: readonly unknown[] }>();

const VIEW: Observer<AnyView, Live<unknown>> = {
  subscribe(view, listener) {
    view.ready.catch((error) => errors.set(view, error) && listener());
    const stops = [view.subscribe(listener), view.arrival?.listeners.add(listener)];
    view.ended?.addEventListener('abort', listener);
    return () => {
      view.ended?.removeEventListener('abort', listener);
      for (const stop of stops) stop?.();
    };
  },
  read(view) {
    if (!view) return LOADING;
    const result = liveOf(view);
    const { isList, hasMore, total } = view;
    const live = isList && !result.loading && !result.error ? { ...result, hasMore, total } : result;
    const inputs = [live.data, live.loading, live.error, hasMore, total];
    const last = results.get(view);
    if (last?.inputs.every((input, i) => Object.is(input, inputs[i]))) return last.live;
    results.set(view, { live, inputs });
    return live;
  },
  initial: LOADING,
};

/**
 * Renders a view, or each in an array. A list also has its `hasMore` and `total`. It is `loading`
 * without a view, before that is read, and while it is empty in a store that has not arrived. If
 * the store cannot arrive, as after a refused invitation, `error` says why. It also takes the place
 * of the data when the store is forgotten, or its account is locked or signed out.
 *
 * Equal queries share a view, so they may be inline. Keep one with a `filter` by `useMemo`.
 */
export function useView<T>(views: readonly (View<T> | undefined)[]): readonly Live<T>[];
export function useView<T>(view: ListView<T, unknown> | undefined, options?: UseViewOptions): LiveList<T>;
export function useView<T>(view: View<T> | undefined, options?: UseViewOptions): LiveResult<T>;
export function useView(
  views: AnyView | undefined | readonly (AnyView | undefined)[],
  options?: UseViewOptions,
): unknown {
  useStableFilter([views].flat().find((view) => view?.hasFilter));
  const live = useEach(views, VIEW);
  return usePrevious(
    options?.keepPrevious && !Array.isArray(views) ? (views as AnyView) : undefined,
    live as Live<unknown>,
  );
}

/** Returns the last rendered data in place of a result that is loading. */
function usePrevious(view: AnyView | undefined, live: Live<unknown>): LiveResult<unknown> {
  const last = useRef<{ readonly store: unknown; readonly live: LiveResult<unknown> }>(undefined);
  const store = view?.arrival;
  const previous = store && live.loading && last.current?.store === store ? last.current.live : undefined;
  // A render may be thrown away, so only an effect notes its result.
  useEffect(() => {
    if (previous) return;
    last.current = store && !live.loading && !live.error ? { store, live: { ...live, isPrevious: true } } : undefined;
  }, [store, live, previous]);
  return previous ?? live;
}

function liveOf(view: AnyView): Live<unknown> {
  const reason: GossipStoreError | undefined = (view.ended ?? view.arrival?.ended)?.reason;
  if (reason && isWithdrawal(reason)) return failed(reason);
  const error = errors.get(view) ?? reason;
  if (!view.loaded) return error ? failed(error) : LOADING;
  const { current, initial, arrival } = view;
  if (!arrival || arrival.state === 'shown') return loaded(current);
  // The view of a single key has no initial value, and may hold an empty array.
  const isEmpty = initial === undefined ? current === undefined : [...(current as Iterable<unknown>)].length === 0;
  if (!isEmpty) return loaded(current);
  return typeof arrival.state === 'string' ? LOADING : failed(arrival.state);
}

/** Throws if each render makes a new filter, whose views would load and render for ever. */
function useStableFilter(view: AnyView | undefined): void {
  const { current: last } = useRef({ view, wasted: 0 });
  if (view?.loaded !== false) last.wasted = 0;
  else if (last.view?.loaded) last.wasted += 1;
  last.view = view;
  if (last.wasted >= WASTED_VIEWS_MAX)
    throw new TypeError('useView: each render makes a new `filter`; keep the view with `useMemo`');
}
