/** Live data that is read synchronously, for rendering. */
import { invalidOptions } from '../basics/check.js';
import { afterFirstCall } from '../basics/platform/listeners.js';
import type { Arrival } from './arrival.js';
import { Signal } from './signal.js';
import type { Counted, Placed, Window } from './window.js';

/**
 * A live result. `current` includes this tab's writes of keys, its inserts, and its changes of the
 * rows that a view holds, as soon as the call returns. Other writes follow when they resolve, also
 * updates by a function and transactions that read. All views are updated before any subscriber is
 * called. `current` is the same object until something in it changes. A view stays up to date for
 * as long as it is subscribed to or referenced.
 *
 * `subscribe` is bound, so it can be passed on: React's `useSyncExternalStore(view.subscribe, () =>
 * view.current)`. A view is also a readable store of Svelte.
 */
export interface View<T> {
  /** The current result. Empty until the entries of this device are loaded. */
  readonly current: T;
  /** The empty result, always the same object: the snapshot for server rendering and hydration. */
  readonly initial: T;
  /**
   * Whether the entries of this device are loaded. It turns `false` again while an interrupted sync
   * has left some of its rows without their values.
   */
  readonly loaded: boolean;
  /**
   * Resolves with the result when the entries of this device are loaded. Rejects if the store is
   * closed before, or its storage cannot be read.
   */
  readonly ready: Promise<T>;
  /**
   * Calls `listener` with the current result at once and after each change, until the returned
   * function is called.
   */
  readonly subscribe: (listener: (current: T) => void) => () => void;
}

/** The changes of a view since a subscriber was last called. The first call has all items. */
export interface ViewChanges<Item> {
  /** The items that are new in the view or different, in its order. */
  readonly changed: readonly Item[];
  /** The ids or keys of the items that have left the view, also by its `where` or `limit`. */
  readonly removed: readonly string[];
}

/** A view of several rows or entries. */
export interface ListView<T, Item> extends View<T> {
  /** Whether there are more items beyond `limit`. */
  readonly hasMore: boolean;
  /**
   * Raises the `limit` by `count`. The shown items stay, and the next ones join them. Resolves when
   * those are shown, or there are no more. Rejects if the store is closed before, or its storage
   * cannot be read. It is bound, so it can be passed on.
   *
   * Equal queries share a view, and so its growth. Once it has no subscribers, the same query
   * begins with its own `limit` again.
   */
  readonly loadMore: (count: number) => Promise<void>;
  /** As in `View`. Listeners are also called when `loaded`, `hasMore` or `total` changes. */
  readonly subscribe: (listener: (current: T, changes: ViewChanges<Item>) => void) => () => void;
}

/** Turns the items of a window into the values that the application gets. */
export interface Projection<T, Item> {
  /** Returns the result. */
  all(entries: readonly Placed[], counted?: Counted): T;
  /** Returns an item of `ViewChanges`. Default: the item of the window. */
  readonly one?: (entry: Placed) => Item;
}

/** The parts of a window that a view reads. */
type Source = Pick<
  Window<unknown>,
  'limit' | 'isLoaded' | 'isSubscribed' | 'loaded' | 'hasMore' | 'total' | 'counted' | 'onChange'
> & {
  readonly visible: readonly Placed[];
  readonly selection: Pick<
    Window<unknown>['selection'],
    'limit' | 'compare' | 'count' | 'countsOthers' | 'id' | 'filter'
  >;
};

/** The view of a window. */
export class LiveView<T, Item> implements ListView<T, Item> {
  readonly arrival: Arrival;
  readonly #window: Source;
  readonly #projection: Projection<T, Item>;
  readonly #subscribed: Set<object>;
  readonly #grow: (count: number) => Promise<void>;
  readonly #signal = new Signal();
  readonly initial: T;
  #current: T;
  /** The entries that `#current` was made of. */
  #projected: readonly Placed[] | undefined;
  #projectedCount: Counted | undefined;

