/**
 * Orders the calls of one opening: a call waits for the earlier calls that conflict with it.
 *
 * There are two stages:
 *
 * 1. A call of the application waits at the barrier, and then *has its turn*. A call with several
 *    steps does not know in advance which keys it will use. So all later calls wait for an
 *    `exclusive` one, and all later writes wait for a `read`.
 * 2. The call sends requests to the engine. A request is *held* while it is being prepared, as when
 *    its files are added. A later request is held, too, if its *scope* (the keys and rows that it
 *    uses) overlaps with that of a held one. Other requests pass.
 */

import { unlessAborted } from '../basics/abort.js';
import type { Failure } from '../basics/errors.js';
import { Barrier } from '../basics/platform/barrier.js';
import type { RecordedFields } from '../gossipstore.js';
import { CLOSED, rethrow } from '../hosts/requests/failure.js';
import {
  isNotice,
  type Reply,
  type Request,
  type RequestOf,
  ruleOf,
  type StoreHost,
  scopeOf,
  type WriteReply,
} from '../hosts/requests/host.js';
import { ScopeQueue } from '../hosts/requests/scope-queue.js';
import { packed, WriteGroup } from './write-group.js';

/** The state that the schedulers of all openings of a store share, to keep their calls in order. */
export interface Destination {
  readonly host: StoreHost;
  /** The collected writes. They are sent in a microtask, or before the next other request. */
  group?: WriteGroup | undefined;
}

/**
 * Does slow work for a request, such as adding its files, and returns the request to send. It must
 * not settle before `earlier`, which resolves when the conflicting requests are sent.
 */
export type Prepare<R> = (earlier: Promise<unknown>) => Promise<R>;

/** Executes `close`, given the replies that the opening still waits for. */
type Close = (unanswered: Iterable<Promise<unknown>>) => Promise<string | undefined>;

export class Scheduler {
  readonly #destination: Destination;
  readonly #close: Close;
  readonly #barrier = new Barrier();
  /** The reads in progress that take several steps. Later writes wait for them. */
  readonly #reads = new Set<Promise<unknown>>();
  /** The requests that are being prepared, and those that wait for them. */
  readonly #held = new ScopeQueue();
  readonly #unanswered = new Set<Promise<unknown>>();
  /** Aborts at `close`. That ends the slow requests, also while other openings go on. */
  readonly #closed = new AbortController();
  /** How many calls were made. It tells whether one came between two others. */
  count = 0;
  /** The declared histories, if there are any. Each request that writes rows carries them. */
  histories: readonly RecordedFields[] | undefined;
  /** The error of calls after `close`. It is the reason for which the store has ended first. */
  closedFailure: Failure = CLOSED;

  constructor(destination: Destination, close: Close) {
    this.#destination = destination;
    this.#close = close;
  }

  get isClosed(): boolean {
    return this.#closed.signal.aborted;
  }

  /** Whether earlier calls wait, or are computing their writes. */
  get isBusy(): boolean {
    return !this.#barrier.isOpen;
  }

  /** Sends a request for a step that has its turn or needs none. */
  async callNow<R extends Request>(request: R): Promise<Reply<R>> {
    try {
      return await this.send(request);
    } catch (error) {
      rethrow(error);
    }
  }

  /**
   * Sends a view's query for a later page or a count, without waiting for held requests. Waiting
   * could deadlock: a held delete waits for the insert that copies its row
   * (`rows/copies.ts`), and that insert waits until the view has loaded. The view misses
   * nothing, because it shows this tab's pending writes by itself, and gets an event when they are
   * executed.
   */
  async callForView<R extends RequestOf<'query' | 'scan' | 'unsent' | 'texts' | 'document'>>(
    request: R,
  ): Promise<Reply<R>> {
    try {
      return await this.#forward(request);
    } catch (error) {
      rethrow(error);
    }
  }

  /** Sends a request after all earlier calls. */
  call<R extends Request>(request: R): Promise<Reply<R>> {
    this.count += 1;
    return this.#barrier.pass(() => this.callNow(request));
  }

