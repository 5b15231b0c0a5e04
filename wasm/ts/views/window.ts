/**
 * A window: all items of a selection up to a last position, sorted. It has some more than the view
 * shows, so that most removals need no query.
 */

import type { Route } from './routes.js';

/** An immutable state of a row or a key. */
export interface Cell {
  readonly id: string;
}

/** The state of a row or a key in a tab. It is kept while a window or a patch needs it. */
export interface Slot<C> {
  readonly id: string;
  /** The state that the engine has reported. `undefined` if there is none, or it is not known. */
  stored: C | undefined;
  /** The tab's own writes that `stored` may lack, in order. */
  patches: readonly ((cell: C | undefined) => C | undefined)[];
  /** `stored` after the patches. */
  shown: C | undefined;
  /** The windows that have it. */
  readonly holders: Window<C>[];
}

/** The cells of a selection up to a position. */
export interface CellPage<C> {
  readonly cells: readonly C[];
  /** The last position that the page covers. `undefined` if it reaches the end. */
  readonly last?: string | undefined;
  /** The position of the last cell that the offset has skipped. */
  readonly skipped?: string | undefined;
  /** The revisions of its last read, and of its first one if there were several. */
  readonly revision: number;
  readonly firstRevision?: number;
}

/** The number of all selected cells at a revision. */
export interface Counted {
  readonly count: number;
  /** For each encoded value of a field, the number of those that have it. */
  readonly groups?: readonly (readonly [value: Uint8Array, count: number])[] | undefined;
  readonly revision: number;
}

/** Which cells a view has, and in which order. */
export interface Selection<C> {
  /** The only id that it can have, if it is the view of one row or key. */
  readonly id?: string | undefined;
  /** The prefix of the keys whose changes it needs. */
  readonly prefix: string;
  /** The limit with which a window begins. */
  readonly limit: number;
  /** How many of the first items the view leaves out. The limit includes them. */
  readonly hidden?: number;
  /** Whether its first page skips an offset, which each change may move. */
  readonly skips?: boolean;
  /** Whether it has only cells that a read has returned. Each change then needs another read. */
  readonly isTestedByEngine?: boolean;
  readonly route?: Route<C> | undefined;
  /** Whether the window needs all cells, to sort or count them. Pages may then have any order. */
  readonly holdsAll?: boolean;
  /** The application's own test, which is part of the view's identity. */
  readonly filter?: unknown;
  /** Returns the position of a cell, or `undefined` if it is not selected. */
  positionOf(cell: C): string | undefined;
  /** Returns whether a window up to `end` has the cell with this id, whatever its content. */
  covers(id: string, end: string | undefined): boolean;
  /** Returns a negative number if position `a` is shown before `b`, and 0 if they are equal. */
  compare(a: string, b: string): number;
  /**
   * Returns the item that the view shows for a cell: the same object until that changes.
   * `undefined` leaves the cell out.
   */
  itemOf(cell: C): unknown;
  /** @param isFirst whether this is the view's first read, which must show all earlier calls */
  read(after: string | undefined, limit: number, isFirst: boolean): Promise<CellPage<C>>;
  /** Set if the view has a total. */
  readonly count?: ((isFirst: boolean) => Promise<Counted>) | undefined;
  /** Whether that counts other cells than those that the window has. */
  readonly countsOthers?: boolean;
}

/** An item at its position. */
export interface Placed {
  readonly position: string;
  readonly item: unknown;
  readonly slot: { readonly id: string; readonly shown: unknown };
}

interface Entry<C> extends Placed {
  readonly slot: Slot<C>;
}

/**
 * How many items a window has beyond its limit. It is refilled at half, and trimmed at twice that.
 */
export const SPARE_ITEMS = 16;

/** With more changes than this, merging them with the other entries is faster than moving each. */
const SINGLE_MOVES_MAX = 32;

