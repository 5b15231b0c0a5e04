/**
 * The live views of one opening. All of them show the store at one revision, with this tab's own
 * writes over it, and all are updated before any subscriber is called.
 */

import { type GossipStoreError, isStorePartial } from '../basics/errors.js';
import type { HostEvent } from '../hosts/requests/host.js';
import type { WatchedPrefixes } from '../keys/watched-prefixes.js';
import type { Arrival } from './arrival.js';
import type { Patch, Table, TableHost } from './table.js';
import { LiveView, type Projection } from './view.js';
import { type Cell, type Selection, Window } from './window.js';

/**
 * Shows an own write in the views of a table, until the engine has reported it. If its effect is
 * `'unknown'`, they show no part of its transaction before that.
 */
export type Show = <C extends Cell>(table: Table<C>, id: string, patch: Patch<C> | 'unknown') => void;

type AnyTable = Table<Cell>;

/** Something that waits until the views show a revision. */
interface Waiter {
  revision: number;
  readonly includesLoading?: boolean;
  readonly proceed: () => void;
}

export class Views implements TableHost {
  readonly arrival: Arrival;
  readonly #watched: WatchedPrefixes;
  readonly #reportError: (error: unknown) => void;
  /** The tables that have windows or patches. */
  readonly #tables = new Set<AnyTable>();
  /**
   * The views by their queries. They are held weakly, so one that is no longer used costs nothing.
   */
  readonly #views = new Map<string, WeakRef<object>>();
  /** The views that have subscribers, so that they are not garbage-collected. */
  readonly #subscribed = new Set<object>();
  readonly #finalizer = new FinalizationRegistry<() => void>((close) => close());
  /** The revision of the last event, and the highest that a reply to this tab has named. */
  #reported: number;
  #expected = 0;
  /** The patches of answered writes, and the calls that wait for the views. */
  #answered: Waiter[] = [];
  #settling: Waiter[] = [];
  #isUpdateScheduled = false;
  #endedBy: GossipStoreError | undefined;

  /** @param revision the revision of the last event before this opening */
  constructor(revision: number, watched: WatchedPrefixes, arrival: Arrival, reportError: (error: unknown) => void) {
    this.arrival = arrival;
    this.#reported = revision;
    this.#watched = watched;
    this.#reportError = reportError;
  }

  get isEmpty(): boolean {
    return this.#tables.size === 0;
  }

