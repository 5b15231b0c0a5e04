/** Helpers for the tests of the value codec. */
import { inspect } from 'node:util';
import { expect } from 'vitest';
import { GossipStoreError } from '../ts/basics/errors.js';
import { difference } from './difference.js';

export const hex = (bytes: Uint8Array) => Buffer.from(bytes).toString('hex');
export const fromHex = (digits: string) =>
  Uint8Array.from(digits.match(/\w\w/g) ?? [], (pair) => Number.parseInt(pair, 16));

export function expectSame(actual: unknown, expected: unknown): void {
  const found = difference(actual, expected);
  if (found !== undefined) throw new Error(`${found} differs: ${inspect(actual)} is not ${inspect(expected)}`);
}

/** Runs `action`, which must throw a `GossipStoreError`, and returns the error. */
export function failure(action: () => unknown): GossipStoreError {
  try {
    action();
  } catch (error) {
    expect(error).toBeInstanceOf(GossipStoreError);
    return error as GossipStoreError;
  }
  throw new Error('nothing was thrown');
}