export class Window<C> {
  readonly selection: Selection<C>;
  /** The most items that the view shows. */
  limit: number;
  /** The error of the last load, until another one begins. */
  failure: unknown;
  #entries: Entry<C>[] = [];
  #visible: readonly Entry<C>[] = [];
  /** Whether entries have moved since `#visible` was made. */
  #hasMoved = false;
  readonly #byId = new Map<string, Entry<C>>();
  /** The last position before the window, if it skips cells. */
  start: string | undefined;
  /** The ids that its loads have returned, if the selection `isTestedByEngine`. */
  passed = new Set<string>();
  /** Whether its offset has skipped all cells, so that it may skip new ones, too. */
  isBeyondAll = false;
  /** The revisions of the last change that may concern it, and of the load that found its start. */
  changedAt = 0;
  startedAt = 0;
  /** The last position that the window covers. `undefined` if it covers all. */
  end: string | undefined;
  isLoaded = false;
  /**
   * Whether its view has a subscriber. Only then may the window influence a write, because the
   * garbage collector decides how long any other view lasts.
   */
  isSubscribed = false;
  counted: Counted | undefined;
  /** Called when something that the view shows may have changed. */
  onChange = () => {};
  /** Resolves when the window is loaded. Rejects if it cannot be. */
  loaded: Promise<void>;
  resolveLoaded = () => {};
  rejectLoaded = (_: unknown) => {};

  constructor(selection: Selection<C>) {
    this.selection = selection;
    this.limit = selection.limit;
    this.loaded = this.#promiseLoaded();
  }

  /** Returns whether an item is in the result, and not one of the spare items. */
  shows(id: string): boolean {
    const entry = this.#byId.get(id);
    const isBefore = (at: number) => {
      const other = this.#entries[at];
      return !other || this.selection.compare((entry as Entry<C>).position, other.position) < 0;
    };
    const { hidden } = this.selection;
    return entry !== undefined && isBefore(this.limit) && !(hidden && isBefore(hidden));
  }

  /** Returns whether the window would have this id if it existed. */
  covers(id: string): boolean {
    return this.isLoaded && this.selection.covers(id, this.end);
  }

  get size(): number {
    return this.#entries.length;
  }

  get slots(): Slot<C>[] {
    return this.#entries.map(({ slot }) => slot);
  }

