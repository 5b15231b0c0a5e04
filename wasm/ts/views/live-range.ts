/**
 * A live copy of the entries under a prefix, which can be read synchronously. It is loaded in large
 * pages and kept up to date by the engine's `changed` events.
 *
 * Writes of this tab are visible when the call returns, before the engine has executed them. Such a
 * value is shown until the engine has reported a state that includes the write.
 */
import { areEqualBytes } from '../codec/equal.js';
import { fromBytes, toBytes } from '../codec/payload.js';
import type { ChangedEvent } from '../engine/host.js';
import type { Page, ScanRequest, ValueBytes } from '../gossipstore.js';
import { compareKeys } from './key-order.js';

/** An entry: its bytes and the value that they encode. */
interface Cell<T> {
  readonly bytes: ValueBytes;
  readonly value: T;
}

/** The effect of this tab's own writes to a key, until the engine reports it. */
interface OptimisticCell<T> {
  /** `undefined`: the key was deleted. */
  readonly cell: Cell<T> | undefined;
  /** The number of writes that the engine has not answered yet. */
  pending: number;
  /** The revision that includes the answered writes. */
  revision: number;
}

type PageEnd = Pick<Page, 'next' | 'revision'>;

/** A write of this tab: `null` is a deletion, a number an addition to a counter. */
export type OptimisticWrite = readonly [key: string, value: Uint8Array | number | null];

/**
 * Handles a change of a live range.
 * @param keys the keys of which any value has changed, also a sibling beside the winner
 * @param visible those of them that read differently
 */
export type RangeListener = (keys: ReadonlySet<string>, visible: ReadonlySet<string>) => void;

/** The engine, as a live range uses it. */
export interface RangeSource {
  /** @param isReload whether it may overtake calls that wait, because those may wait for it */
  scan(request: ScanRequest, isReload: boolean): Promise<Page>;
}

export class LiveRange<T> {
  readonly prefix: string;
  readonly #source: RangeSource;
  readonly #onChange: RangeListener;
  /** The entries as the engine has reported them. */
  #entries = new Map<string, Cell<T>>();
  /** The siblings beside the winner, of keys in conflict. */
  #siblings = new Map<string, readonly T[]>();
  readonly #optimistic = new Map<string, OptimisticCell<T>>();
  /** The keys of `#optimistic` whose writes were all answered. */
  readonly #settledKeys = new Set<string>();
  /** The revision of the last event. */
  #revision = 0;
  /** The pages of the last loading, until events are newer than all. A read may overtake events. */
  #pages: readonly PageEnd[] = [];
  /** The events that arrive while entries are loaded. */
  #bufferedEvents: ChangedEvent[] | undefined;
  /** The number of the last loading. An earlier one that is still running is given up. */
  #loadId = 0;
  #isLoaded = false;
  /** Resolves when the entries are loaded for the first time. Rejects if they cannot be. */
  readonly loaded: Promise<void>;
  #resolveLoaded = () => {};
  #rejectLoaded = (_: unknown) => {};
  #snapshot: ReadonlyMap<string, T> = new Map();
  /** The keys whose values have changed since the snapshot. */
  readonly #stale = new Set<string>();
  /** Whether keys were added or removed since the snapshot. */
  #hasKeySetChanged = false;

  /** @param onChange is called after each change */
  constructor(prefix: string, source: RangeSource, onChange: RangeListener) {
    this.prefix = prefix;
    this.#source = source;
    this.#onChange = onChange;
    this.loaded = new Promise((resolve, reject) => {
      this.#resolveLoaded = resolve;
      this.#rejectLoaded = reject;
    });
    // Nobody has to wait for it. The store reports the error as well.
    this.loaded.catch(() => {});
  }

  /** Whether the entries of this device were loaded once. */
  get isLoaded(): boolean {
    return this.#isLoaded;
  }

  /** Returns whether the entries are known to lack changes up to this revision. */
  isBehind(revision: number): boolean {
    return this.#isLoaded && (this.#bufferedEvents !== undefined || this.#revision < revision);
  }

  /** Returns the value of a key, or `undefined`. */
  get(key: string): T | undefined {
    return this.#visibleCell(key)?.value;
  }

  /** Returns the encoded value of a key, or `undefined`. */
  bytes(key: string): ValueBytes | undefined {
    return this.#visibleCell(key)?.bytes;
  }

