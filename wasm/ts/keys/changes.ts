/** A live stream of changes that coalesces them for slow consumers. */

import { checkOptions, checkSignal, checkText } from '../basics/check.js';
import type { GossipStoreError } from '../basics/errors.js';
import { fromBytes } from '../data/codec/payload.js';
import type { FileSource } from '../data/values/stored-file.js';
import { ChangeBuffer } from '../hosts/requests/change-buffer.js';
import type { ChangedEvent, HostEvent } from '../hosts/requests/host.js';
import { type CatchUp, GapFiller } from './gap-filler.js';
import type { WatchedPrefixes } from './watched-prefixes.js';

/** A change of one key. */
export interface Change<V = unknown> {
  /** The key that changed. */
  readonly key: string;
  /** The new value; `undefined` if the key was deleted. */
  readonly value: V | undefined;
  /**
   * The value before this change, or before the first of several changes that were coalesced. An
   * `UnreadableValue` if it is gone, as for a change that was made while the leading tab changed,
   * or for a value that was only on the disk and has been deleted there.
   */
  readonly previous: V | undefined;
  /** Whether the latest change was made on this device or by a peer. */
  readonly origin: 'local' | 'remote';
  /** The writer of the value; see `GossipStore.me`. `undefined` if the key was deleted. */
  readonly by: string | undefined;
  /**
   * When the value was written, in milliseconds since 1970 by the writer's clock. `undefined` if
   * the key was deleted.
   */
  readonly at: number | undefined;
}

export interface ChangesOptions {
  /** Only changes of keys that begin with this prefix. */
  prefix?: string | undefined;
  /** Aborting it ends the iteration, which throws the signal's reason. */
  signal?: AbortSignal | undefined;
}

export function checkChanges(options: ChangesOptions | undefined): {
  prefix: string;
  signal: AbortSignal | undefined;
} {
  const { prefix, signal } = checkOptions('changes', options, ['prefix', 'signal']);
  return { prefix: checkText('changes', 'prefix', prefix) ?? '', signal: checkSignal('changes', signal) };
}

/** A stream as the store sees it, independent of the type of its values. */
interface LiveStream {
  readonly prefix: string;
  /** Whether the stream takes no more changes. */
  readonly hasEnded: boolean;
  /** Adds the changes of an event that are under the prefix. */
  push(event: ChangedEvent): void;
  /** Ends the stream after the consumer has taken the waiting changes. */
  end(): void;
  /** Ends the stream at once: the consumer's next call of `next` rejects with `reason`. */
  fail(reason: unknown): void;
}

type NextResult<V> = IteratorResult<Change<V>, undefined>;

interface PendingRead<V> {
  readonly resolve: (result: NextResult<V>) => void;
  readonly reject: (error: unknown) => void;
}

/**
 * An async iterator over the changes under a prefix, from its creation until it is left (`return`,
 * which `break` calls), aborted or closed.
 */
export class ChangeStream<V> implements LiveStream, AsyncIterableIterator<Change<V>, undefined, undefined> {
  readonly prefix: string;
  readonly #files: FileSource;
  readonly #onEnd: (stream: LiveStream) => void;
  readonly #buffer = new ChangeBuffer();
  /** Calls of `next` that wait for a change. */
  readonly #pendingReads: PendingRead<V>[] = [];
  readonly #signal: AbortSignal | undefined;
  #hasEnded = false;
  /** Rejects the first call of `next` after the end. Later ones return `done`. */
  #error: { readonly reason: unknown } | undefined;

  constructor(prefix: string, signal: AbortSignal | undefined, files: FileSource, onEnd: (stream: LiveStream) => void) {
    this.#files = files;
    this.prefix = prefix;
    this.#onEnd = onEnd;
    this.#signal = signal;
    if (signal?.aborted) this.#onAbort();
    else signal?.addEventListener('abort', this.#onAbort, { once: true });
  }

  get hasEnded(): boolean {
    return this.#hasEnded;
  }

  push(event: ChangedEvent): void {
    if (this.#hasEnded) return;
    this.#buffer.push(event, (key) => key.startsWith(this.prefix));
    while (this.#buffer.size > 0) {
      const read = this.#pendingReads.shift();
      if (!read) break;
      read.resolve(this.#take());
    }
  }

  end(): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    this.#signal?.removeEventListener('abort', this.#onAbort);
    this.#onEnd(this);
    for (const read of this.#pendingReads.splice(0)) this.#settle(read);
  }

  fail(reason: unknown): void {
    if (this.#hasEnded) return;
    this.#buffer.clear();
    this.#error = { reason };
    this.end();
  }

  next(): Promise<NextResult<V>> {
    return new Promise((resolve, reject) => {
      if (this.#buffer.size > 0 || this.#hasEnded) this.#settle({ resolve, reject });
      else this.#pendingReads.push({ resolve, reject });
    });
  }

  return(): Promise<NextResult<V>> {
    this.#buffer.clear();
    this.end();
    return Promise.resolve({ done: true, value: undefined });
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  /** Keeps Vue from wrapping this in a proxy, which could not reach private fields. */
  get [Symbol.toStringTag](): string {
    return 'ChangeStream';
  }

  readonly #onAbort = (): void => this.fail(this.#signal?.reason);

  #settle({ resolve, reject }: PendingRead<V>): void {
    const error = this.#error;
    this.#error = undefined;
    if (this.#buffer.size > 0) resolve(this.#take());
    else if (error) reject(error.reason);
    else resolve({ done: true, value: undefined });
  }

  /**
   * Takes the oldest waiting change. Values are decoded only here, so changes that were coalesced
   * cost no decoding.
   */
  #take(): IteratorYieldResult<Change<V>> {
    const first = this.#buffer.take();
    if (!first) throw new Error('no change is waiting');
    const [key, { value, previous, version: _, ...rest }] = first;
    return {
      done: false,
      value: { key, value: fromBytes<V>(value, this.#files), previous: fromBytes<V>(previous, this.#files), ...rest },
    };
  }
}

/** The streams of a store that have not ended. */
export class ChangeStreams {
  /** Each with its gap filler, if the store is shared with other tabs. */
  readonly #streams = new Map<LiveStream, GapFiller | undefined>();
  readonly #watched: WatchedPrefixes;
  readonly #catchUp: CatchUp | undefined;

  /** @param catchUp `undefined` if no other tab can become the leader */
  constructor(watched: WatchedPrefixes, catchUp: CatchUp | undefined) {
    this.#watched = watched;
    this.#catchUp = catchUp;
  }

  open<V>(prefix: string, signal: AbortSignal | undefined, files: FileSource): ChangeStream<V> {
    let unwatch = () => {};
    const stream = new ChangeStream<V>(prefix, signal, files, (endedStream) => {
      this.#streams.delete(endedStream);
      unwatch();
    });
    if (!stream.hasEnded) {
      unwatch = this.#watched.add(prefix);
      this.#streams.set(stream, this.#catchUp && new GapFiller(stream, this.#catchUp));
    }
    return stream;
  }

  onHostEvent(event: HostEvent): void {
    for (const [stream, gapFiller] of this.#streams) {
      if (event.event === 'reopened') gapFiller?.onReopened();
      else if (event.event !== 'changed') return;
      else if (gapFiller) gapFiller.onChanged(event);
      else stream.push(event);
    }
  }

  /** Ends all streams. Their loops finish after `close`, and throw any other reason. */
  end(reason: GossipStoreError): void {
    for (const stream of [...this.#streams.keys()]) {
      if (reason.code === 'Closed') stream.end();
      else stream.fail(reason);
    }
  }
}