  /** The entries that the view shows. The same array until one of the items changes. */
  get visible(): readonly Entry<C>[] {
    if (!this.#hasMoved) return this.#visible;
    this.#hasMoved = false;
    const entries = this.#entries.slice(this.selection.hidden, this.limit);
    const isSame =
      entries.length === this.#visible.length && entries.every(({ item }, i) => item === this.#visible[i]?.item);
    if (!isSame) this.#visible = entries;
    return this.#visible;
  }

  get hasMore(): boolean {
    return this.size > this.limit || this.end !== undefined;
  }

  /** The number of all selected items, as far as it is known. */
  get total(): number {
    return this.needsCount ? Math.max(this.size, this.counted?.count ?? 0) : this.size;
  }

  /** Whether the view has a total that does not follow from the window's own items. */
  get needsCount(): boolean {
    const { count, countsOthers, skips } = this.selection;
    return count !== undefined && Boolean(this.end !== undefined || countsOthers || skips);
  }

  /** Whether there are more items, and the window has fewer than its limit plus `spare`. */
  isShort(spare: number): boolean {
    return this.end !== undefined && this.size < this.limit + spare;
  }

  /**
   * Moves slots to the positions of their shown cells, into the window or out of it. Returns
   * whether any has moved.
   * @param released takes the slots that the window no longer holds
   */
  place(slots: ReadonlySet<Slot<C>>, released: Set<Slot<C>>): boolean {
    const { compare } = this.selection;
    const moves: (readonly [before: Entry<C> | undefined, after: Entry<C> | undefined])[] = [];
    for (const slot of slots) {
      const before = this.#byId.get(slot.id);
      // Until it is loaded, the window shows only the tab's own writes.
      const after = this.isLoaded || before || slot.patches.length > 0 ? this.#entryOf(slot) : undefined;
      if (before?.item === after?.item && before?.position === after?.position) continue;
      moves.push([before, after]);
      if (after) this.#hold(after, before);
      else if (before) this.#release(before, released);
    }
    if (moves.length === 0) return false;
    this.#hasMoved = true;
    if (moves.length > SINGLE_MOVES_MAX) {
      const left = new Set(moves.map(([before]) => before).filter(Boolean));
      if (left.size > 0) this.#entries = this.#entries.filter((entry) => !left.has(entry));
      this.#merge(moves.flatMap(([, after]) => after ?? []).sort((a, b) => compare(a.position, b.position)));
    } else {
      for (const [before] of moves) if (before) this.#entries.splice(this.#indexOf(before.position), 1);
      for (const [, after] of moves) if (after) this.#entries.splice(this.#indexOf(after.position), 0, after);
    }
    return true;
  }

  /** Raises the limit. The spare items are shown at once. */
  grow(count: number): void {
    this.limit += count;
    this.#hasMoved = true;
  }

  /** Releases the last items, if the window has far more than it needs. */
  trim(released: Set<Slot<C>>): void {
    const { limit } = this;
    if (!this.isLoaded || this.selection.holdsAll || this.size <= limit + 2 * SPARE_ITEMS) return;
    for (const entry of this.#entries.splice(limit + SPARE_ITEMS)) this.#release(entry, released);
    this.end = this.#entries.at(-1)?.position;
  }

  /** Releases all slots. */
  close(released: Set<Slot<C>>): void {
    for (const entry of this.#entries.splice(0)) this.#release(entry, released);
  }

  /** Returns to the state before the first load. */
  unload(released: Set<Slot<C>>): void {
    this.close(released);
    this.#hasMoved = true;
    this.isLoaded = false;
    this.start = undefined;
    this.end = undefined;
    this.counted = undefined;
    this.loaded = this.#promiseLoaded();
  }

  #promiseLoaded(): Promise<void> {
    const loaded = new Promise<void>((resolve, reject) => {
      this.resolveLoaded = () => {
        resolve();
        // An earlier load may have rejected the promise.
        this.loaded = Promise.resolve();
      };
      this.rejectLoaded = reject;
    });
    // Nobody has to wait for it. The store reports the error as well.
    loaded.catch(() => {});
    return loaded;
  }

  #entryOf(slot: Slot<C>): Entry<C> | undefined {
    const { selection, start, end } = this;
    if (selection.skips && (!this.isLoaded || this.isBeyondAll)) return undefined;
    if (selection.isTestedByEngine && !this.passed.has(slot.id)) return undefined;
    const position = slot.shown && selection.positionOf(slot.shown);
    if (position === undefined || (end !== undefined && selection.compare(position, end) > 0)) return undefined;
    if (start !== undefined && selection.compare(position, start) <= 0) return undefined;
    const item = selection.itemOf(slot.shown as C);
    return item === undefined ? undefined : { position, item, slot };
  }

  /** Adds sorted entries. Those of a further page all come after the others, and move none. */
  #merge(added: readonly Entry<C>[]): void {
    const later = added[0] ? this.#entries.splice(this.#indexOf(added[0].position)) : [];
    let at = 0;
    for (const entry of added) {
      for (; at < later.length && this.selection.compare((later[at] as Entry<C>).position, entry.position) < 0; at += 1)
        this.#entries.push(later[at] as Entry<C>);
      this.#entries.push(entry);
    }
    for (; at < later.length; at += 1) this.#entries.push(later[at] as Entry<C>);
  }

  #hold(entry: Entry<C>, before: Entry<C> | undefined): void {
    this.#byId.set(entry.slot.id, entry);
    if (!before) entry.slot.holders.push(this);
  }

  #release({ slot }: Entry<C>, released: Set<Slot<C>>): void {
    this.#byId.delete(slot.id);
    slot.holders.splice(slot.holders.indexOf(this), 1);
    released.add(slot);
  }

  /** Returns the index of the first entry that is not before a position. */
  #indexOf(position: string): number {
    let low = 0;
    for (let high = this.size; low < high;) {
      const middle = (low + high) >>> 1;
      if (this.selection.compare((this.#entries[middle] as Entry<C>).position, position) < 0) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}
