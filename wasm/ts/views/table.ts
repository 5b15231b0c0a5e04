/**
 * The rows of one collection, or the plain keys, as far as the views of a tab hold them. Each has
 * one slot, which all windows share: the stored state, and over it the tab's own writes.
 */

import { isStorageFailure, isStorePartial } from '../basics/errors.js';
import { setRealTimeout } from '../basics/platform/timers.js';
import type { ChangedEvent } from '../hosts/requests/host.js';
import { Load, type LoadKind } from './load.js';
import { Routes } from './routes.js';
import { type Cell, type Slot, SPARE_ITEMS, type Window } from './window.js';

/** How long a view waits before it asks a failing storage again. */
const RETRY_DELAY_MS = 2_000;

/** The effect of an own write. It sets resulting values, so it may be applied to its own result. */
export type Patch<C> = (cell: C | undefined) => C | undefined;

/** The parts that differ between rows and keys. */
export interface CellType<C> {
  /** Returns the cells that an event changes, or `undefined` if it has left some out. */
  changesIn(event: ChangedEvent): ReadonlyMap<string, C | undefined> | undefined;
  /** Returns the only fields that an event has changed in existing cells, if it says so. */
  fieldsIn?(event: ChangedEvent): readonly string[] | undefined;
  /** Returns the cell to show for `after`, with the objects of `before` where they are equal. */
  reuse(before: C, after: C): C;
  /** Whether the cells describe the store itself, so that `clear` leaves them alone. */
  readonly isMetadata?: boolean;
}

/** The owner of all tables. */
export interface TableHost {
  /** Brings all views up to date. */
  update(): void;
  reportError(error: unknown): void;
}

const NO_PATCHES: readonly never[] = [];

export class Table<C extends Cell> {
  readonly #type: CellType<C>;
  readonly #host: TableHost;
  readonly #slots = new Map<string, Slot<C>>();
  readonly #patched = new Set<Slot<C>>();
  /** The windows of ranges, and those of single ids by their id. */
  readonly #ranges = new Routes<C, Window<C>>();
  readonly #singles = new Map<string, Set<Window<C>>>();
  readonly #loads = new Map<Window<C>, Load<C>>();
  #lastLoad: Load<C> | undefined;
  /** The windows whose loads have all their pages. */
  readonly #read = new Set<Window<C>>();
  readonly #counting = new Set<Window<C>>();
  /** The windows that a change may have made outdated; see `mayShift`. */
  readonly #shifted = new Set<Window<C>>();
  /** The windows whose totals or offsets the incoming changes may concern. */
  readonly #concerned = new Set<Window<C>>();
  /** The windows that cannot be loaded until more values of the first sync have arrived. */
  readonly #suspended = new Set<Window<C>>();
  /** The reported changes that views do not show yet. */
  readonly #incoming = new Map<string, C | undefined>();
  /** Whether changes were missed, so that every stored cell may be outdated. */
  #isStale = false;
  /** The revision of the last change. */
  #changedAt = 0;
  /** How often changes were reported, or may have been missed. */
  changeCount = 0;
  /** The slots whose shown cells the windows do not have yet. */
  #moved = new Set<Slot<C>>();
  /** The slots whose stored cells or patches have changed since `shown` was computed. */
  readonly #outdated = new Set<Slot<C>>();
  /** The windows that a load has extended, each with the slots that may belong into it now. */
  readonly #installed = new Map<Window<C>, ReadonlySet<Slot<C>>>();
  readonly #dirtyWindows = new Set<Window<C>>();

  constructor(type: CellType<C>, host: TableHost) {
    this.#type = type;
    this.#host = host;
  }

  get hasWindows(): boolean {
    return !this.#ranges.isEmpty || this.#singles.size > 0;
  }

