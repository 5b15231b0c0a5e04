/**
 * The calls of this tab on their way to the leader. They are sent in order, and are sent again to
 * the next leader if the first one does not answer.
 *
 * A write that may be sent twice has a request id, so that the engine does not execute it twice.
 */
import type { Failure, Reply, Request } from '../engine/host.js';
import type { Asked } from './messages.js';
import type { TabId } from './names.js';

/**
 * The highest number of unanswered writes with a request id. The engine's idempotency log remembers
 * so many of a tab's requests (`REQUEST_WINDOW` in core; this must not be higher). Later calls
 * wait here, reads too, so that they see the earlier writes.
 */
const NAMED_WAITING_MAX = 64;

/** A call as it is sent. */
export interface Outgoing {
  readonly id: number;
  readonly request: Asked;
}

interface Waiting {
  readonly id: number;
  request: Asked;
  readonly resolve: (reply: unknown) => void;
  readonly reject: (failure: Failure) => void;
}

/**
 * The failure of a write without a request id that was pending when another tab took the store
 * over.
 */
const ABANDONED: Failure = {
  code: 'Superseded',
  message:
    'this tab was unresponsive, and another took the store over before the write was stored; peers may have received it: read the key, and write again if necessary',
};

export class Outbox {
  readonly #caller: TabId;
  /** Calls that are not sent yet, in order. */
  #queue: Waiting[] = [];
  /** Calls that are sent and not answered, in order. */
  readonly #sent = new Map<number, Waiting>();
  /** The numbers of the sent writes that have a request id. */
  readonly #named = new Set<number>();
  #nextId = 1;
  #nextNumber = 1;
  #send: ((call: Outgoing) => void) | undefined;
  #emptied: (() => void)[] = [];
  /**
   * Whether there are, or may be, other tabs that could take over the pending writes. Only then do
   * writes need request ids.
   */
  hasOthers = false;

  constructor(caller: TabId) {
    this.#caller = caller;
  }

  get size(): number {
    return this.#queue.length + this.#sent.size;
  }

  ask<R extends Asked>(request: R): Promise<Reply<R>> {
    return new Promise<unknown>((resolve, reject) => {
      this.#queue.push({ id: this.#nextId++, request, resolve, reject });
      this.#flush();
    }) as Promise<Reply<R>>;
  }

  /** Passes calls to `send` from now on; `undefined`: they wait. */
  route(send: ((call: Outgoing) => void) | undefined): void {
    this.#send = send;
    this.#flush();
  }

  /**
   * Queues the unanswered calls again, because their receiver will not answer them. A write without
   * a request id could be executed twice, so it fails instead.
   */
  sendAgain(failure = ABANDONED): void {
    this.#send = undefined;
    const again: Waiting[] = [];
    for (const waiting of this.#sent.values()) {
      if (isWrite(waiting.request) && !waiting.request.requestId) waiting.reject(failure);
      else again.push(waiting);
    }
    this.#sent.clear();
    this.#named.clear();
    this.#queue = [...again, ...this.#queue];
    this.#tellEmptied();
  }

  replied(id: number, reply: unknown): void {
    this.#take(id)?.resolve(reply);
    this.#flush();
  }

  failed(id: number, failure: Failure): void {
    this.#take(id)?.reject(failure);
    this.#flush();
  }

  /** Rejects all calls. */
  failAll(failure: Failure): void {
    const all = [...this.#sent.values(), ...this.#queue];
    this.#sent.clear();
    this.#named.clear();
    this.#queue = [];
    for (const waiting of all) waiting.reject(failure);
    this.#tellEmptied();
  }

  /** Resolves when no call is waiting. */
  empty(): Promise<void> {
    if (this.size === 0) return Promise.resolve();
    return new Promise((resolve) => this.#emptied.push(resolve));
  }

  #take(id: number): Waiting | undefined {
    const waiting = this.#sent.get(id);
    this.#sent.delete(id);
    if (waiting && isWrite(waiting.request) && waiting.request.requestId)
      this.#named.delete(waiting.request.requestId.n);
    // Deferred, because the callers may make further calls when they get this reply.
    if (this.size === 0) queueMicrotask(() => this.#tellEmptied());
    return waiting;
  }

  #tellEmptied(): void {
    if (this.size > 0) return;
    for (const emptied of this.#emptied.splice(0)) emptied();
  }

  #flush(): void {
    for (let send = this.#send; send; send = this.#send) {
      const [next] = this.#queue;
      if (!next) return;
      // A write keeps its request id when it is sent again, which makes it idempotent.
      if (isWrite(next.request) && (next.request.requestId || this.hasOthers)) {
        const n = next.request.requestId?.n ?? this.#nextNumber;
        const [oldest = n] = this.#named;
        if (n - oldest >= NAMED_WAITING_MAX) return;
        if (!next.request.requestId) {
          this.#nextNumber += 1;
          next.request = { ...next.request, requestId: { caller: this.#caller, n } };
        }
        this.#named.add(n);
      }
      this.#queue.shift();
      this.#sent.set(next.id, next);
      send({ id: next.id, request: next.request });
    }
  }
}

/** Returns whether a request may change something. A transaction without writes only compares. */
function isWrite(request: Request): request is Extract<Request, { call: 'transact' | 'clear' }> {
  return (request.call === 'transact' && request.keys.length > 0) || request.call === 'clear';
}
