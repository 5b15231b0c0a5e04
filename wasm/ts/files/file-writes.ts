/**
 * Holds a write back until the bytes of its files are durable. Later calls pass it, unless they
 * concern the same key or row.
 */
import { CALL_KINDS, type HostEvent, type Reply, type Request, type StoreHost } from '../engine/host.js';
import { targetOf } from '../engine/operation.js';
import type { WriteOperation } from '../gossipstore.js';
import { attachedTo, hasAttachments } from './attachments.js';
import type { Files } from './files.js';
import type { StoredFile } from './stored-file.js';

/**
 * The data that a call concerns, as prefixes. Two calls conflict if a prefix of one begins with a
 * prefix of the other.
 */
type Scope = readonly string[];

const EVERYTHING: Scope = [''];

interface HeldCall {
  readonly scope: Scope;
  /** Resolves when the call has reached the host, or has failed. */
  readonly sent: Promise<void>;
}

export class FileWrites implements StoreHost {
  readonly #host: StoreHost;
  readonly #files: Files;
  readonly #held = new Set<HeldCall>();

  constructor(host: StoreHost, files: Files) {
    this.#host = host;
    this.#files = files;
  }

  get hasEnded(): boolean {
    return this.#host.hasEnded;
  }

  subscribe(listener: (event: HostEvent) => void): () => void {
    return this.#host.subscribe(listener);
  }

  call<R extends Request>(request: R): Promise<Reply<R>> {
    if (!hasAttachments) return this.#host.call(request);
    const files = new Set<StoredFile>();
    mapValues(request, (bytes) => {
      for (const file of attachedTo(bytes) ?? []) if (!this.#files.owns(file)) files.add(file);
      return bytes;
    });
    if (files.size + this.#held.size === 0) return this.#host.call(request);
    const scope = scopeOf(request);
    const earlier = [...this.#held].filter((held) => overlap(held.scope, scope)).map(({ sent }) => sent);
    return files.size + earlier.length === 0
      ? this.#host.call(request)
      : this.#hold(request, scope, earlier, [...files]);
  }

  async #hold<R extends Request>(
    request: R,
    scope: Scope,
    earlier: readonly Promise<void>[],
    files: readonly StoredFile[],
  ): Promise<Reply<R>> {
    let onSent = () => {};
    // A status may include later writes.
    const held = {
      scope: request.call === 'status' ? [] : scope,
      sent: new Promise<void>((resolve) => (onSent = resolve)),
    };
    this.#held.add(held);
    try {
      const hashes = await Promise.all(files.map((file) => this.#files.addChunks(file))).finally(() =>
        Promise.all(earlier),
      );
      const finished = await Promise.all(files.map((file, i) => this.#files.finish(file, hashes[i] as Uint8Array)));
      const references = new Map(files.map((file, i) => [file, finished[i]]));
      return this.#host.call(mapValues(request, (bytes) => withReferences(bytes, references)));
    } finally {
      this.#held.delete(held);
      onSent();
    }
  }
}

/** Returns an encoding with the final references of its files. */
function withReferences(bytes: Uint8Array, references: ReadonlyMap<StoredFile, Uint8Array | undefined>): Uint8Array {
  const files = attachedTo(bytes);
  if (!files) return bytes;
  const copy = bytes.slice();
  let at = -1;
  // The files are listed in the order of their references, and each begins with a random key.
  for (const file of files) {
    const isHere = (byte: number, i: number) => bytes[at + i] === byte;
    for (at += 1; at < bytes.length && !file.reference.every(isHere); ) at += 1;
    copy.set(references.get(file) ?? file.reference, at);
  }
  return copy;
}

/** Returns a request with other encodings in place of those that can have files. */
function mapValues<R extends Request>(request: R, map: (bytes: Uint8Array) => Uint8Array): R {
  if (request.call === 'write')
    return { ...request, operations: request.operations.map((one) => mapOperation(one, map)) };
  if (request.call !== 'transact' || 'bytes' in request.values) return request;
  return { ...request, values: request.values.map((value) => (value instanceof Uint8Array ? map(value) : value)) };
}

function mapOperation(operation: WriteOperation, map: (bytes: Uint8Array) => Uint8Array): WriteOperation {
  if ('put' in operation) {
    const [key, value, ...rest] = operation.put;
    return { put: [key, value && map(value), ...rest] };
  }
  if ('insert' in operation) {
    const [collection, id, fields, ttl] = operation.insert;
    return { insert: [collection, id, map(fields), ttl] };
  }
  if (!('update' in operation || 'upsert' in operation)) return operation;
  const [collection, id, given] = 'update' in operation ? operation.update : operation.upsert;
  const changes = given.map((change) => ({ ...change, value: map(change.value) }));
  return 'update' in operation ? { update: [collection, id, changes] } : { upsert: [collection, id, changes] };
}

function scopeOf(request: Request): Scope {
  switch (request.call) {
    case 'transact':
      return [...request.keys, ...(request.expected?.keys ?? [])].map(exactly);
    case 'write': {
      if (request.operations.some((operation) => 'undo' in operation)) return EVERYTHING;
      const keys = request.expectedKeys?.map(([key]) => key) ?? [];
      const rows = request.expectedRows?.map(([collection, id]) => `\0${collection}\0${id}`) ?? [];
      return [...request.operations.map(targetOf), ...keys, ...rows].map(exactly);
    }
    case 'get':
      return request.keys.map(exactly);
    case 'has':
    case 'siblings':
    case 'expiry':
      return [exactly(request.key)];
    case 'scan':
    case 'catchUp':
      return [`key ${request.prefix ?? ''}`];
    case 'query': {
      // A position is the id itself if that is ASCII.
      const { collection, columns, from, until } = request;
      const isOneRow = columns.length === 0 && until === `${from}\0` && /^[ -~]+$/.test(from);
      return [`row \0${collection}\0${isOneRow ? until : ''}`];
    }
    case 'status':
    case 'import':
    case 'restore':
    case 'close':
      return EVERYTHING;
    default:
      return ['read', 'write'].includes(CALL_KINDS[request.call]) ? EVERYTHING : [];
  }
}

/** Returns the prefix that stands for one key or row. */
function exactly(target: string): string {
  return `${target.startsWith('\0') ? 'row' : 'key'} ${target}\0`;
}

function overlap(one: Scope, other: Scope): boolean {
  return one.some((a) => other.some((b) => a.startsWith(b) || b.startsWith(a)));
}
