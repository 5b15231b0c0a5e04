/** A counter that several replicas can increment at the same time. */
import { invalidOptions } from '../check.js';
import { fromBytes, UnreadableValue } from '../codec/payload.js';
import { GossipStoreError } from '../errors.js';
import type { ValueBytes } from '../gossipstore.js';

/** The operations that a counter needs from its store. */
interface CounterAccess {
  /** Resolves when the addition is durable. */
  add(amount: number): Promise<unknown>;
  /** Reads the key's encoded value. */
  read(): Promise<ValueBytes | undefined>;
}

/**
 * An integer under a key, which starts at 0. Concurrent additions by several replicas, online or
 * not, are summed: none is lost and none counts twice.
 *
 * `get`, `entries` and `changes` show it as the number that `value` returns. `set` and `delete`
 * supersede the additions that this replica has seen. If another replica adds concurrently, that
 * addition remains, and so do its others since it last opened the store or went offline.
 */
export class Counter {
  readonly #access: CounterAccess;
  /** The key under which the counter is stored. */
  readonly key: string;

  /** @internal */
  constructor(key: string, access: CounterAccess) {
    this.key = key;
    this.#access = access;
  }

  /**
   * Adds an integer, 1 by default. Resolves when that is durable on this device; it is sent to
   * peers at the same time. Rejects with `NotACounter` if the key holds another value, and with
   * `CounterOverflow` if the total that this replica has added would exceed 64 bits.
   */
  async increment(by = 1): Promise<void> {
    await this.#access.add(checkAmount('increment', by));
  }

  /** Subtracts an integer, 1 by default. As `increment(-by)`. */
  async decrement(by = 1): Promise<void> {
    await this.#access.add(-checkAmount('decrement', by));
  }

  /**
   * Returns the sum of all additions that this replica has received, or 0 if there are none.
   * Rejects with `NotACounter` if the key holds another value, and with `CounterOverflow` if the
   * sum is beyond 2^53.
   */
  async value(): Promise<number> {
    const value = fromBytes<unknown>(await this.#access.read());
    if (value === undefined) return 0;
    if (Number.isSafeInteger(value)) return value as number;
    if (value instanceof UnreadableValue && value.bytes && isInteger(value.bytes)) {
      const message = `the counter '${this.key}' is beyond 2^53, where JavaScript cannot tell integers apart; decrement it, or delete the key`;
      throw new GossipStoreError('CounterOverflow', message);
    }
    const message = `the key '${this.key}' holds a value that is not a counter; delete it first, or count under another key`;
    throw new GossipStoreError('NotACounter', message);
  }

  /** Keeps Vue from wrapping this in a proxy, which could not reach private fields. */
  get [Symbol.toStringTag](): string {
    return 'Counter';
  }
}

function checkAmount(method: string, by: number): number {
  if (Number.isSafeInteger(by)) return by;
  const actual = typeof by === 'number' ? String(by) : `of type ${typeof by}`;
  throw invalidOptions(method, `\`by\` is ${actual}; pass an integer between -(2^53 - 1) and 2^53 - 1`);
}

/** Returns whether the first byte of a CBOR encoding is that of an integer: major type 0 or 1. */
function isInteger(bytes: Uint8Array): boolean {
  return bytes[0] !== undefined && bytes[0] >> 5 <= 1;
}
