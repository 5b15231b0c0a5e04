import { type BufferedChange, ChangeBuffer } from '../requests/change-buffer.js';
import type { HostEvent, PresenceEvent } from '../requests/host.js';
import { PresenceTable } from '../requests/presence-table.js';
import { prefixMatcher } from './prefix-filter.js';

/** A backlog of coalesced events for a follower that receives nothing at present. */
export class Backlog {
  readonly #changes = new ChangeBuffer();
  readonly #conflicts = new Set<string>();
  /** The collections that have changed. The follower queries them again. */
  readonly #collections = new Set<string>();
  #size: number | undefined;
  #revision = 0;
  #hasDeferred = false;
  /** The last size, members and status, and the last error of each code. */
  readonly #latest = new Map<string, HostEvent>();
  #lastPresence: Pick<PresenceEvent, 'host' | 'present'> | undefined;
  readonly #presences = new PresenceTable();

  push(event: HostEvent, watched: readonly string[]): void {
    if (event.event === 'size' || event.event === 'changed') {
      this.#size = event.size;
      this.#latest.set('size', { event: 'size', size: event.size });
    }
    if (event.event === 'status' || event.event === 'members') this.#latest.set(event.event, event);
    else if (event.event === 'error') this.#latest.set(event.failure.code, event);
    else if (event.event === 'presence') {
      this.#lastPresence = event;
      this.#presences.update(event.present, event.changed);
    } else if (event.event === 'changed') {
      this.#revision = event.revision;
      this.#hasDeferred ||= event.hasDeferred;
      this.#changes.push(event, prefixMatcher(watched));
      for (const key of event.conflicts) this.#conflicts.add(key);
      for (const { collection } of event.collections) this.#collections.add(collection);
    }
  }

  /**
   * Returns the size, the members, the status and the errors, if they are new since the last call.
   */
  takeState(): HostEvent[] {
    const events = [...this.#latest.values()];
    this.#latest.clear();
    return events;
  }

  /** Returns events that have the same effect as all that were pushed. */
  *events(): Generator<HostEvent> {
    const state = this.takeState();
    // A change may name a new member, and a status may report that the changes have arrived.
    yield* state.filter(({ event }) => event === 'members');
    const size = this.#size;
    if (size !== undefined) {
      const changes: (readonly [key: string, change: BufferedChange])[] = [];
      for (let next = this.#changes.take(); next; next = this.#changes.take()) changes.push(next);
      yield {
        event: 'changed',
        revision: this.#revision,
        keys: changes.map(([key]) => key),
        values: changes.map(([, { value }]) => value),
        previous: changes.map(([, { previous }]) => previous),
        origins: changes.map(([, { origin }]) => origin),
        by: changes.map(([, { by }]) => by),
        at: changes.map(([, { at }]) => at),
        versions: changes.map(([, { version }]) => version),
        // The views of keys read again then.
        hasDeferred: this.#hasDeferred || this.#changes.isIncomplete,
        conflicts: [...this.#conflicts],
        collections: Array.from(this.#collections, (collection) => ({
          collection,
          rows: [],
          removed: [],
          isIncomplete: true,
        })),
        size,
      };
    }
    yield* state.filter(({ event }) => event === 'status' || event === 'error');
    if (!this.#lastPresence) return;
    const { host, present } = this.#lastPresence;
    yield { event: 'presence', host, present, changed: [...this.#presences] };
  }
}
