/**
 * The calls of this tab on their way to the leader. They are sent in order, and are sent again to
 * the next leader if the first one does not answer.
 *
 * A write that may be sent twice has a request id, so that the engine does not execute it twice.
 * Such a write is not sent until the earlier reads of its data are answered. Otherwise the leader
 * could store the write and end before it answers a read. The next leader would repeat that read,
 * and return the value of a write that was called later.
 */

import type { Failure } from '../../basics/errors.js';
import { isWrite, mayWrite, type Reply, type RequestId, ruleOf, scopeOf, type WriteReply } from '../requests/host.js';
import { ScopeQueue } from '../requests/scope-queue.js';
import type { ForwardedRequest, ToFollower } from './messages.js';
import type { TabId } from './names.js';

/**
 * The highest number of unanswered writes with a request id. The engine's idempotency log remembers
 * so many of a tab's requests (`REQUEST_WINDOW` in core; this must not be higher). Later calls
 * wait here, reads too, so that they see the earlier writes.
 */
const WRITES_IN_FLIGHT_MAX = 64;

/** A call as it is sent. */
export interface OutgoingCall {
  readonly id: number;
  readonly request: ForwardedRequest;
}

interface PendingCall {
  readonly id: number;
  request: ForwardedRequest;
  /** Of a `write`: the undo record of its last execution. */
  undoRecord?: Uint8Array;
  /** Of a sent read: lets the writes of its data go on. */
  release?: () => void;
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
    'this tab was unresponsive or left, and lost its lock before the write was stored; peers may have received it: read the key, and write again if necessary',
};

/** The failure of a write that a former leader may have stored. */
const UNANSWERED: Failure = {
  code: 'Superseded',
  message:
    'the tab that had this write has gone, and no tab can reach the database to look for it; read the key later, and write again if necessary',
};

export class Outbox {
  readonly #caller: TabId;
  /** Calls that are not sent yet, in order. */
  #queue: PendingCall[] = [];
  /** Calls that are sent and not answered, in order. */
  readonly #sent = new Map<number, PendingCall>();
  /** The sent writes that have a request id, by their numbers. */
  readonly #writesInFlight = new Map<number, PendingCall>();
  readonly #sentReads = new ScopeQueue();
  /** Whether the next call is a write that waits for some of those. */
  #awaitsReads = false;
  #nextId = 1;
  #nextWriteNumber = 1;
  #send: ((call: OutgoingCall) => void) | undefined;
  #drainWaiters: (() => void)[] = [];
  /**
   * Whether there are, or may be, other tabs that could take over the pending writes. Only then do
   * writes need request ids.
   */
  hasOtherTabs = false;

  constructor(caller: TabId) {
    this.#caller = caller;
  }

  get hasCalls(): boolean {
    return this.#sent.size + this.#queue.length > 0;
  }

  /** Whether no call is waiting that `close` has to wait for. */
  get #isDrained(): boolean {
    for (const calls of [this.#sent.values(), this.#queue]) {
      for (const { request } of calls) if (!ruleOf(request).isSlow) return false;
    }
    return true;
  }

  call<R extends ForwardedRequest>(request: R): Promise<Reply<R>> {
    return new Promise<unknown>((resolve, reject) => {
      this.#queue.push({ id: this.#nextId++, request, resolve, reject });
      this.#flush();
    }) as Promise<Reply<R>>;
  }

  /** Passes calls to `send` from now on; `undefined`: they wait. */
  route(send: ((call: OutgoingCall) => void) | undefined): void {
    this.#send = send;
    this.#flush();
  }

  /**
   * Queues the unanswered calls again, because their receiver will not answer them. A write without
   * a request id could be executed twice, so it fails instead.
   */
  requeue(failure = ABANDONED): void {
    this.#send = undefined;
    const retries: PendingCall[] = [];
    for (const call of this.#sent.values()) {
      if (isWrite(call.request) && !call.request.requestId) call.reject(failure);
      else retries.push(call);
    }
    this.#clearSent();
    this.#queue = [...retries, ...this.#queue];
    this.#notifyDrained();
  }

  /** Keeps the undo record of a write for its reply, which may come from another leader. */
  onExecuted({ caller, n }: RequestId, undoRecord: Uint8Array): void {
    const call = caller === this.#caller ? this.#writesInFlight.get(n) : undefined;
    if (call) call.undoRecord = undoRecord;
  }

