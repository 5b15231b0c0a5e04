/** The live ranges and views of a store, shared by all callers that ask for the same. */
import { unpack } from '../codec/packed-values.js';
import type { HostEvent, Writes } from '../engine/host.js';
import type { WatchedPrefixes } from '../operations/watched-prefixes.js';
import { LiveRange, type OptimisticWrite, type RangeListener, type RangeSource } from './live-range.js';
import { EntriesView, type SubscribedViews, ValueView, type View } from './view.js';

/** A reader of a live range. */
interface Reader {
  readonly onChange: RangeListener;
}

/**
 * A live range and its readers. They are held weakly: a reader holds its range, and the application
 * holds the readers. So one that is no longer used costs nothing.
 */
interface SharedRange {
  readonly range: WeakRef<LiveRange<unknown>>;
  readonly readers: Map<string, WeakRef<Reader>>;
  readonly unwatch: () => void;
}

export class LiveRanges {
  readonly #source: RangeSource;
  readonly #watched: WatchedPrefixes;
  readonly #reportError: (error: unknown) => void;
  readonly #ranges = new Map<string, SharedRange>();
  readonly #subscribed: SubscribedViews = new Set();
  readonly #finalizer = new FinalizationRegistry<readonly [prefix: string, shared: SharedRange]>(([prefix, shared]) => {
    shared.unwatch();
    if (this.#ranges.get(prefix) === shared) this.#ranges.delete(prefix);
  });

  /** The calls of readers that wait until all ranges are up to date. */
  #deferredCalls: (() => void)[] | undefined;
  /** Functions that are called after each change of the ranges, until they return `true`. */
  readonly #waiters = new Set<() => boolean>();
  /** How often another tab has become the leader. Revisions of different terms are unrelated. */
  #term = 0;
  #hasEnded = false;

  /** @param reportError takes the errors of loading, and those of readers */
  constructor(source: RangeSource, watched: WatchedPrefixes, reportError: (error: unknown) => void) {
    this.#reportError = reportError;
    this.#source = source;
    this.#watched = watched;
  }

  /** Whether no view is in use. */
  get isEmpty(): boolean {
    return this.#ranges.size === 0;
  }

  /** Returns the view of all entries whose keys begin with `prefix`. */
  entries<V>(prefix: string): View<ReadonlyMap<string, V>> {
    return this.reader(prefix, 'entries', (range, subscribed) => new EntriesView(range as LiveRange<V>, subscribed));
  }

  /** Returns the view of the value of one key. */
  value<V>(key: string): View<V | undefined> {
    const name = `value ${key}`;
    const covering = [...this.#ranges].filter(([prefix, { range }]) => key.startsWith(prefix) && range.deref());
    // A range that is loaded already has the value at once.
    const [prefix] = covering.find(([, { readers }]) => readers.get(name)?.deref()) ?? covering[0] ?? [key];
    return this.reader(prefix, name, (range, subscribed) => new ValueView(key, range as LiveRange<V>, subscribed));
  }

  /** Returns a loaded range with this key, if there is one. */
  covering(key: string): LiveRange<unknown> | undefined {
    for (const [prefix, { range }] of this.#ranges) {
      const live = key.startsWith(prefix) ? range.deref() : undefined;
      if (live?.isLoaded) return live;
    }
    return undefined;
  }

  onHostEvent(event: HostEvent): void {
    if (this.isEmpty) return;
    if (event.event === 'reopened') {
      // Events may have been missed.
      this.#term += 1;
      for (const range of this.#liveRanges()) range.resetRevisions();
      void this.#load(this.#liveRanges());
    } else if (event.event === 'changed' && event.hasDeferred) {
      // The event lacks a part of its transactions. Reads wait for the missing values.
      void this.#load(this.#liveRanges());
    } else if (event.event === 'changed') {
      this.#changeAll((range) => range.onChanged(event));
    }
  }

  /** Resolves when the views of these keys show a revision. */
  whenShown(keys: readonly string[], revision: number): Promise<void> {
    const term = this.#term;
    const ranges = this.#liveRanges().filter(({ prefix }) => keys.some((key) => key.startsWith(prefix)));
    return new Promise((resolve) => {
      this.#waiters.add(() => {
        const isShown = this.#hasEnded || !ranges.some((range) => range.isBehind(term === this.#term ? revision : 0));
        if (isShown) resolve();
        return isShown;
      });
      this.#checkWaiters();
    });
  }

  /** Handles the end of the store: no more events will come. */
  end(): void {
    this.#hasEnded = true;
    this.#checkWaiters();
  }

  /** Shows writes of this tab before they are sent to the engine, until `done` settles. */
  writeOptimistically(writes: readonly OptimisticWrite[], done: Promise<unknown>): void {
    this.#showUntil(
      done.then(() => 0),
      () => writes,
    );
  }

  /**
   * Shows writes of this tab.
   * @param done resolves with a revision that includes the writes, or rejects if they have failed
   */
  write({ keys, values, contexts }: Writes, done: Promise<number>): void {
    if (this.isEmpty) return;
    const unpacked = 'bytes' in values ? unpack(values) : values;
    // Other siblings may remain after a deletion with a context. The engine reports which.
    const writes = keys.map((key, i) => [key, unpacked[i] ?? null] as const);
    const visible = writes.filter(([, value], i) => value !== null || contexts?.[i] === undefined);
    this.#showUntil(done, () => visible);
  }

  /** Shows that this tab has deleted every key. `done` as in `write`. */
  clear(done: Promise<number>): void {
    this.#showUntil(done, ({ snapshot }) => Array.from(snapshot.keys(), (key) => [key, null]));
  }

  /**
   * Returns the reader of this name of a range.
   * @param create makes the reader if there is none
   */
  reader<R extends Reader>(
    prefix: string,
    name: string,
    create: (range: LiveRange<unknown>, subscribed: SubscribedViews) => R,
  ): R {
    const shared = this.#ranges.get(prefix);
    const existing = shared?.readers.get(name)?.deref();
    if (existing) return existing as R;
    const reader = create(shared?.range.deref() ?? this.#open(prefix), this.#subscribed);
    this.#ranges.get(prefix)?.readers.set(name, new WeakRef(reader));
    return reader;
  }

  /** Shows writes, and withdraws them from all ranges at the same moment. */
  #showUntil(done: Promise<number>, writesOf: (range: LiveRange<unknown>) => Iterable<OptimisticWrite>): void {
    const settlers = new Map<LiveRange<unknown>, (revision: number) => void>();
    this.#changeAll((range) => {
      const settle = range.write(writesOf(range));
      if (settle) settlers.set(range, settle);
    });
    const settleAll = (revision: number) =>
      settlers.size > 0 && this.#changeAll((range) => settlers.get(range)?.(revision));
    // The caller handles the error.
    done.then(settleAll, () => settleAll(0));
  }

  #open(prefix: string): LiveRange<unknown> {
    const readers = new Map<string, WeakRef<Reader>>();
    const range = new LiveRange<unknown>(prefix, this.#source, (keys, visible) => {
      for (const [name, reader] of readers) {
        const live = reader.deref();
        if (live) this.#callReader(() => live.onChange(keys, visible));
        else readers.delete(name);
      }
    });
    const shared: SharedRange = { range: new WeakRef(range), readers, unwatch: this.#watched.add(prefix) };
    this.#ranges.set(prefix, shared);
    this.#finalizer.register(range, [prefix, shared]);
    void this.#load([range]);
    return range;
  }

  #liveRanges(): LiveRange<unknown>[] {
    return [...this.#ranges.values()].flatMap(({ range }) => range.deref() ?? []);
  }

  /** Loads ranges, and shows them at the same moment. */
  async #load(ranges: readonly LiveRange<unknown>[]): Promise<void> {
    const load = (range: LiveRange<unknown>) =>
      range.load().catch((error) => () => {
        range.onLoadFailed(error);
        if (!this.#hasEnded) this.#reportError(error);
      });
    const shows = new Map(await Promise.all(ranges.map(async (range) => [range, await load(range)] as const)));
    this.#changeAll((range) => shows.get(range)?.());
  }

  /** Changes all ranges before any reader is called, so that none sees part of a transaction. */
  #changeAll(change: (range: LiveRange<unknown>) => void): void {
    const calls: (() => void)[] = [];
    const outer = this.#deferredCalls;
    this.#deferredCalls = calls;
    try {
      for (const range of this.#liveRanges()) change(range);
    } finally {
      this.#deferredCalls = outer;
    }
    for (const call of calls) this.#callReader(call);
    this.#checkWaiters();
  }

  #callReader(call: () => void): void {
    try {
      if (this.#deferredCalls) this.#deferredCalls.push(call);
      else call();
    } catch (error) {
      this.#reportError(error);
    }
  }

  #checkWaiters(): void {
    for (const waiter of this.#waiters) if (waiter()) this.#waiters.delete(waiter);
  }
}
