import type { Status } from '../../gossipstore.js';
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
  /** The last size that `takeSizeAndStatus` has returned. */
  #takenSize: number | undefined;
  #revision = 0;
  #hasDeferred = false;
  #status: Status | undefined;
  #members: HostEvent | undefined;
  #lastPresence: Pick<PresenceEvent, 'host' | 'present'> | undefined;
  readonly #presences = new PresenceTable();

  push(event: HostEvent, watched: readonly string[]): void {
    if (event.event === 'status') this.#status = event.status;
    else if (event.event === 'members') this.#members = event;
    else if (event.event === 'size') this.#size = event.size;
    else if (event.event === 'presence') {
      this.#lastPresence = event;
      this.#presences.update(event.present, event.changed);
    } else if (event.event === 'changed') {
      this.#size = event.size;
      this.#revision = event.revision;
      this.#hasDeferred ||= event.hasDeferred;
      this.#changes.push(event, prefixMatcher(watched));
      for (const key of event.conflicts) this.#conflicts.add(key);
      for (const { collection } of event.collections) this.#collections.add(collection);
    }
  }

  /** Returns events for the size and the status, if they are new since the last call. */
  takeSizeAndStatus(): HostEvent[] {
    const events: HostEvent[] = [];
    if (this.#size !== undefined && this.#size !== this.#takenSize) events.push({ event: 'size', size: this.#size });
    if (this.#status) events.push({ event: 'status', status: this.#status });
    this.#takenSize = this.#size;
    this.#status = undefined;
    return events;
  }

  /** Returns events that have the same effect as all that were pushed. */
  *events(): Generator<HostEvent> {
    if (this.#members) yield this.#members;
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
        hasDeferred: this.#hasDeferred,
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
    if (this.#status) yield { event: 'status', status: this.#status };
    if (!this.#lastPresence) return;
    const { host, present } = this.#lastPresence;
    yield { event: 'presence', host, present, changed: [...this.#presences] };
  }
}