  /**
   * Returns all values of a key that are known, the shown one first: those of this tab that the
   * engine has not reported yet, and the siblings of a key in conflict.
   */
  allValues(key: string): readonly T[] {
    const optimistic = this.#optimistic.get(key);
    if (optimistic && !optimistic.cell) return [];
    const cells = [optimistic?.cell, this.#entries.get(key)].filter((cell) => cell !== undefined);
    return [...cells.map(({ value }) => value), ...(this.#siblings.get(key) ?? [])];
  }

  /**
   * All entries in key order. The same object until an entry changes. Values are the same objects
   * until their bytes change.
   */
  get snapshot(): ReadonlyMap<string, T> {
    if (this.#stale.size === 0) return this.#snapshot;
    // Copying a map keeps its order, and is several times as fast as building one.
    const next = new Map(this.#hasKeySetChanged ? [] : this.#snapshot);
    for (const key of this.#hasKeySetChanged ? this.#sortedKeys() : this.#stale) next.set(key, this.get(key) as T);
    this.#stale.clear();
    this.#hasKeySetChanged = false;
    this.#snapshot = next;
    return next;
  }

  /**
   * Handles a new leader, which counts revisions anew. The next loading includes all writes that
   * were answered.
   */
  resetRevisions(): void {
    this.#revision = 0;
    this.#pages = [];
    for (const optimistic of this.#optimistic.values()) optimistic.revision = 0;
  }

  /**
   * Reads all entries, and returns a function that shows them. The old entries stay visible until
   * then, and events wait.
   */
  async load(): Promise<() => void> {
    const loadId = ++this.#loadId;
    const buffered: ChangedEvent[] = [];
    this.#bufferedEvents = buffered;
    const entries = new Map<string, Cell<T>>();
    const siblings = new Map<string, readonly T[]>();
    const pages: PageEnd[] = [];
    let from: { readonly gt?: string } = {};
    for (;;) {
      const page = await this.#source.scan({ prefix: this.prefix, values: true, bulk: true, ...from }, this.#isLoaded);
      if (loadId !== this.#loadId) break;
      for (const [i, key] of page.keys.entries()) {
        entries.set(key, this.#toCell(page.values[i] as ValueBytes, this.#entries.get(key)));
      }
      for (const [key, values] of page.siblings)
        siblings.set(
          key,
          values.map((bytes) => fromBytes<T>(bytes)),
        );
      pages.push({ next: page.next, revision: page.revision } as PageEnd);
      if (page.next === undefined) break;
      from = { gt: page.next };
    }
    return () => loadId === this.#loadId && this.#replace(entries, siblings, pages, buffered);
  }

  /** Handles the failure of a loading. Events are applied to the old entries from now on. */
  onLoadFailed(error: unknown): void {
    const buffered = this.#bufferedEvents ?? [];
    this.#bufferedEvents = undefined;
    this.#loadId += 1;
    this.#rejectLoaded(error);
    for (const event of buffered) this.onChanged(event);
  }

  #replace(
    entries: Map<string, Cell<T>>,
    siblings: Map<string, readonly T[]>,
    pages: readonly PageEnd[],
    buffered: readonly ChangedEvent[],
  ): void {
    this.#bufferedEvents = undefined;
    const changed = new Set(this.#entries.keys());
    for (const [key, cell] of entries) {
      if (this.#entries.get(key) === cell) changed.delete(key);
      else changed.add(key);
    }
    for (const key of [...this.#siblings.keys(), ...siblings.keys()]) changed.add(key);
    this.#entries = entries;
    this.#siblings = siblings;
    this.#revision = pages[0]?.revision ?? 0;
    this.#pages = pages;
    for (const event of buffered) this.#apply(event, changed);
    this.#isLoaded = true;
    this.#dropConfirmed(changed);
    this.#notify(changed);
    this.#resolveLoaded();
  }

  /** Handles a change that the engine reports. */
  onChanged(event: ChangedEvent): void {
    if (this.#bufferedEvents) {
      this.#bufferedEvents.push(event);
      return;
    }
    const changed = new Set<string>();
    this.#apply(event, changed);
    this.#dropConfirmed(changed);
    if (changed.size > 0) this.#notify(changed);
  }

  /**
   * Shows writes of this tab. If some are in this range, returns a function to call with a revision
   * that includes them, or with 0 if they have failed.
   */
  write(writes: Iterable<OptimisticWrite>): ((revision: number) => void) | undefined {
    const written = new Set<string>();
    for (const [key, value] of writes) {
      if (!key.startsWith(this.prefix)) continue;
      const before = this.#optimistic.get(key);
      const cell = this.#cellAfterWrite(key, value);
      const pending = (before?.pending ?? 0) + (written.has(key) ? 0 : 1);
      this.#optimistic.set(key, { cell, pending, revision: before?.revision ?? 0 });
      this.#settledKeys.delete(key);
      written.add(key);
    }
    if (written.size === 0) return undefined;
    this.#notify(written);
    return (revision) => {
      const changed = new Set<string>();
      for (const key of written) {
        const optimistic = this.#optimistic.get(key);
        if (!optimistic) continue;
        optimistic.pending -= 1;
        optimistic.revision = Math.max(optimistic.revision, revision);
        if (optimistic.pending === 0) this.#settledKeys.add(key);
      }
      this.#dropConfirmed(changed);
      if (changed.size > 0) this.#notify(changed);
    };
  }

  #visibleCell(key: string): Cell<T> | undefined {
    const optimistic = this.#optimistic.get(key);
    return optimistic ? optimistic.cell : this.#entries.get(key);
  }

  #cellAfterWrite(key: string, value: Uint8Array | number | null): Cell<T> | undefined {
    if (value === null) return undefined;
    const before = this.#visibleCell(key);
    if (typeof value !== 'number') return this.#toCell(value, before);
    const sum = Number(before?.value ?? 0) + value;
    // The key holds another value, so the write will fail.
    return Number.isSafeInteger(sum) ? this.#toCell(toBytes(sum), before) : before;
  }

  /** Returns the cell of these bytes: an earlier one if it has the same bytes. */
  #toCell(bytes: ValueBytes, ...earlier: readonly (Cell<T> | undefined)[]): Cell<T> {
    const same = earlier.find((cell) => cell && areEqualBytes(cell.bytes, bytes));
    return same ?? { bytes, value: fromBytes<T>(bytes) };
  }

  #apply({ keys, values, siblings, revision }: ChangedEvent, changed: Set<string>): void {
    if (this.#pages.every((page) => page.revision < revision)) this.#pages = [];
    const isNewer = (key: string) => revisionOf(this.#pages, key) < revision;
    this.#revision = Math.max(this.#revision, revision);
    for (const [i, key] of keys.entries()) {
      if (!key.startsWith(this.prefix) || !isNewer(key)) continue;
      const bytes = values[i];
      this.#siblings.delete(key);
      if (bytes === undefined) this.#entries.delete(key);
      else this.#entries.set(key, this.#toCell(bytes, this.#optimistic.get(key)?.cell, this.#entries.get(key)));
      changed.add(key);
    }
    for (const [key, others] of siblings) {
      if (key.startsWith(this.prefix) && isNewer(key))
        this.#siblings.set(
          key,
          others.map((bytes) => fromBytes<T>(bytes)),
        );
    }
  }

  /** Forgets the optimistic writes that the reported entries include. */
  #dropConfirmed(changed: Set<string>): void {
    // The entries are about to be replaced, and may lack these writes.
    if (this.#bufferedEvents) return;
    for (const key of this.#settledKeys) {
      const optimistic = this.#optimistic.get(key);
      if (optimistic && optimistic.revision > this.#revision) continue;
      this.#settledKeys.delete(key);
      this.#optimistic.delete(key);
      if (this.#entries.get(key) !== optimistic?.cell) changed.add(key);
    }
  }

  #notify(changed: ReadonlySet<string>): void {
    const visible = new Set<string>();
    for (const key of changed) {
      const cell = this.#visibleCell(key);
      const isKeyUnchanged = this.#snapshot.has(key) === (cell !== undefined);
      if (isKeyUnchanged && !this.#stale.has(key) && this.#snapshot.get(key) === cell?.value) continue;
      visible.add(key);
      this.#stale.add(key);
      if (!isKeyUnchanged) this.#hasKeySetChanged = true;
    }
    this.#onChange(changed, visible);
  }

  #sortedKeys(): string[] {
    const keys = new Set(this.#entries.keys());
    for (const [key, { cell }] of this.#optimistic) {
      if (cell) keys.add(key);
      else keys.delete(key);
    }
    return [...keys].sort(compareKeys);
  }
}

/** Returns the revision of the page that covers a key, or -1. */
function revisionOf(pages: readonly PageEnd[], key: string): number {
  const page = pages.find(({ next }) => next === undefined || compareKeys(key, next) <= 0);
  return page?.revision ?? -1;
}