  /** Runs a read after all earlier calls, and before all later writes. */
  read<T>(read: () => Promise<T>): Promise<T> {
    this.count += 1;
    return this.#barrier.pass(() => {
      const result = read();
      const onSettled = () => this.#reads.delete(result);
      this.#reads.add(result);
      result.then(onSettled, onSettled);
      return result;
    });
  }

  /** Calls `send` after all earlier calls. It sends a write before it returns. */
  write<T>(send: () => Promise<T>): Promise<T> {
    this.count += 1;
    return this.#barrier.pass(() => {
      if (this.#reads.size === 0) return send();
      const read = Promise.allSettled(this.#reads);
      const sent = read.then(send);
      this.#barrier.closeUntil(read);
      return sent;
    });
  }

  /** Runs an operation after all earlier calls and before all later ones. It uses `callNow`. */
  exclusive<T>(operation: () => Promise<T>): Promise<T> {
    return this.write(
      () =>
        new Promise((resolve, reject) => {
          // The barrier closes before the operation starts. The operation may run a callback of the
          // application at once, and the calls that this callback makes must wait, too.
          let open = () => {};
          this.#barrier.closeUntil(new Promise<void>((onDone) => (open = onDone)));
          operation().then(resolve, reject).finally(open);
        }),
    );
  }

  /** As `callNow`, but rejects with a `Failure`. Writes of one turn may share their promise. */
  send<R extends Request>(request: R, prepare?: Prepare<R>): Promise<Reply<R>> {
    if (!prepare && this.#held.size === 0) return this.#forward(request);
    const scope = scopeOf(request);
    const earlier = this.#held.before(scope);
    if (!prepare && !earlier) return this.#forward(request);
    const allSent = earlier ?? Promise.resolve();
    const prepared = prepare?.(allSent) ?? allSent.then(() => request);
    return this.#forwardHeld(prepared, this.#held.add(ruleOf(request).mayBeOvertaken ? [] : scope));
  }

  async #forwardHeld<R extends Request>(prepared: Promise<R>, release: () => void): Promise<Reply<R>> {
    try {
      return this.#forward(await prepared);
    } finally {
      release();
    }
  }

  #forward<R extends Request>(request: R): Promise<Reply<R>>;
  #forward(given: Request): Promise<unknown> {
    const { histories } = this;
    const request = histories && (given.call === 'write' || given.call === 'restore') ? { ...given, histories } : given;
    // The engine may go on for other openings, so it has to hear of the reads that `close` ends.
    if (request.call === 'abortRead') return this.#destination.host.call(request);
    if (this.isClosed) return isNotice(request) ? Promise.resolve() : Promise.reject(this.closedFailure);
    if (request.call === 'close') {
      this.#closed.abort(this.closedFailure);
      return this.#close(this.#unanswered);
    }
    const reply = request.call === 'write' ? this.#forwardWrite(request) : flush(this.#destination).call(request);
    if (ruleOf(request).isSlow) return unlessAborted(reply, this.#closed.signal);
    if (this.#unanswered.has(reply)) return reply;
    this.#unanswered.add(reply);
    const onSettled = () => this.#unanswered.delete(reply);
    reply.then(onSettled, onSettled);
    return reply;
  }

  #forwardWrite(request: RequestOf<'write'>): Promise<WriteReply> {
    const destination = this.#destination;
    if (request.isAtomic || request.operations.length !== 1) return flush(destination).call(packed(request));
    // A loop, because a listener may write during the flush. An empty group takes any write.
    for (; ; flush(destination)) {
      if (!destination.group) queueMicrotask(() => flush(destination));
      destination.group ??= new WriteGroup(request);
      const reply = destination.group.add(request);
      if (reply) return reply;
    }
  }
}

/** Sends the writes of this turn. Returns the host, which is then ready for the next request. */
export function flush(destination: Destination): StoreHost {
  const { host, group } = destination;
  destination.group = undefined;
  group?.sendTo(host);
  return host;
}
