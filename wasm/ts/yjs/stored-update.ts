/**
 * The entries of a Yjs document. An update is stored under `name/ID`. One that is too long for a
 * value is split into `name/ID.1-3`, `name/ID.2-3` and so on.
 */

import { Coverage } from './coverage.js';

/** The longest part of an update: half the limit of a value. */
const PART_BYTES_MAX = 8 * 1024 * 1024;

/** The end of a key that a provider has written. */
const KEY_END = /^([\dA-Z]{22})(?:\.(\d+)-(\d+))?$/;

export type Entries = readonly (readonly [key: string, part: Uint8Array])[];

export class StoredUpdate {
  readonly id: string;
  readonly entries: Entries;
  #coverage: Coverage | undefined;

  constructor(id: string, entries: Entries) {
    this.id = id;
    this.entries = entries;
  }

  /** Returns the entries for a new update. */
  static create(prefix: string, id: string, update: Uint8Array): StoredUpdate {
    const count = Math.ceil(update.length / PART_BYTES_MAX);
    const toEntry = (_: unknown, i: number) =>
      [`${prefix}${id}.${i + 1}-${count}`, update.subarray(i * PART_BYTES_MAX, (i + 1) * PART_BYTES_MAX)] as const;
    return new StoredUpdate(id, count > 1 ? Array.from({ length: count }, toEntry) : [[prefix + id, update]]);
  }

  /**
   * Returns the complete updates among the entries under a prefix, by their ids. Deeper keys belong
   * to other documents.
   */
  static findAll(prefix: string, entries: ReadonlyMap<string, unknown>): Map<string, StoredUpdate> {
    const updates = new Map<string, StoredUpdate>();
    const partsById = new Map<string, (readonly [key: string, part: Uint8Array, index: number])[]>();
    for (const [key, value] of entries) {
      const end = key.slice(prefix.length);
      // A value that has not arrived yet is no `Uint8Array` either.
      if (end.includes('/') || !(value instanceof Uint8Array)) continue;
      const [, id = end, index = 1, count = 1] = KEY_END.exec(end) ?? [];
      const parts = partsById.get(id) ?? [];
      partsById.set(id, parts);
      if (parts.push([key, value, Number(index)]) !== Number(count)) continue;
      const sorted = parts.sort((a, b) => a[2] - b[2]).map(([key, part]) => [key, part] as const);
      updates.set(id, new StoredUpdate(id, sorted));
    }
    return updates;
  }

  /** Whether a provider has written it, and so may delete it. */
  get isOwn(): boolean {
    return KEY_END.test(this.id);
  }

  get length(): number {
    return this.entries.reduce((sum, [, part]) => sum + part.length, 0);
  }

  get bytes(): Uint8Array {
    const [first] = this.entries;
    if (first && this.entries.length === 1) return first[1];
    const bytes = new Uint8Array(this.length);
    let offset = 0;
    for (const [, part] of this.entries) {
      bytes.set(part, offset);
      offset += part.length;
    }
    return bytes;
  }

  get coverage(): Coverage {
    this.#coverage ??= Coverage.of(this.bytes);
    return this.#coverage;
  }

  /** Returns whether both have the same values. A view keeps those until their bytes change. */
  isSame({ entries }: StoredUpdate): boolean {
    return entries.length === this.entries.length && entries.every(([, part], i) => part === this.entries[i]?.[1]);
  }
}
