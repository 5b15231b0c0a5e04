/** Makes the bytes of a write's files durable before the write is sent. */

import type { Prepare } from '../calls/scheduler.js';
import { attachedTo, hasAttachments } from '../data/values/attachments.js';
import type { StoredFile } from '../data/values/stored-file.js';
import type { Files } from '../files/files.js';
import type { WriteOperation } from '../gossipstore.js';
import type { RequestOf } from '../hosts/requests/host.js';

type Write = RequestOf<'write'>;

/** Returns the step that adds the new files of a write, or `undefined` if it has none. */
export function prepareFiles(request: Write, files: Files): Prepare<Write> | undefined {
  if (!hasAttachments) return undefined;
  const added = new Set<StoredFile>();
  mapValues(request, (bytes) => {
    for (const file of attachedTo(bytes) ?? []) if (!files.owns(file)) added.add(file);
    return bytes;
  });
  if (added.size === 0) return undefined;
  return async (earlier) => {
    const hashes = await Promise.all([...added].map((file) => files.addChunks(file))).finally(() => earlier);
    const finished = await Promise.all([...added].map((file, i) => files.finish(file, hashes[i] as Uint8Array)));
    const references = new Map([...added].map((file, i) => [file, finished[i]]));
    return mapValues(request, (bytes) => withReferences(bytes, references));
  };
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
    for (at += 1; at < bytes.length && !file.reference.every(isHere);) at += 1;
    copy.set(references.get(file) ?? file.reference, at);
  }
  return copy;
}

/** Returns a request with other encodings in place of those that can have files. */
function mapValues(request: Write, map: (bytes: Uint8Array) => Uint8Array): Write {
  return { ...request, operations: request.operations.map((operation) => mapOperation(operation, map)) };
}

function mapOperation(operation: WriteOperation, map: (bytes: Uint8Array) => Uint8Array): WriteOperation {
  if ('put' in operation) {
    const [key, value, ...rest] = operation.put;
    return { put: [key, value && map(value), ...rest] };
  }
  if ('insert' in operation) {
    const [collection, id, fields, ...rest] = operation.insert;
    return { insert: [collection, id, map(fields), ...rest] };
  }
  if (!('update' in operation || 'upsert' in operation)) return operation;
  const [collection, id, given] = 'update' in operation ? operation.update : operation.upsert;
  const changes = given.map((change) => ({ ...change, value: map(change.value) }));
  return 'update' in operation ? { update: [collection, id, changes] } : { upsert: [collection, id, changes] };
}