  /** Whether a window waits for its first load. One that is suspended does not count. */
  get isLoading(): boolean {
    return [...this.#loads.values()].some(({ kind }) => kind === 'first');
  }

  get isUnused(): boolean {
    return !this.hasWindows && this.#patched.size === 0;
  }

  /**
   * Returns a cell as views show it, `undefined` if there is none, or `'unknown'` if no view can
   * tell. A write whose result depends on an unknown cell must not be shown before its reply.
   */
  shown(id: string): C | undefined | 'unknown' {
    const slot = this.#slots.get(id);
    return slot?.shown || slot?.stored || this.someWindow(id, (window) => window.covers(id)) ? slot?.shown : 'unknown';
  }

  /** Returns a cell as views show it, but only if a subscriber has it in its result. */
  seen(id: string): C | undefined {
    const slot = this.#slots.get(id);
    return slot?.holders.some((window) => window.isSubscribed && window.shows(id)) ? slot.shown : undefined;
  }

  /** Returns the ids of the shown cells that `clear` deletes. */
  clearedIds(): string[] {
    return this.#type.isMetadata ? [] : [...this.#slots.keys()];
  }

  /** Returns whether one of the windows that can have this id with any content passes a test. */
  someWindow(id: string, test: (window: Window<C>) => boolean): boolean {
    for (const window of this.#singles.get(id) ?? NO_PATCHES) if (test(window)) return true;
    for (const window of this.#ranges.unrouted) if (test(window)) return true;
    return false;
  }

  open(window: Window<C>): void {
    const { id, prefix } = window.selection;
    // A pending write keeps its slot after the windows have closed, but events come only for the
    // prefixes of windows. All rows of a table have one prefix, and a key is its own id.
    const windows = this.#patched.size > 0 ? this.#windows() : [];
    for (const slot of this.#patched) {
      const isWatched = ({ selection }: Window<C>) =>
        selection.prefix === prefix || slot.id.startsWith(selection.prefix);
      if (windows.some(isWatched)) continue;
      slot.stored = undefined;
      this.#refresh(slot);
    }
    if (id === undefined) this.#ranges.add(window);
    else this.#singles.set(id, (this.#singles.get(id) ?? new Set()).add(window));
    // Another view may hold the only cell already.
    window.isLoaded = id !== undefined && !this.#isStale && this.#slots.get(id)?.stored !== undefined;
    const own = id === undefined ? this.#patched : new Set([this.#slots.get(id) ?? []].flat());
    window.place(own, this.#moved);
    if (window.isLoaded) window.resolveLoaded();
    else this.#load(window, 'first');
  }

  close(window: Window<C>): void {
    const { id } = window.selection;
    if (id === undefined) this.#ranges.delete(window);
    else if (this.#singles.get(id)?.delete(window) && this.#singles.get(id)?.size === 0) this.#singles.delete(id);
    this.#cancelLoad(window);
    for (const windows of [this.#counting, this.#shifted, this.#concerned, this.#dirtyWindows]) windows.delete(window);
    for (const slot of this.#installed.get(window) ?? NO_PATCHES) this.#moved.add(slot);
    this.#installed.delete(window);
    window.close(this.#moved);
  }

  /** Raises the limit of a window. The next `place` loads the cells that it lacks. */
  grow(window: Window<C>, count: number): void {
    window.grow(count);
    this.#dirtyWindows.add(window);
  }

  /** Forgets all that events have told. A table that is unused gets no events, so it would age. */
  reset(): void {
    this.#slots.clear();
    this.#incoming.clear();
    this.#isStale = false;
    this.#changedAt = 0;
  }

  /**
   * Shows an own write, until the returned function is called. If the write `isStored`, so are the
   * earlier ones of its cell. Their replies may be handled later, and their patches would hide it.
   */
  patch(id: string, patch: Patch<C>): (isStored: boolean) => void {
    const slot = this.#slotOf(id);
    slot.patches = [...slot.patches, patch];
    this.#patched.add(slot);
    this.#setShown(slot, patch(slot.shown));
    return (isStored) => {
      const at = slot.patches.indexOf(patch);
      if (at < 0) return;
      slot.patches = slot.patches.filter((_, i) => (isStored ? i > at : i !== at));
      if (slot.patches.length === 0) this.#patched.delete(slot);
      this.#outdated.add(slot);
    };
  }

  /** Takes the changes of an event. Views show them in `advance`. */
  onChanged(event: ChangedEvent): void {
    const changes = this.#type.changesIn(event);
    if (changes?.size === 0) return;
    this.#changedAt = event.revision;
    this.changeCount += 1;
    this.#noteConcerned(changes, changes && this.#type.fieldsIn?.(event));
    for (const load of this.#loads.values()) load.onChanged(changes, event.revision);
    if (changes) for (const [id, cell] of changes) this.#incoming.set(id, cell);
    else this.#reload((load) => load.kind !== 'refill' && load.kind !== 'shift' && !(load.result && load.isOutdated));
    this.resume();
  }

  /** Loads the suspended windows again. */
  resume(): void {
    for (const window of this.#suspended) this.#load(window, 'first');
  }

  /** Handles a new leader, which counts revisions anew. Changes may have been missed. */
  onReopened(): void {
    this.#changedAt = 0;
    this.changeCount += 1;
    for (const window of this.#windows()) {
      window.counted &&= { ...window.counted, revision: -1 };
      window.changedAt = 0;
    }
    this.#reload(() => false);
  }

  /** Rejects the windows that wait for their first load, because the store has ended. */
  end(error: unknown): void {
    for (const window of [...this.#loads.keys(), ...this.#suspended]) {
      this.#cancelLoad(window);
      window.rejectLoaded(error);
    }
  }

  /** Returns whether windows that have missed changes cannot be shown at this revision yet. */
  isReloading(revision: number): boolean {
    if (!this.#isStale) return false;
    const isAwaited = (load: Load<C>) => load.kind === 'reload' && !isReady(load, revision);
    // Loads end in their order, and each of them asks.
    if (this.#lastLoad?.isCancelled === false && isAwaited(this.#lastLoad)) return true;
    return [...this.#loads.values()].some(isAwaited);
  }

  /**
   * Returns whether the windows are full and know `hasMore`, and their totals include the changes
   * up to a revision.
   */
  isSettled(revision: number): boolean {
    for (const [window, { kind }] of this.#loads) if (kind === 'refill' && window.isShort(1)) return false;
    for (const { counted, changedAt } of this.#counting)
      if ((counted?.revision ?? -1) < Math.min(revision, changedAt)) return false;
    for (const window of this.#shifted)
      if (this.#loads.has(window) && window.startedAt < Math.min(revision, window.changedAt)) return false;
    return true;
  }

  /** Takes the reported changes and the finished loads into the stored cells. */
  advance(revision: number): void {
    if (this.#isStale) for (const id of this.#slots.keys()) this.#store(id, undefined);
    for (const [id, cell] of this.#incoming) this.#store(id, cell);
    this.#incoming.clear();
    let patched: Map<Window<C>, Set<Slot<C>>> | undefined;
    for (const window of this.#isStale ? this.#loads.keys() : this.#read) {
      const load = this.#loads.get(window) as Load<C>;
      if (!isReady(load, revision)) continue;
      const { id, route } = window.selection;
      if (route) patched ??= this.#routed(this.#patched);
      const single = id === undefined ? undefined : [this.#slots.get(id) ?? []].flat();
      const own = single?.filter((slot) => this.#patched.has(slot)) ?? (route ? patched?.get(window) : this.#patched);
      this.#install(window, load, own ?? NO_PATCHES);
    }
    this.#isStale = false;
    for (const window of this.#concerned) this.#dirtyWindows.add(window);
    this.#concerned.clear();
  }

  /** Moves all changed cells in the windows. Returns the windows whose views may have changed. */
  place(): Window<C>[] {
    for (const slot of this.#outdated) this.#refresh(slot);
    const moved = this.#moved;
    const released = new Set<Slot<C>>();
    this.#moved = new Set();
    for (const [window, slots] of this.#installed) {
      window.place(slots, released);
      for (const slot of slots) if (slot.holders.length === 0) released.add(slot);
    }
    this.#installed.clear();
    if (moved.size > 0) for (const window of this.#ranges.unrouted) this.#placeIn(window, moved, released);
    for (const [window, slots] of this.#routed(moved)) this.#placeIn(window, slots, released);
    for (const slot of this.#singles.size > 0 ? moved : NO_PATCHES) {
      for (const window of this.#singles.get(slot.id) ?? NO_PATCHES) this.#placeIn(window, new Set([slot]), released);
    }
    for (const window of this.#dirtyWindows) window.trim(released);
    for (const slot of [...moved, ...released]) {
      if (slot.holders.length === 0 && slot.patches.length === 0) this.#slots.delete(slot.id);
    }
    const dirty = [...this.#dirtyWindows];
    this.#dirtyWindows.clear();
    for (const window of dirty) this.#complete(window);
    return dirty;
  }

  /** Returns the windows with a route that some slots have left or may enter, each with those. */
  #routed(slots: ReadonlySet<Slot<C>>): Map<Window<C>, Set<Slot<C>>> {
    const routed = new Map<Window<C>, Set<Slot<C>>>();
    for (const slot of slots) {
      const add = (window: Window<C>) => routed.set(window, (routed.get(window) ?? new Set()).add(slot));
      for (const window of slot.holders) if (window.selection.route) add(window);
      if (slot.shown) this.#ranges.forCell(slot.shown, add);
    }
    return routed;
  }

  /** Notes the windows whose totals or offsets may have changed. */
  #noteConcerned(changes: ReadonlyMap<string, C | undefined> | undefined, fields: readonly string[] | undefined): void {
    const note = (window: Window<C>) => {
      window.changedAt = this.#changedAt;
      if (window.selection.count || mayShift(window)) this.#concerned.add(window);
    };
    this.#ranges.unrouted.forEach(note);
    this.#ranges.forChanged(fields, note);
    for (const cell of changes?.values() ?? NO_PATCHES) if (cell) this.#ranges.forCell(cell, note);
  }

  #placeIn(window: Window<C>, slots: ReadonlySet<Slot<C>>, released: Set<Slot<C>>): void {
    if (window.place(slots, released)) this.#dirtyWindows.add(window);
  }

  /** Starts the queries that a changed window needs: for its offset, more cells and its total. */
  #complete(window: Window<C>): void {
    if (!window.isLoaded || this.#isStale) return;
    const { count } = window.selection;
    const isShifted = mayShift(window) && window.startedAt < window.changedAt;
    this.#shifted[isShifted ? 'add' : 'delete'](window);
    if ((isShifted || window.isShort(SPARE_ITEMS / 2)) && !this.#loads.has(window))
      this.#load(window, isShifted ? 'shift' : 'refill');
    const isCurrent = !window.needsCount || (window.counted?.revision ?? -1) >= window.changedAt;
    if (!count || isCurrent || this.#counting.has(window)) return;
    this.#counting.add(window);
    const onCounted = (counted: Window<C>['counted']) => {
      // The window may have been closed meanwhile.
      if (!this.#counting.delete(window)) return;
      window.counted = counted;
      this.#dirtyWindows.add(window);
      this.#host.update();
    };
    count(false).then(onCounted, (error) => {
      this.#host.reportError(error);
      onCounted({ ...window.counted, count: window.total, revision: this.#changedAt });
    });
  }

  /** @param patched the slots with own writes that may belong into the window */
  #install(window: Window<C>, load: Load<C>, patched: Iterable<Slot<C>>): void {
    this.#loads.delete(window);
    this.#read.delete(window);
    if (load === this.#lastLoad) this.#lastLoad = undefined;
    this.#dirtyWindows.add(window);
    // The window was trimmed meanwhile, so the page does not follow its end.
    if (load.kind === 'refill' && load.after !== window.end) return;
    const slots = new Set([...patched, ...(load.kind === 'refill' ? NO_PATCHES : window.slots)]);
    if (window.selection.isTestedByEngine) {
      if (load.kind !== 'refill') window.passed.clear();
      for (const id of load.readIds()) window.passed.add(id);
    }
    for (const [id, cell] of load.cells()) {
      const slot = cell ? this.#slotOf(id) : this.#slots.get(id);
      if (!slot) continue;
      slots.add(slot);
      // Other windows have got the present state of their cells by events.
      if (slot.holders.length > 0 && slot.stored) continue;
      slot.stored = cell;
      if (slot.holders.length > 0 || slot.patches.length > 0) this.#outdated.add(slot);
      else slot.shown = cell;
    }
    if (load.kind !== 'refill') {
      window.start = load.skipped;
      window.isBeyondAll = load.result?.isEmpty === true;
      window.startedAt = load.firstRevision;
    }
    window.end = load.result?.last;
    window.isLoaded = true;
    window.counted = load.counted ?? window.counted;
    window.resolveLoaded();
    this.#installed.set(window, slots);
  }

  /** @param isKept returns whether a load in progress still gives a right result */
  #reload(isKept: (load: Load<C>) => boolean): void {
    this.#isStale = true;
    this.#incoming.clear();
    for (const window of this.#windows()) {
      const load = this.#loads.get(window);
      if (!load || !isKept(load)) this.#load(window, window.isLoaded ? 'reload' : 'first');
    }
  }

  #load(window: Window<C>, kind: LoadKind): void {
    this.#cancelLoad(window);
    const load = new Load<C>(kind, kind === 'refill' ? window.end : undefined);
    this.#loads.set(window, load);
    this.#lastLoad = load;
    const { selection } = window;
    window.failure = undefined;
    const count = window.limit + SPARE_ITEMS - (kind === 'refill' ? window.size : 0);
    const onDone = () => {
      if (load.isCancelled) return;
      if (load.isOutdated) return this.#load(window, kind);
      if (this.#loads.get(window) === load) this.#read.add(window);
      this.#host.update();
    };
    const changedAt = this.#changedAt;
    load.run(selection, selection.holdsAll ? Number.POSITIVE_INFINITY : count, window.limit).then(onDone, (error) => {
      if (load.isCancelled) return;
      this.#cancelLoad(window);
      if (!isStorePartial(error)) {
        // Its cells may be outdated, and `advance` drops those. It must not pass for empty then.
        if (kind !== 'refill') this.#suspend(window);
        if (isStorageFailure(error)) setRealTimeout(() => this.resume(), RETRY_DELAY_MS);
        window.failure = error;
        window.rejectLoaded(error);
        this.#host.reportError(error);
      } else if (changedAt === this.#changedAt) this.#suspend(window);
      else this.#load(window, kind);
      this.#host.update();
    });
  }

  /** Unloads a window, so that it shows no part of a transaction and holds up no other view. */
  #suspend(window: Window<C>): void {
    this.#suspended.add(window);
    if (!window.isLoaded) return;
    window.unload(this.#moved);
    for (const slot of this.#patched) this.#moved.add(slot);
    this.#dirtyWindows.add(window);
  }

  #cancelLoad(window: Window<C>): void {
    const load = this.#loads.get(window);
    if (load) load.isCancelled = true;
    this.#suspended.delete(window);
    this.#loads.delete(window);
    this.#read.delete(window);
  }

  #windows(): Window<C>[] {
    return [...this.#ranges.all, ...[...this.#singles.values()].flatMap((windows) => [...windows])];
  }

  #store(id: string, cell: C | undefined): void {
    const slot = cell ? this.#slotOf(id) : this.#slots.get(id);
    if (!slot) return;
    slot.stored = cell;
    this.#outdated.add(slot);
  }

  #refresh(slot: Slot<C>): void {
    this.#outdated.delete(slot);
    this.#setShown(
      slot,
      slot.patches.reduce((cell, patch) => patch(cell), slot.stored),
    );
  }

  #setShown(slot: Slot<C>, cell: C | undefined): void {
    slot.shown = cell && slot.shown ? this.#type.reuse(slot.shown, cell) : cell;
    this.#moved.add(slot);
  }

  #slotOf(id: string): Slot<C> {
    const slot = this.#slots.get(id) ?? { id, stored: undefined, patches: NO_PATCHES, shown: undefined, holders: [] };
    this.#slots.set(id, slot);
    return slot;
  }
}

/** Returns whether the tab cannot tell from a change which cells a window has after it. */
function mayShift<C>({ selection }: Window<C>): boolean {
  return Boolean(selection.skips || selection.isTestedByEngine);
}

/**
 * Returns whether a load can be shown at a revision: whether all events up to its pages are here.
 */
function isReady<C extends Cell>(load: Load<C>, revision: number): boolean {
  return load.result !== undefined && load.result.revision <= revision && !load.isOutdated;
}