  /** Returns the view with this key. If there is none, it is made from a selection of a table. */
  view<C extends Cell, T, D>(
    key: string,
    table: Table<C>,
    selection: Selection<C>,
    projection: Projection<T, D>,
  ): LiveView<T, D> {
    const existing = this.#views.get(key)?.deref() as LiveView<T, D> | undefined;
    if (existing?.isShared) return existing;
    const window = new Window(selection);
    const view = new LiveView(window, projection, this.#subscribed, this.arrival, this.#grower(table, window));
    // Watched first, so that the events after the first page have the changes.
    const unwatch = this.#watched.add(selection.prefix);
    this.#tables.add(table as unknown as AnyTable);
    table.open(window);
    this.#views.set(key, new WeakRef(view));
    this.#finalizer.register(view, this.#closer(key, table, window, unwatch));
    return view;
  }

  /**
   * Shows own writes until the views have the revision of their reply, or until they fail.
   * Subscribers are called when `send` has returned, so their own writes come later.
   */
  show<R extends { readonly revision: number }>(send: (show: Show) => Promise<R>): Promise<R> {
    const removers: ((isStored: boolean) => void)[] = [];
    let isPartial = false;
    const reply = send((table, id, patch) => {
      if (patch === 'unknown') isPartial ||= table.hasWindows;
      else if (table.hasWindows) removers.push(table.patch(id, patch));
    });
    if (removers.length === 0) return reply;
    if (isPartial) for (const remove of removers.splice(0)) remove(false);
    const onAnswered = (revision: number, isStored: boolean) => {
      const proceed = () => {
        for (const remove of removers) remove(isStored);
      };
      this.#answered.push({ revision, proceed });
      this.#scheduleUpdate();
    };
    // The caller handles the error.
    reply.then(
      ({ revision }) => onAnswered(revision, true),
      () => onAnswered(0, false),
    );
    this.#notify();
    return reply;
  }

  /** Shows that every key and row is deleted. */
  clear(show: Show): void {
    for (const table of this.#tables) for (const id of table.clearedIds()) show(table, id, () => undefined);
  }

  /**
   * Notes the revision of a reply, for `settled`. Call it in the task of the reply: later there may
   * be another leader, whose revisions never reach it.
   */
  expect(revision: number): void {
    this.#expected = Math.max(this.#expected, revision);
  }

  /**
   * Waits until the views show all replies so far. `undefined` if there are no views.
   * @param includesLoading whether it also waits for the views that are not loaded yet
   */
  settled({ includesLoading = false } = {}): Promise<void> | undefined {
    if (this.isEmpty || this.#endedBy) return undefined;
    this.#scheduleUpdate();
    return new Promise((proceed) => this.#settling.push({ revision: this.#expected, includesLoading, proceed }));
  }

  onHostEvent(event: HostEvent): void {
    // The missing values may have been given up.
    if (event.event === 'status' && !event.status.partial) for (const table of this.#tables) table.resume();
    if (event.event === 'reopened') {
      // The new leader has all writes that were answered, and the windows are loaded again.
      this.#reported = event.revision;
      this.#expected = 0;
      for (const waiter of [...this.#answered, ...this.#settling]) waiter.revision = 0;
      for (const table of this.#tables) table.onReopened();
    } else if (event.event === 'changed') {
      this.#reported = Math.max(this.#reported, event.revision);
      for (const table of this.#tables) table.onChanged(event);
    } else return;
    this.update();
  }

  /** Handles the end of the store: no more events will come. */
  end(reason: GossipStoreError): void {
    this.#endedBy = reason;
    for (const table of this.#tables) table.end(reason);
    for (const { proceed } of this.#settling.splice(0)) proceed();
  }

  reportError(error: unknown): void {
    // A total or an index is computed again when the rows arrive.
    if (isStorePartial(error)) return;
    // Not at once, because a listener may write while the views are being updated.
    if (!this.#endedBy) queueMicrotask(() => this.#reportError(error));
  }

  update(): void {
    const revision = this.#reported;
    const tables = [...this.#tables];
    // A transaction may span tables, so none advances while one cannot.
    if (tables.some((table) => table.isReloading(revision))) return;
    for (const table of tables) table.advance(revision);
    this.#answered = proceedUpTo(revision, this.#answered, () => true);
    this.#notify();
    const isSettled = (waiter: Waiter) =>
      tables.every((table) => table.isSettled(waiter.revision) && !(waiter.includesLoading && table.isLoading));
    this.#settling = proceedUpTo(revision, this.#settling, isSettled);
  }

  /** Updates once for all replies of a turn. */
  #scheduleUpdate(): void {
    if (this.#isUpdateScheduled) return;
    this.#isUpdateScheduled = true;
    void Promise.resolve().then(() => {
      this.#isUpdateScheduled = false;
      this.update();
    });
  }

  #notify(): void {
    const windows = [...this.#tables].flatMap((table) => table.place());
    for (const table of this.#tables) if (table.isUnused && this.#tables.delete(table)) table.reset();
    for (const window of windows) window.onChange();
  }

  #grower<C extends Cell>(table: Table<C>, window: Window<C>): (count: number) => Promise<void> {
    return async (count) => {
      table.grow(window, count);
      do {
        await window.loaded;
        await this.settled();
        const failure = this.#endedBy ?? window.failure;
        // Only an item beyond the limit, or the end of the selection, decides `hasMore`.
        if (failure && window.isShort(1)) throw failure;
      } while (!window.isLoaded || window.isShort(1));
    };
  }

  /** A method of its own, so that the function it returns cannot refer to the view. */
  #closer<C extends Cell>(key: string, table: Table<C>, window: Window<C>, unwatch: () => void): () => void {
    return () => {
      if (!this.#views.get(key)?.deref()) this.#views.delete(key);
      table.close(window);
      unwatch();
      this.#scheduleUpdate();
    };
  }
}

/** Lets the waiters proceed whose revisions are reached and that are ready. Returns the others. */
function proceedUpTo(revision: number, waiters: readonly Waiter[], isReady: (waiter: Waiter) => boolean): Waiter[] {
  return waiters.filter((waiter) => {
    const mayProceed = waiter.revision <= revision && isReady(waiter);
    if (mayProceed) waiter.proceed();
    return !mayProceed;
  });
}
