/** Requests for the tests of hosts and queues. */
import type { RequestOf } from '../ts/hosts/requests/host.js';
import { put } from '../ts/hosts/requests/operation.js';

/** Returns the request of `set`, or that of `delete` if there is no value. */
export function write(key: string, value?: Uint8Array): RequestOf<'write'> {
  return { call: 'write', operations: [put(key, value)], isAtomic: false, isUndoable: false, time: 0 };
}
