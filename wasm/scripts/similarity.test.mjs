import assert from 'node:assert/strict';
import { test } from 'node:test';
import { orderBySimilarity } from './similarity.mjs';

const order = (...texts) => orderBySimilarity(texts.map((text) => Buffer.from(text)));

test('puts similar strings side by side', () => {
  assert.deepEqual(order('a red apple', 'the blue sky', 'two red apples', 'a blue sky'), [0, 2, 1, 3]);
});

test('keeps every string once, also empty and equal ones', () => {
  assert.deepEqual(order('', 'the same', 'x', 'the same', '').sort(), [0, 1, 2, 3, 4]);
  assert.deepEqual(order(), []);
});
