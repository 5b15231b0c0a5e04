/**
 * Sends the writes that a page makes in one turn to the engine together, as few transactions. One
 * call costs as much as some ten writes, and so does the message to the other members.
 */
import { pack } from '../codec/packed-values.js';
import type { HostEvent, Reply, Request } from './host.js';
import type { LocalHost } from './local-host.js';
import type { EngineHost } from './registry.js';

/**
 * The highest size of a transaction of collected writes: keys in characters and values in bytes.
 * Gossip carries it whole, with room for its header. A longer value gets a transaction of its own.
 */
const TRANSACTION_BYTES_MAX = 32 * 1024;

/** The highest number of writes in such a transaction; each has a header, too. */
const WRITES_MAX = 256;

const RESOLVED = Promise.resolve();

type TransactRequest = Extract<Request, { call: 'transact' }>;

export class WriteBuffer implements EngineHost {
  readonly #host: EngineHost;
  #keys: string[] = [];
  #values: (Uint8Array | null)[] = [];
  #bytes = 0;
  /**
   * Whether the collected writes are deletions. They are kept apart, because a storage that is full
   * still accepts transactions that only delete.
   */
  #hasDeletes = false;
  /** The reply to the collected writes. */
  #reply: Promise<number> | undefined;
  #resolve: (revision: number) => void = () => {};
  #reject: (failure: unknown) => void = () => {};
  readonly #boundFlush = () => this.#flush();

  constructor(host: EngineHost) {
    this.#host = host;
  }

  get hasEnded(): boolean {
    return this.#host.hasEnded;
  }

  get local(): LocalHost | undefined {
    return this.#host.local;
  }

  subscribe(listener: (event: HostEvent) => void): () => void {
    return this.#host.subscribe(listener);
  }

  call<R extends Request>(request: R): Promise<Reply<R>> {
    const isBuffered = request.call === 'transact' && this.#tryBuffer(request);
    if (isBuffered) return this.#reply as Promise<Reply<R>>;
    // Calls take effect in the order in which they are made.
    this.#flush();
    return this.#host.call(request);
  }

  /**
   * Adds writes to the collected ones. Returns false for those that may fail alone, or that must be
   * one transaction.
   */
  #tryBuffer({ keys, values, contexts, expected }: TransactRequest): boolean {
    const [key] = keys;
    if (key === undefined || keys.length > 1 || contexts || expected || 'bytes' in values) return false;
    const [value] = values;
    if (typeof value === 'number' || value === undefined) return false;
    const size = key.length + (value?.length ?? 0);
    if (size > TRANSACTION_BYTES_MAX) return false;
    const isFull = this.#bytes + size > TRANSACTION_BYTES_MAX || this.#keys.length === WRITES_MAX;
    if (isFull || this.#hasDeletes !== (value === null)) this.#flush();
    if (!this.#reply) {
      this.#reply = new Promise((resolve, reject) => {
        this.#resolve = resolve;
        this.#reject = reject;
      });
      // In a browser `queueMicrotask` takes as long as a write.
      RESOLVED.then(this.#boundFlush);
    }
    this.#hasDeletes = value === null;
    this.#keys.push(key);
    this.#bytes += size;
    this.#values.push(value);
    return true;
  }

  #flush(): void {
    if (!this.#reply) return;
    const [keys, values, bytes] = [this.#keys, this.#values, this.#bytes];
    this.#keys = [];
    this.#values = [];
    this.#bytes = 0;
    this.#reply = undefined;
    // Read before the call, because an error listener may write during it.
    const [resolve, reject] = [this.#resolve, this.#reject];
    const packed = keys.length > 1 ? pack(values, bytes) : values;
    this.#host.call({ call: 'transact', keys, values: packed }).then(resolve, reject);
  }
}
