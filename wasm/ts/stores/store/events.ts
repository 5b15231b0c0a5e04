/** The events of a store, for `addEventListener`. */

import type { GossipStoreError } from '../../basics/errors.js';
import { toError } from '../../hosts/requests/failure.js';
import type { HostEvent } from '../../hosts/requests/host.js';
import type { Status } from '../../hosts/requests/status.js';

/**
 * `status`: the status has changed, for example because a peer connected, a relay disconnected or a
 * write became durable.
 */
export class StatusEvent extends Event {
  readonly status: Status;

  constructor(status: Status) {
    super('status');
    this.status = status;
  }
}

/**
 * `conflict`: a key has more than one value, because of concurrent writes. `getSiblings` returns
 * all of them.
 */
export class ConflictEvent extends Event {
  readonly key: string;

  constructor(key: string) {
    super('conflict');
    this.key = key;
  }
}

/**
 * `progress`: changes are arriving from one peer. For a first sync, `status.partial` has the same
 * numbers.
 */
export class SyncProgressEvent extends Event {
  /** The id of the peer, as in `status.peers`, or that of the relay with the mailbox. */
  readonly peer: string;
  /** The number of changes received so far. */
  readonly done: number;
  /** The estimated total number of changes. */
  readonly expected: number;

  constructor(peer: string, done: number, expected: number) {
    super('progress');
    this.peer = peer;
    this.done = done;
    this.expected = expected;
  }
}

/** `error`: an error that belongs to no pending call. */
export class StoreErrorEvent extends Event {
  readonly error: GossipStoreError;

  constructor(error: GossipStoreError) {
    super('error');
    this.error = error;
  }
}

/** The events of a store by their names. */
export interface StoreEventMap {
  status: StatusEvent;
  conflict: ConflictEvent;
  progress: SyncProgressEvent;
  error: StoreErrorEvent;
}

/** Returns the events with which a store reports an event of its host, other than a status. */
export function eventsOf(event: HostEvent): readonly Event[] {
  switch (event.event) {
    case 'changed':
      return event.conflicts.map((key) => new ConflictEvent(key));
    case 'progress':
      return [new SyncProgressEvent(event.peer, event.done, event.expected)];
    case 'error':
      return [new StoreErrorEvent(toError(event.failure))];
    default:
      return [];
  }
}

type Listener<E> = ((event: E) => void) | { handleEvent(event: E): void } | null;

/** An `EventTarget` with the types of a store's events. */
export interface StoreEventTarget extends EventTarget {
  addEventListener<K extends keyof StoreEventMap>(
    type: K,
    listener: Listener<StoreEventMap[K]>,
    options?: boolean | AddEventListenerOptions,
  ): void;
  addEventListener(type: string, listener: Listener<Event>, options?: boolean | AddEventListenerOptions): void;
  removeEventListener<K extends keyof StoreEventMap>(
    type: K,
    listener: Listener<StoreEventMap[K]>,
    options?: boolean | EventListenerOptions,
  ): void;
  removeEventListener(type: string, listener: Listener<Event>, options?: boolean | EventListenerOptions): void;
}

export const StoreEventTarget = EventTarget as new () => StoreEventTarget;
