/** The data that a call depends on or changes. Calls whose scopes overlap keep their order. */
import type { RowQueryRequest, WriteRequest } from '../../gossipstore.js';
import { rowKey, targetsOf } from './operation.js';
import { collectionPrefix, covers } from './prefixes.js';

/** Single keys and rows, or all under some prefixes. */
export type Scope = readonly string[] | { readonly prefixes: readonly string[] };

export const everything = (): Scope => ({ prefixes: ['', '\0'] });
export const ofKey = ({ key }: { key: string }): Scope => [key];
export const ofKeys = ({ keys }: { keys: readonly string[] }): Scope => keys;
export const ofRow = ({ collection, id }: { collection: string; id: string }): Scope => [rowKey(collection, id)];
export const ofPrefix = ({ prefix = '' }: { prefix?: string | undefined }): Scope => ({ prefixes: [prefix] });

export const ofCollection = ({ collection }: { collection: string }): Scope => ({
  prefixes: [collectionPrefix(collection)],
});

export function ofQuery({ collection, filter, columns, from, until }: RowQueryRequest): Scope {
  const listed = filter && 'field' in filter && filter.field[0][0] === 'id' ? filter.field[1].ranges : undefined;
  const ranges = listed ?? (columns.length === 0 ? [[from, until] as const] : undefined);
  // A position is the id itself if that is ASCII.
  const areIds = ranges?.every(([first, after]) => after === `${first}\0` && /^[ -~]+$/.test(first));
  return ranges && areIds ? ranges.map(([id]) => rowKey(collection, id)) : ofCollection({ collection });
}

export function ofWrite({ operations, expectedKeys = [], expectedRows = [] }: WriteRequest): Scope {
  if (operations.some((operation) => 'undo' in operation)) return everything();
  const rows = expectedRows.map(([collection, id]) => rowKey(collection, id));
  return [...operations.flatMap(targetsOf), ...expectedKeys.map(([key]) => key), ...rows];
}

function overlap(one: Scope, other: Scope): boolean {
  if (!('prefixes' in one)) return one.some((key) => includes(other, key));
  if (!('prefixes' in other)) return overlap(other, one);
  return overlap(one.prefixes, other) || overlap(other.prefixes, one);
}

/** Returns a test of whether other scopes overlap with this one. */
export function overlapsWith(scope: Scope): (other: Scope) => boolean {
  if ('prefixes' in scope) return (other) => overlap(scope, other);
  const keys = new Set(scope);
  return (other) => ('prefixes' in other ? overlap(scope, other) : other.some((key) => keys.has(key)));
}

function includes(scope: Scope, key: string): boolean {
  return 'prefixes' in scope ? scope.prefixes.some((prefix) => covers(prefix, key)) : scope.includes(key);
}
