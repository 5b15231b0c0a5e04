/** Operations that keep their place among the calls, but cannot be sent yet. */

import type { Prepare } from '../calls/scheduler.js';
import type { Files } from '../files/files.js';
import type { WriteOperation } from '../gossipstore.js';
import type { RequestOf } from '../hosts/requests/host.js';
import { prepareFiles } from './file-writes.js';

const postponed = new WeakMap<WriteOperation, Promise<WriteOperation>>();

/** Has `complete` sent in place of an operation. If it rejects, so does the whole request. */
export function postpone(operation: WriteOperation, complete: Promise<WriteOperation>): WriteOperation {
  // It is awaited only when the request has its turn.
  complete.catch(() => {});
  postponed.set(operation, complete);
  return operation;
}

/** Returns the step that completes the operations and adds the files of a write, if any. */
export function prepareWrite(request: RequestOf<'write'>, files: Files): Prepare<RequestOf<'write'>> | undefined {
  if (!request.operations.some((operation) => postponed.has(operation))) return prepareFiles(request, files);
  return async (earlier) => {
    const all = request.operations.map((operation) => postponed.get(operation) ?? operation);
    const complete = { ...request, operations: await Promise.all(all).finally(() => earlier) };
    return prepareFiles(complete, files)?.(earlier) ?? complete;
  };
}
