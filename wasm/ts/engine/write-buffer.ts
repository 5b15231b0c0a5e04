/**
 * Sends the writes that a page makes in one turn to the engine together, as few transactions. One
 * call costs as much as some ten writes, and so does the message to the other members.
 */
import { pack } from '../codec/packed-values.js';
import type { WriteOperation } from '../gossipstore.js';
import type { EngineHost } from '../openings/registry.js';
import type { HostEvent, Reply, Request, WriteReply } from './host.js';
import type { LocalHost } from './local-host.js';
import { sizeOf, targetOf } from './operation.js';
import type { StoreState } from './store-state.js';

/**
 * The highest size of a transaction of collected writes: keys in characters and values in bytes.
 * Gossip carries it whole, with room for its header. A longer value gets a transaction of its own.
 */
const TRANSACTION_BYTES_MAX = 32 * 1024;

/** The highest size of collected writes to one row or key. They mostly replace each other. */
const SAME_TARGET_BYTES_MAX = 8 * 1024 * 1024;

/** The highest number of writes in such a transaction; each has a header, too. */
const WRITES_MAX = 256;

const RESOLVED = Promise.resolve();

type TransactRequest = Extract<Request, { call: 'transact' }>;
type WriteRequest = Extract<Request, { call: 'write' }>;

/** Writes that are sent together. */
class Collected<T> {
  /**
   * Writes of different kinds are kept apart: those of different undo steps, and deletions, because
   * a storage that is full still accepts transactions that only delete.
   */
  readonly kind: string;
  readonly keys: string[] = [];
  readonly values: (Uint8Array | null)[] = [];
  readonly operations: WriteOperation[] = [];
  /** The last request, if these are operations. */
  last: WriteRequest | undefined;
  bytes = 0;
  readonly reply: Promise<T>;
  resolve: (reply: T) => void = () => {};
  reject: (failure: unknown) => void = () => {};

  constructor(kind: string) {
    this.kind = kind;
    this.reply = new Promise((resolve, reject) => {
      this.resolve = resolve;
      this.reject = reject;
    });
  }
}

export class WriteBuffer implements EngineHost {
  readonly #host: EngineHost;
  #collected: Collected<unknown> | undefined;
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

  get state(): StoreState | undefined {
    return this.#host.state;
  }

  subscribe(listener: (event: HostEvent) => void): () => void {
    return this.#host.subscribe(listener);
  }

  call<R extends Request>(request: R): Promise<Reply<R>> {
    const reply =
      request.call === 'transact' ? this.#addKey(request) : request.call === 'write' && this.#addOperation(request);
    if (reply) return reply as Promise<Reply<R>>;
    // Calls take effect in the order in which they are made.
    this.#flush();
    return this.#host.call(request);
  }

  /** Collects a write, unless it may fail alone or must be one transaction. */
  #addKey({ keys, values, contexts, expected }: TransactRequest): Promise<unknown> | undefined {
    const [key] = keys;
    if (key === undefined || keys.length > 1 || contexts || expected || 'bytes' in values) return undefined;
    const [value] = values;
    if (typeof value === 'number' || value === undefined) return undefined;
    const size = key.length + (value?.length ?? 0);
    if (size > TRANSACTION_BYTES_MAX) return undefined;
    const collected = this.#makeRoom(value ? 'put' : 'delete', size, TRANSACTION_BYTES_MAX);
    collected.keys.push(key);
    collected.values.push(value);
    return collected.reply;
  }

  /** Collects a request of one operation, which fails without affecting the others. */
  #addOperation(request: WriteRequest): Promise<WriteReply> | undefined {
    const [operation, another] = request.operations;
    if (!operation || another || request.isAtomic) return undefined;
    const isDelete = 'delete' in operation || ('put' in operation && !operation.put[1]);
    const last = this.#collected?.operations.at(-1);
    const bytesMax = last && targetOf(last) === targetOf(operation) ? SAME_TARGET_BYTES_MAX : TRANSACTION_BYTES_MAX;
    const collected = this.#makeRoom(`${isDelete} ${request.undoStep}`, sizeOf(operation), bytesMax);
    const index = collected.operations.push(operation) - 1;
    collected.last = request;
    return (collected.reply as Promise<WriteReply>).then((reply) => {
      return reply.failures.length === 0
        ? reply
        : { ...reply, failures: reply.failures.filter(([at]) => at === index) };
    });
  }

  /** Returns the collected writes, after sending those that another write cannot join. */
  #makeRoom(kind: string, size: number, bytesMax: number): Collected<unknown> {
    let collected = this.#collected;
    const count = collected ? collected.keys.length + collected.operations.length : 0;
    if (collected?.kind !== kind || collected.bytes + size > bytesMax || count === WRITES_MAX) {
      // A listener may have written during the call.
      while (this.#collected) this.#flush();
      collected = new Collected(kind);
      this.#collected = collected;
      // In a browser `queueMicrotask` takes as long as a write.
      RESOLVED.then(this.#boundFlush);
    }
    collected.bytes += size;
    return collected;
  }

  #flush(): void {
    if (!this.#collected) return;
    const { keys, values, operations, last, bytes, resolve, reject } = this.#collected;
    this.#collected = undefined;
    const request: Request = last
      ? { ...last, operations }
      : { call: 'transact', keys, values: keys.length > 1 ? pack(values, bytes) : values };
    this.#host.call(request).then(resolve, reject);
  }
}
