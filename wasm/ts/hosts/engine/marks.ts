/**
 * The marks of a store (PROTOCOL.md, "Marks"). A mark stands for a version vector, which is too
 * large to hand out. So this device keeps a log of the vector's changes, and a mark names a record.
 */
import type { Failure } from '../../basics/errors.js';
import { decodeValue, encodeValue } from '../../data/codec/codec.js';
import type { WasmStore } from '../../gossipstore.js';

/** The lengths of an author, and of a *count*: an author with its last event. */
const AUTHOR_BYTES = 16;
const COUNT_BYTES = 24;

const RECORDS_AT_ONCE = 1_024;

/** How many vectors are kept for the next page of their queries. */
const CACHED_MAX = 8;

/** A random id, that of the record before, and the new counts, with a character for each byte. */
type Entry = readonly [id: string, previous: string, counts: readonly string[]];

export class Marks {
  readonly #engine: () => WasmStore;
  readonly #log: Entry[] = [];
  /** The last count of each author in the log. */
  readonly #counts = new Map<string, string>();
  readonly #vectors = new Map<string, Uint8Array>();
  /** The last use of the log. Each waits for the one before. */
  #turn: Promise<unknown> = Promise.resolve();
  #isLoaded = false;

  /** @param engine throws once the store has ended */
  constructor(engine: () => WasmStore) {
    this.#engine = engine;
  }

  /** Returns a mark for the present state, once that mark is durable. */
  take(): Promise<string> {
    const vector = this.#engine().packedVector();
    return this.#inTurn(async () => {
      const counts: string[] = [];
      for (let at = 0; at < vector.length; at += COUNT_BYTES) {
        const count = String.fromCharCode(...vector.subarray(at, at + COUNT_BYTES));
        if (this.#counts.get(authorOf(count)) !== count) counts.push(count);
      }
      if (counts.length > 0 || this.#log.length === 0) {
        const id = Array.from(crypto.getRandomValues(new Uint32Array(2)), (part) => part.toString(36)).join('');
        const entry: Entry = [id, this.#lastId, counts];
        await this.#engine().saveMark(this.#log.length, encodeValue(entry));
        this.#append(entry);
      }
      return this.#markOf(this.#log.length - 1);
    });
  }

  /** Returns the packed vector of a mark. Rejects unless this device has made it. */
  vectorOf(mark: string): Uint8Array | Promise<Uint8Array> {
    return (
      this.#vectors.get(mark) ??
      this.#inTurn(async () => {
        const [store, number, id] = mark.split('.');
        if (!this.#log[Number(number)] || mark !== this.#markOf(Number(number)))
          throw refusal(id !== undefined && store !== this.#storeId);
        const counts = this.#log.slice(0, Number(number) + 1).flatMap(([, , counts]) => counts);
        const text = [...new Map(counts.map((count) => [authorOf(count), count])).values()].sort().join('');
        const vector = Uint8Array.from(text, (byte) => byte.charCodeAt(0));
        if (this.#vectors.size >= CACHED_MAX) this.#vectors.clear();
        this.#vectors.set(mark, vector);
        return vector;
      })
    );
  }

  get #lastId(): string {
    return this.#log.at(-1)?.[0] ?? '';
  }

  get #storeId(): string {
    return this.#engine().id.slice(0, 8);
  }

  #markOf(number: number): string {
    return `${this.#storeId}.${number}.${this.#log[number]?.[0]}`;
  }

  #inTurn<T>(use: () => Promise<T>): Promise<T> {
    const result = this.#turn.then(() => this.#load()).then(use);
    this.#turn = result.catch(() => {});
    return result;
  }

  /** The log ends before a record that is lost. The marks from there on are refused. */
  async #load(): Promise<void> {
    while (!this.#isLoaded) {
      const end = this.#log.length + RECORDS_AT_ONCE;
      for (const record of await this.#engine().readMarks(this.#log.length, RECORDS_AT_ONCE)) {
        const entry = decodeValue(record) as Entry;
        if (entry[1] === this.#lastId) this.#append(entry);
      }
      this.#isLoaded = this.#log.length < end;
    }
  }

  #append(entry: Entry): void {
    this.#log.push(entry);
    for (const count of entry[2]) this.#counts.set(authorOf(count), count);
  }
}

function authorOf(count: string): string {
  return count.slice(0, AUTHOR_BYTES);
}

function refusal(isOfOtherStore: boolean): Failure {
  const problem = isOfOtherStore
    ? 'is a mark of another store; keep one for each store'
    : 'is damaged, or was not made by this copy of the store; keep marks on their device';
  return { code: 'InvalidOptions', message: `\`changedSince\` ${problem}, and take a new one by \`store.mark()\`` };
}
