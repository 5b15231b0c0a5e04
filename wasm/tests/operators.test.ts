/**
 * The tab applies an operator to show it at once, and the engine applies it to store it. Both must
 * give the results of `vectors/operators.json`. A vector without `before` or `after` has no such
 * field, and an object with one of the `TAGS` stands for a value that JSON lacks.
 */
import { readFileSync } from 'node:fs';
import * as api from '@gossipstore/core';
import { describe, expect, it } from 'vitest';
import { applyEdit, toEdit } from '../ts/collections/edit.js';
import { encodeValue } from '../ts/data/codec/codec.js';
import { member, withRows } from './store.js';

interface Vector {
  readonly name: string;
  readonly default?: unknown;
  readonly before?: unknown;
  readonly kind: string;
  readonly argument: never;
  readonly after?: unknown;
  readonly error?: string;
}

const TAGS: Record<string, (content: never) => unknown> = {
  $set: (elements: unknown[]) => new Set(elements.map(revive)),
  $date: (time: number) => new Date(time),
  $bigint: BigInt,
  $undefined: () => undefined,
};

const OPERATORS: Record<string, (argument: never) => unknown> = {
  set: (value: unknown) => value,
  confirm: api.confirmed,
  increment: api.increment,
  assign: api.assign,
  add: (elements: string[]) => api.add(...elements),
  remove: (elements: string[]) => api.remove(...elements),
};

/** The reviver of `JSON.parse` would drop the properties that are `undefined`. */
function revive(value: unknown): unknown {
  if (typeof value !== 'object' || value === null) return value;
  if (Array.isArray(value)) return value.map(revive);
  const entries = Object.entries(value);
  const [tag = '', content] = entries[0] ?? [];
  if (Object.hasOwn(TAGS, tag)) return TAGS[tag]?.(content as never);
  return Object.fromEntries(entries.map(([name, property]) => [name, revive(property)]));
}

const vectors = revive(
  JSON.parse(readFileSync(new URL('vectors/operators.json', import.meta.url), 'utf8')),
) as Vector[];

describe.each(vectors)('$name', (vector) => {
  const { before, after, error } = vector;
  const change = () => OPERATORS[vector.kind]?.(vector.argument);

  async function check(apply: () => unknown): Promise<void> {
    const result = Promise.resolve().then(apply);
    if (error) return expect(result).rejects.toMatchObject({ code: error });
    expect(await result).toEqual(after);
    // The encoding also has the order of a set.
    expect(encodeValue([await result])).toEqual(encodeValue([after]));
  }

  it('in the tab', () => check(() => applyEdit('before' in vector ? before : vector.default, toEdit('a', change()))));

  it('in the engine', async () => {
    const definition = api.defineCollection(api.typed<object>(), { defaults: { a: vector.default } } as never);
    const rows = (await withRows(await member(), definition as never)).rows as unknown as api.Collection;
    await rows.insert({ id: 'r', a: before });
    // Without a view or a validator, the tab applies nothing.
    await check(() => rows.update('r', { a: change() }).then(async () => (await rows.get('r'))?.a));
  });
});
