/**
 * Orders the calls of one opening: a call waits for the earlier calls that conflict with it.
 *
 * A call first gets its turn. Calls that take several steps do not know their scope in advance, so
 * an `exclusive` one conflicts with all others, and a `read` with all writes. In its turn a call
 * sends requests. These wait only for held requests whose scopes overlap with theirs.
 */

import type { Failure } from '../errors.js';
import { Barrier } from '../platform/barrier.js';
import { CLOSED, rethrow } from '../requests/failure.js';
import {
  isNotice,
  isSlow,
  type Reply,
  type Request,
  type RequestOf,
  type StoreHost,
  scopeOf,
  type WriteReply,
} from '../requests/host.js';
import { overlap, type Scope } from '../requests/scope.js';
import { packed, WriteGroup } from './write-group.js';

/** The state that the schedulers of all openings of a store share, to keep their calls in order. */
export interface Destination {
  readonly host: StoreHost;
  /** The writes that are sent at the end of this turn, or before the next other request. */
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
  readonly #held = new Set<{ readonly scope: Scope; readonly sent: Promise<void> }>();
  readonly #unanswered = new Set<Promise<unknown>>();
  #isClosed = false;
  /** How many calls were made. It tells whether one came between two others. */
  count = 0;
  /** The error of calls after `close`. An account gives its own reason. */
  closedFailure: Failure = CLOSED;

  constructor(destination: Destination, close: Close) {
    this.#destination = destination;
    this.#close = close;
  }

  get isClosed(): boolean {
    return this.#isClosed;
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
   * Sends a view's query after that of its first page, ahead of all held requests. The view learns
   * their effects from its patches and from events. It must not wait for them: a held delete may
   * wait for a copy, and that copy resolves only when the view is complete.
   */
  async callForView<R extends RequestOf<'query' | 'scan'>>(request: R): Promise<Reply<R>> {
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
          // Closed first, because the operation may call the application, and that the store.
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
    const earlier = [...this.#held].filter((held) => overlap(held.scope, scope)).map(({ sent }) => sent);
    if (!prepare && earlier.length === 0) return this.#forward(request);
    const allSent = Promise.all(earlier);
    // A status may include later writes.
    return this.#hold(request.call === 'status' ? [] : scope, prepare?.(allSent) ?? allSent.then(() => request));
  }

  async #hold<R extends Request>(scope: Scope, prepared: Promise<R>): Promise<Reply<R>> {
    let onSent = () => {};
    const held = { scope, sent: new Promise<void>((resolve) => (onSent = resolve)) };
    this.#held.add(held);
    try {
      return this.#forward(await prepared);
    } finally {
      this.#held.delete(held);
      onSent();
    }
  }

  #forward<R extends Request>(request: R): Promise<Reply<R>>;
  #forward(request: Request): Promise<unknown> {
    if (this.#isClosed) return isNotice(request) ? Promise.resolve() : Promise.reject(this.closedFailure);
    if (request.call === 'close') {
      this.#isClosed = true;
      return this.#close(this.#unanswered);
    }
    const reply = request.call === 'write' ? this.#forwardWrite(request) : flush(this.#destination).call(request);
    if (this.#unanswered.has(reply) || isSlow(request)) return reply;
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