  /** @param subscribed holds the view while it has subscribers */
  constructor(
    window: Source,
    projection: Projection<T, Item>,
    subscribed: Set<object>,
    arrival: Arrival,
    grow: (count: number) => Promise<void>,
  ) {
    this.#grow = grow;
    this.arrival = arrival;
    this.#window = window;
    this.#projection = projection;
    this.#subscribed = subscribed;
    this.initial = projection.all([]);
    this.#current = this.initial;
    this.#projected = window.visible;
    window.onChange = notifier(this.#signal);
  }

  get current(): T {
    const { visible, selection } = this.#window;
    const counted = selection.countsOthers ? this.#window.counted : undefined;
    if (visible !== this.#projected || counted !== this.#projectedCount)
      this.#current = this.#projection.all(visible, counted);
    this.#projected = visible;
    this.#projectedCount = counted;
    return this.#current;
  }

  get loaded(): boolean {
    return this.#window.isLoaded;
  }

  get ready(): Promise<T> {
    return this.#window.loaded.then(() => this.current);
  }

  get hasFilter(): boolean {
    return this.#window.selection.filter !== undefined;
  }

  get hasMore(): boolean {
    return this.#window.hasMore;
  }

  get total(): number | undefined {
    return this.isList && this.#window.selection.count ? this.#window.total : undefined;
  }

  get isList(): boolean {
    const { countsOthers, id } = this.#window.selection;
    return !countsOthers && id === undefined;
  }

  /**
   * Whether an equal query may get this view. The growth of one without subscribers must not pass
   * to it, because the garbage collector decides how long such a view lasts.
   */
  get isShared(): boolean {
    return this.#window.isSubscribed || this.#window.limit === this.#window.selection.limit;
  }

  readonly loadMore = async (count: number): Promise<void> => {
    if (!(count >= 0 && (Number.isInteger(count) || count === Number.POSITIVE_INFINITY)))
      throw invalidOptions('loadMore', 'pass the number of further items, as in `loadMore(50)`');
    await this.#grow(count);
  };

  readonly subscribe = (listener: (current: T, changes: ViewChanges<Item>) => void): (() => void) => {
    let entries: readonly Placed[] = [];
    let state: string | undefined;
    let groups: T | undefined;
    const call = () => {
      const before = entries;
      const stateBefore = state;
      const groupsBefore = groups;
      const { countsOthers } = this.#window.selection;
      if (countsOthers) groups = this.current;
      entries = this.#window.visible;
      state = `${this.loaded} ${this.hasMore} ${this.total}`;
      const hasChanged = countsOthers ? groups !== groupsBefore : entries !== before;
      if (hasChanged || state !== stateBefore) listener(this.current, this.#changes(before, entries));
    };
    const unsubscribe = this.#signal.subscribe(call);
    this.#subscribed.add(this);
    this.#window.isSubscribed = true;
    const end = () => {
      unsubscribe();
      this.#window.isSubscribed = this.#signal.hasListeners;
      if (!this.#signal.hasListeners) this.#subscribed.delete(this);
    };
    return afterFirstCall(end, call);
  };

  /** Keeps Vue from wrapping this in a proxy, which could not reach private fields. */
  get [Symbol.toStringTag](): string {
    return 'View';
  }

  /** Compares two sorted lists in one pass. */
  #changes(before: readonly Placed[], after: readonly Placed[]): ViewChanges<Item> {
    const changed: Placed[] = [];
    const left = new Set<string>();
    let i = 0;
    // A list that has grown at its end is not compared item by item.
    while (i < before.length && before[i] === after[i]) i += 1;
    for (const entry of after.slice(i)) {
      for (let old = before[i]; old && old.item !== entry.item; old = before[++i]) {
        if (this.#window.selection.compare(old.position, entry.position) > 0) break;
        left.add(old.slot.id);
      }
      if (before[i]?.item === entry.item) i += 1;
      else changed.push(entry);
    }
    for (const { slot } of before.slice(i)) left.add(slot.id);
    for (const { slot } of changed) left.delete(slot.id);
    return { changed: changed.map(this.#projection.one ?? (({ item }) => item as Item)), removed: [...left] };
  }
}

/** The window gets the signal and not the view, which must be free to be garbage-collected. */
function notifier(signal: Signal): () => void {
  return () => signal.hasListeners && signal.notify();
}
