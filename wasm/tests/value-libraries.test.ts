/**
 * Values from state libraries: proxies and subclasses that store their contents in another place
 * than the built-in class.
 */

import { runInNewContext } from 'node:vm';
import { reactive, readonly, shallowReactive } from '@vue/reactivity';
import { enableMapSet, produce } from 'immer';
import { observable } from 'mobx';
import { describe, expect, it } from 'vitest';
import { decodeValue, encodeValue } from '../ts/data/codec/codec.js';
import { difference } from './difference.js';

enableMapSet();

const stored = (value: unknown) => decodeValue(encodeValue(value));

/** Returns a new object each time, because the libraries modify the objects that they wrap. */
const state = () => ({
  items: new Map<string, unknown>([
    ['a', 1],
    ['nested', new Map([['deep', new Set([{ id: 1 }])]])],
  ]),
  tags: new Set<unknown>(['x', new Set(['y'])]),
  list: [{ done: false }, new Map([[1, [2]]])],
  at: new Date(5),
  bytes: Uint8Array.of(1, 2),
});

function expectStored(value: unknown, expected: unknown = state()): void {
  expect(difference(stored(value), expected)).toBeUndefined();
}

describe('Immer', () => {
  it('stores the current state of a draft, before and after changes', () => {
    const result = produce(state(), (draft) => {
      expectStored(draft);
      draft.items.set('b', 2);
      draft.items.delete('a');
      draft.tags.add('z');
      const expected = state();
      expected.items.set('b', 2);
      expected.items.delete('a');
      expected.tags.add('z');
      expectStored(draft, expected);
      expectStored(draft.items, expected.items);
      expectStored(draft.tags, expected.tags);
    });
    expect(result.items.size).toBe(2);
  });
});

describe('Vue', () => {
  it.each([
    ['reactive', reactive],
    ['shallowReactive', shallowReactive],
    ['readonly', readonly],
    ['readonly of reactive', (value: object) => readonly(reactive(value))],
  ])('stores %s state', (_name, wrap) => {
    const wrapped = wrap(state()) as ReturnType<typeof state>;
    expectStored(wrapped);
    expectStored(wrapped.items, state().items);
    expectStored(wrapped.tags, state().tags);
  });
});

describe('MobX', () => {
  it('stores observable state', () => {
    const wrapped = observable(state());
    expectStored(wrapped);
    wrapped.items.set('b', 2);
    expectStored(wrapped.items, new Map([...state().items, ['b', 2]]));
    expectStored(observable.set([1, 2]), new Set([1, 2]));
    expectStored(observable.box(new Map([[1, 2]])).get(), new Map([[1, 2]]));
  });
});

it('stores collections from another realm', () => {
  const foreign = runInNewContext(
    '({ map: new Map([["a", new Set([1])]]), at: new Date(5), bytes: Uint8Array.of(1) })',
  );
  expectStored(foreign, { map: new Map([['a', new Set([1])]]), at: new Date(5), bytes: Uint8Array.of(1) });
});

describe('a collection whose size differs from its number of entries', () => {
  class Hidden extends Map<string, number> {
    override get size() {
      return 2;
    }
  }
  class Endless extends Set<number> {
    override get size() {
      return 2;
    }
    override *[Symbol.iterator](): SetIterator<number> {
      for (let i = 0; ; i++) yield i;
    }
  }

  it.each([
    ['fewer', () => new Hidden([['a', 1]])],
    ['more', () => new Hidden(Object.entries({ a: 1, b: 2, c: 3 }))],
    ['endlessly many', () => new Endless()],
  ])('is refused: %s', (_name, make) => {
    expect(() => encodeValue({ items: make() })).toThrow(/^value\.items.* has a wrong size/);
  });
});
