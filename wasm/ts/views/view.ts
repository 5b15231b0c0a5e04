/** Live data that is read synchronously, for rendering. */
import type { LiveRange } from './live-range.js';
import { Signal } from './signal.js';

/**
 * A live result. `current` includes this tab's own writes as soon as the call returns, and is the
 * same object until something in it changes. A view stays up to date for as long as it is
 * subscribed to or referenced.
 *
 * `subscribe` is bound, so it can be passed on: React's `useSyncExternalStore(view.subscribe, () =>
 * view.current)`. A view is also a readable store of Svelte.
 */
export interface View<T> {
  /** The current result. Empty until the entries of this device are loaded. */
  readonly current: T;
  /** The empty result, always the same object: the snapshot for server rendering and hydration. */
  readonly initial: T;
  /** Whether the entries of this device are loaded. */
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

/** The views that have subscribers. They are listed here so that they are not garbage-collected. */
export type SubscribedViews = Set<View<unknown>>;

/** A view that is computed from a live range. */
export abstract class RangeView<T> implements View<T> {
  readonly #range: LiveRange<unknown>;
  readonly #subscribed: SubscribedViews;
  readonly #signal = new Signal();

  constructor(range: LiveRange<unknown>, subscribed: SubscribedViews) {
    this.#range = range;
    this.#subscribed = subscribed;
  }

  abstract readonly initial: T;

  abstract get current(): T;

  get loaded(): boolean {
    return this.#range.isLoaded;
  }

  get ready(): Promise<T> {
    return this.#range.loaded.then(() => this.current);
  }

  readonly subscribe = (listener: (current: T) => void): (() => void) => {
    const unsubscribe = this.#signal.subscribe(() => listener(this.current));
    this.#subscribed.add(this);
    listener(this.current);
    return () => {
      unsubscribe();
      if (!this.#signal.hasListeners) this.#subscribed.delete(this);
    };
  };

  /** Keeps Vue from wrapping this in a proxy, which could not reach private fields. */
  get [Symbol.toStringTag](): string {
    return 'View';
  }

  /** Notifies the subscribers that `current` has changed. */
  protected notify(): void {
    this.#signal.notify();
  }
}

/** All entries of a range, as a map in key order. */
export class EntriesView<V> extends RangeView<ReadonlyMap<string, V>> {
  readonly initial: ReadonlyMap<string, V> = new Map();
  readonly #range: LiveRange<V>;

  constructor(range: LiveRange<V>, subscribed: SubscribedViews) {
    super(range, subscribed);
    this.#range = range;
  }

  get current(): ReadonlyMap<string, V> {
    return this.#range.snapshot;
  }

  onChange(_: ReadonlySet<string>, visible: ReadonlySet<string>): void {
    if (visible.size > 0) this.notify();
  }
}

/** The value of one key. */
export class ValueView<V> extends RangeView<V | undefined> {
  readonly initial = undefined;
  readonly #key: string;
  readonly #range: LiveRange<V>;
  #lastNotified: V | undefined;

  constructor(key: string, range: LiveRange<V>, subscribed: SubscribedViews) {
    super(range, subscribed);
    this.#key = key;
    this.#range = range;
    this.#lastNotified = this.current;
  }

  get current(): V | undefined {
    return this.#range.get(this.#key);
  }

  onChange(_: ReadonlySet<string>, visible: ReadonlySet<string>): void {
    if (!visible.has(this.#key) || this.#lastNotified === this.current) return;
    this.#lastNotified = this.current;
    this.notify();
  }
}