  /** Takes an undo record from a former leader, whose last messages the next one can overtake. */
  onLateMessage(message: ToFollower): void {
    if (message.type !== 'event' || message.event.event !== 'executed') return;
    const { requestId, undoRecord } = message.event;
    const isRetry = ({ request }: PendingCall) => isWrite(request) && request.requestId?.n === requestId.n;
    const call = this.#writesInFlight.get(requestId.n) ?? this.#queue.find(isRetry);
    // A record that the call has already is of a later execution.
    if (call && requestId.caller === this.#caller) call.undoRecord ??= undoRecord;
  }

  resolve(id: number, reply: unknown): void {
    const call = this.#take(id);
    const { undoRecord } = call ?? {};
    // Any other reply is that of a new execution, because the earlier one was never stored.
    const lacksRecord = undoRecord && (reply as WriteReply).isIrreversible;
    call?.resolve(lacksRecord ? { ...(reply as WriteReply), undoRecord, isIrreversible: false } : reply);
    this.#flush();
  }

  reject(id: number, failure: Failure): void {
    this.#take(id)?.reject(failure);
    this.#flush();
  }

  /** Rejects all calls, while the store goes on. `failure` says that a call has changed nothing. */
  giveUp(failure: Failure): void {
    for (const { request, reject } of this.#queue) if (isWrite(request) && request.requestId) reject(UNANSWERED);
    this.rejectAll(failure);
  }

  rejectAll(failure: Failure): void {
    const calls = [...this.#sent.values(), ...this.#queue];
    this.#clearSent();
    this.#queue = [];
    for (const call of calls) call.reject(failure);
    this.#notifyDrained();
  }

  /** Resolves when no call is waiting. */
  drained(): Promise<void> {
    if (this.#isDrained) return Promise.resolve();
    return new Promise((resolve) => this.#drainWaiters.push(resolve));
  }

  #clearSent(): void {
    for (const { release } of this.#sent.values()) release?.();
    this.#sent.clear();
    this.#writesInFlight.clear();
  }

  /** Returns whether a write has to wait for reads. The queue goes on when they are answered. */
  #waitsForReads(write: ForwardedRequest): boolean {
    const reads = this.#sentReads.size > 0 ? this.#sentReads.before(scopeOf(write)) : undefined;
    this.#awaitsReads = reads !== undefined;
    void reads?.then(() => {
      this.#awaitsReads = false;
      this.#flush();
    });
    return this.#awaitsReads;
  }

  #take(id: number): PendingCall | undefined {
    const call = this.#sent.get(id);
    this.#sent.delete(id);
    call?.release?.();
    if (call && isWrite(call.request) && call.request.requestId) this.#writesInFlight.delete(call.request.requestId.n);
    // Deferred, because the callers may make further calls when they get this reply.
    if (this.#isDrained) queueMicrotask(() => this.#notifyDrained());
    return call;
  }

  #notifyDrained(): void {
    if (!this.#isDrained) return;
    for (const resolve of this.#drainWaiters.splice(0)) resolve();
  }

  #flush(): void {
    for (let send = this.#send; send && !this.#awaitsReads; send = this.#send) {
      const [next] = this.#queue;
      if (!next) return;
      const mayFailOver = this.hasOtherTabs || (isWrite(next.request) && next.request.requestId);
      if (mayFailOver && mayWrite(next.request) && this.#waitsForReads(next.request)) return;
      // A write keeps its request id when it is sent again, which makes it idempotent.
      if (mayFailOver && isWrite(next.request)) {
        const n = next.request.requestId?.n ?? this.#nextWriteNumber;
        const [oldest = n] = this.#writesInFlight.keys();
        if (n - oldest >= WRITES_IN_FLIGHT_MAX) return;
        if (!next.request.requestId) {
          this.#nextWriteNumber += 1;
          next.request = { ...next.request, requestId: { caller: this.#caller, n } };
        }
        this.#writesInFlight.set(n, next);
      }
      this.#queue.shift();
      this.#sent.set(next.id, next);
      if (ruleOf(next.request).holdsWrites?.(next.request)) next.release = this.#sentReads.add(scopeOf(next.request));
      send({ id: next.id, request: next.request });
    }
  }
}
