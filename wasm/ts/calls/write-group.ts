/**
 * Collects the single writes that the application makes without an `await` in between, and sends
 * them to the engine as one transaction. A call of the engine, and the message to the other
 * members, each have a fixed cost of about ten writes.
 */
import { Packer } from '../data/codec/packed-values.js';
import type { WriteOperation } from '../gossipstore.js';
import type { RequestOf, StoreHost, WriteReply } from '../hosts/requests/host.js';
import { isDelete, type Put, puts, sizeOf, targetOf } from '../hosts/requests/operation.js';

/**
 * The highest size of a group: keys in characters and values in bytes. Gossip carries it whole,
 * with room for its header. A longer value gets a transaction of its own.
 */
const BYTES_MAX = 32 * 1024;

/**
 * The limit instead of `BYTES_MAX` for a write to the same row or key as the previous one. Such
 * writes mostly replace each other, so the transaction is usually much smaller than their sum.
 */
const SAME_TARGET_BYTES_MAX = 8 * 1024 * 1024;

/** The highest number of writes in a group; each has a header, too. */
const WRITES_MAX = 256;

/** The most bytes of values that are packed. Packing copies them, which doubles the memory. */
const PACKED_BYTES_MAX = 8 * 1024 * 1024;

export class WriteGroup {
  readonly #operations: WriteOperation[] = [];
  #last: RequestOf<'write'>;
  #bytes = 0;
  #resolve: (reply: Promise<WriteReply>) => void = () => {};
  readonly #reply = new Promise<WriteReply>((resolve) => (this.#resolve = resolve));
  /** Simple puts share one promise, because thousands would take longer than the writes. */
  #sharedReply: Promise<WriteReply> | undefined;

  constructor(first: RequestOf<'write'>) {
    this.#last = first;
  }

  /** Adds a request of one operation and returns its reply, or `undefined` if it does not fit. */
  add(request: RequestOf<'write'>): Promise<WriteReply> | undefined {
    const operation = request.operations[0] as WriteOperation;
    const bytes = this.#bytes + sizeOf(operation);
    const isAlike = request.undoStep === this.#last.undoStep && request.histories === this.#last.histories;
    if (!isAlike || !this.#fits(operation, bytes)) return undefined;
    const index = this.#operations.push(operation) - 1;
    this.#last = request;
    this.#bytes = bytes;
    if (!isSimplePut(operation)) return this.#replyTo(index);
    this.#sharedReply ??= this.#replyTo(index);
    return this.#sharedReply;
  }

  sendTo(host: StoreHost): void {
    this.#resolve(host.call(packed({ ...this.#last, operations: this.#operations })));
  }

  #fits(operation: WriteOperation, bytes: number): boolean {
    const previous = this.#operations.at(-1);
    if (!previous) return true;
    // Deletes are not mixed with other writes. A full storage accepts only transactions that just
    // delete, so a put in the group would make the deletes fail, too.
    if (isDelete(operation) !== isDelete(previous) || this.#operations.length === WRITES_MAX) return false;
    return bytes <= BYTES_MAX || (bytes <= SAME_TARGET_BYTES_MAX && targetOf(operation) === targetOf(previous));
  }

  #replyTo(index: number): Promise<WriteReply> {
    return this.#reply.then((reply) => {
      if (reply.failures.length === 0) return reply;
      const own = reply.failures.filter(([at]) => at === index);
      return { ...reply, failures: own.map(([, failure]) => [0, failure]) };
    });
  }
}

/** Encodes the operations of a request as columns, if all are simple puts. */
export function packed(request: RequestOf<'write'>): RequestOf<'write'> {
  const { operations } = request;
  if (!operations.every(isSimplePut)) return request;
  const bytes = operations.reduce((sum, { put }) => sum + (put[1]?.length ?? 0), 0);
  if (operations.length <= 1 || bytes > PACKED_BYTES_MAX) return { ...request, isAtomic: true };
  const values = new Packer(bytes);
  for (const { put } of operations) {
    if (put[1]) values.append(put[1], put[1].length);
    else values.delete();
  }
  return { ...request, isAtomic: true, operations: [puts(operations.map(targetOf), values.take())] };
}

/** Returns whether this is a short put or a delete without options. Those never fail alone. */
function isSimplePut(operation: WriteOperation): operation is Put {
  if (!('put' in operation)) return false;
  const [, value, context, ttl] = operation.put;
  return !context && ttl === undefined && (value?.length ?? 0) <= BYTES_MAX;
}
