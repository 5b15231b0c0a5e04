/** Executes the calls of the kind `read`. */

import { andThen } from '../../basics/platform/and-then.js';
import type { WasmStore } from '../../gossipstore.js';
import { type CallOfKind, hasLocalConditions, type RequestOf } from '../requests/host.js';
import type { LocalConditions } from './local-conditions.js';
import { queryRows, queryWhileLoading } from './row-page.js';

export type ReadRequest = RequestOf<CallOfKind<'read'>>;

/** Returns the reply, or a promise of it. */
export function read(store: WasmStore, request: ReadRequest, local: LocalConditions): unknown {
  switch (request.call) {
    case 'get': {
      const { keys } = request;
      return keys.length === 1 ? andThen(store.get(keys[0] as string), (value) => [value]) : store.getMany(keys);
    }
    case 'has':
      return store.has(request.key);
    case 'siblings':
      return store.siblings(request.key);
    case 'scan':
      return store.scan(request);
    case 'query':
      return hasLocalConditions(request) ? local.query(request) : queryRows(store, request);
    case 'mark':
      return local.marks.take();
    case 'unsent':
      return store.unsentRows(request.collection);
    case 'document':
      return store.document(request.collection, request.id, request.field, request.known);
    case 'catchUp':
      return store.catchUp(request.prefix, request.snapshot, request.keys, Float64Array.from(request.versions));
    case 'export':
      return store.exportSnapshot();
    case 'expiry':
      return store.expiry(request.key);
    case 'beginRestore':
      return store.beginRestore();
    case 'vector':
      return store.vector();
    case 'dots':
      return store.dots(request.key);
    case 'collections':
      return store.collections();
    default:
      // The compiler reports a missing case here.
      return request satisfies never;
  }
}

/** Returns the reply of a store that is not loaded, or `undefined` if it needs to be. */
export async function readFromDisk(store: WasmStore, request: ReadRequest): Promise<unknown> {
  if (request.call === 'get') return Promise.all(request.keys.map((key) => store.getWhileLoading(key)));
  if (request.call === 'has') return (await store.getWhileLoading(request.key)) !== undefined;
  return request.call === 'query' ? queryWhileLoading(store, request) : undefined;
}

/** Returns whether the reply waits until the state that it shows is durable. */
export function mustBeDurable(request: ReadRequest): boolean {
  if (request.call === 'siblings' || request.call === 'query') return !request.isExpected;
  return request.call !== 'export' && request.call !== 'collections';
}
