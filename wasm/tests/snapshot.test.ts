/** The copy that a long batch takes of the items that it encodes later. */
import { runInNewContext } from 'node:vm';
import { add } from '@gossipstore/core';
import { expect, it } from 'vitest';
import { snapshot } from '../ts/data/codec/snapshot.js';

it.each([
  ['this realm', {}],
  ['another realm', runInNewContext('({})')],
  ['no prototype', Object.create(null)],
])('keeps the operator in an object of %s', (_, change) => {
  const [tags, list] = [add('a'), [1]];
  const copy = snapshot(Object.assign(change, { tags, list }));
  list.push(2);
  expect(copy.tags).toBe(tags);
  expect(copy.list).toEqual([1]);
});
