/** Turns the counts of the engine, and the rows that only the tab can read, into groups. */
import { areEqual } from '../data/codec/equal.js';
import { fromBytes } from '../data/codec/payload.js';
import type { FileSource } from '../data/values/stored-file.js';
import type { Projection } from '../views/view.js';
import { isList } from './condition.js';
import type { CONDITIONS, Query } from './query.js';
import { compareBytes, sortKey } from './sort-key.js';

/** Which rows the groups count. */
export type GroupsQuery<T> = Pick<Query<T>, (typeof CONDITIONS)[number]>;

/** The key of a group, for a field of the type `V`. `null` stands for a missing value, too. */
export type GroupOf<V> = V extends ReadonlySet<infer E> | readonly (infer E)[] ? E : V extends undefined ? null : V;

type Groups = ReadonlyMap<unknown, number>;

/** Returns the projection of a window whose items are the grouped values of its rows, in lists. */
export function groupsProjection(files: FileSource): Projection<Groups, unknown> {
  let last: Groups = new Map();
  const all: Projection<Groups, unknown>['all'] = (entries, counted) => {
    // Equal objects, such as dates, are one group. Long texts may share their sort key.
    const groups = new Map<unknown, { readonly value: unknown; readonly key: string; count: number }>();
    const identityOf = (value: unknown) => (typeof value === 'string' ? `"${value}` : sortKey(value));
    const add = (value: unknown, count: number) => {
      const group = groups.get(identityOf(value)) ?? { value: value ?? null, key: sortKey(value), count: 0 };
      group.count += count;
      groups.set(identityOf(value), group);
    };
    for (const [bytes, count] of counted?.groups ?? []) add(fromBytes(bytes, files), count);
    for (const { item } of entries) {
      const [value] = item as [unknown];
      const members = isList(value) ? new Map(Array.from(value, (one) => [identityOf(one), one])).values() : [value];
      for (const member of members) add(member, 1);
    }
    const sorted = [...groups.values()].sort((a, b) => compareBytes(a.key, b.key));
    const before = [...last];
    const isSame = ({ value, count }: (typeof sorted)[number], at: number) =>
      before[at]?.[1] === count && areEqual(before[at][0], value);
    if (sorted.length !== before.length || !sorted.every(isSame))
      last = new Map(sorted.map(({ value, count }) => [value, count]));
    return last;
  };
  return { all };
}
