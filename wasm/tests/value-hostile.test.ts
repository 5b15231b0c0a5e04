/**
 * Hostile bytes for the value codec. They must fail with `ValueCorrupt`, or be exactly the encoding
 * of the value that they decode to.
 */

import { describe, expect, it, vi } from 'vitest';
import { decodeValue, encodeValue } from '../ts/data/codec/codec.js';
import { BIGINT_BYTES_MAX, NESTING_MAX, VALUE_BYTES_MAX } from '../ts/data/codec/format.js';
import { failure, fromHex, hex } from './codec.js';
import { seeds, withSeed } from './random.js';
import { randomValue } from './random-value.js';
import { VALUE_VECTORS } from './value-vectors.js';

// These tests compute a lot, and the machine may be busy.
vi.setConfig({ testTimeout: 60_000 });

describe('hostile bytes', () => {
  it.each([
    ['nothing', ''],
    ['undefined by itself', 'f7'],
    ['trailing bytes', '0000'],
    ['a copy of a stored file', 'a1657e66696c65f5'],
    ['an integer that is cut', '19ff'],
    ['an integer in a longer form', '1817'],
    ['a longer form of two bytes', '1900ff'],
    ['a longer form of four bytes', '1a0000ffff'],
    ['a longer form of eight bytes', '1b00000000ffffffff'],
    ['an integer beyond 2^53', '1b0020000000000000'],
    ['the largest integer', '1bffffffffffffffff'],
    ['a negative integer beyond -2^53', '3b001fffffffffffff'],
    ['reserved information', '1c'],
    ['indefinite text', '7f6161ff'],
    ['indefinite bytes', '5f4101ff'],
    ['an indefinite array', '9f01ff'],
    ['an indefinite map', 'bf616101ff'],
    ['a break', 'ff'],
    ['a simple value', 'e0'],
    ['a simple value of two bytes', 'f8ff'],
    ['a whole number as a float', 'f93c00'],
    ['a whole number as a double', 'fb3ff0000000000000'],
    ['a half as a single', 'fa3fc00000'],
    ['a single as a double', 'fb3ff8000000000000'],
    ['a NaN with a message', 'f97e01'],
    ['a negative NaN', 'f9fe00'],
    ['a single NaN', 'fa7fc00000'],
    ['a double NaN', 'fb7ff8000000000000'],
    ['a single infinity', 'fa7f800000'],
    ['a negative zero of four bytes', 'fa80000000'],
    ['text that is cut', '6261'],
    ['text of 4 GiB', '7affffffff'],
    ['text of 2^53 bytes', '7b001fffffffffffff'],
    ['text that is not UTF-8', '61ff'],
    ['text in an overlong form', '62c080'],
    ['text in an overlong form of three bytes', '63e08080'],
    ['text with half a pair', '63eda080'],
    ['text with a pair as two halves', '66eda0bdedb880'],
    ['text with a stray continuation', '6180'],
    ['text that ends within a character', '62e6b0'],
    ['text beyond Unicode', '64f4908080'],
    ['long text that is not UTF-8', `7864${'61'.repeat(99)}ff`],
    ['WTF-8 that is UTF-8', 'd901114161'],
    ['WTF-8 with a pair as two halves', 'd9011146eda0bdedb880'],
    ['WTF-8 that is cut', 'd9011142eda0'],
    ['WTF-8 that is text', 'd901116161'],
    ['bytes of 4 GiB', '5affffffff'],
    ['an array of 2^32 items', '9affffffff'],
    ['a map of 2^31 pairs', 'ba7fffffff'],
    ['a map of 2^53 pairs', 'bb001fffffffffffff'],
    ['a map that lacks a value', 'a16161'],
    ['a key that is a number', 'a10101'],
    ['a key that is bytes', 'a1416101'],
    ['a key twice', 'a2616101616102'],
    ['keys out of order', 'a2616201616102'],
    ['a longer key first', 'a262616101616201'],
    ['an unknown tag', 'd9270f01'],
    ['a tag with nothing', 'c1'],
    ['a date that is text', 'c1c16161'],
    ['a date of null', 'c1f6'],
    ['a date beyond all dates', 'c11b001fffffffffffff'],
    ['a date that is infinite', 'c1f97c00'],
    ['a date between milliseconds', 'c1fb3f1a36e2eb1c432d'],
    ['a date of -0', 'c1f98000'],
    ['a bigint that is a number', 'c201'],
    ['a bigint with a leading zero', 'c2420001'],
    ['a bigint that is cut', 'c24901'],
    ['a bigint beyond some browsers', `c25a00020001${'01'.repeat(BIGINT_BYTES_MAX + 1)}`],
    ['a Uint16Array of 3 bytes', 'd84543010203'],
    ['a typed array of numbers', 'd840820102'],
    ['a typed array with a big end', 'd841420102'],
    ['a Set that is a map', 'd90102a0'],
    ['a Set with an item twice', 'd90102820101'],
    ['a Set with -0', 'd9010281f98000'],
    ['a Map that is an array', 'd9010380'],
    ['a Map with a key twice', 'd90103a201020103'],
    ['a Set of 2^32 items', 'd901029affffffff'],
  ])('%s', (_name, digits) => {
    const { code, message } = failure(() => decodeValue(fromHex(digits)));
    expect(code).toBe('ValueCorrupt');
    expect(message).toMatch(/these bytes are not a value: .*, at byte \d+ of \d+/);
  });

  it('with deep nesting are rejected quickly', () => {
    for (const byte of [0x81, 0xc1, 0xc2]) {
      expect(failure(() => decodeValue(new Uint8Array(VALUE_BYTES_MAX).fill(byte))).code).toBe('ValueCorrupt');
    }
    for (const item of ['d9010281', 'd90103a1', 'a16161']) {
      const deep = fromHex(item.repeat(100_000));
      expect(failure(() => decodeValue(deep)).code).toBe('ValueCorrupt');
    }
  });

  it('that claim many items at every level do not allocate memory for them', () => {
    // Each level claims as many items as there are remaining bytes.
    const bytes = new Uint8Array(VALUE_BYTES_MAX);
    for (let level = 0; level < NESTING_MAX; level++) {
      bytes[level * 5] = 0x9a;
      new DataView(bytes.buffer).setUint32(level * 5 + 1, bytes.length - level * 5 - 5);
    }
    const before = process.memoryUsage();
    const items = failure(() => decodeValue(bytes));
    const after = process.memoryUsage();
    expect(items.code).toBe('ValueCorrupt');
    expect(after.heapUsed + after.arrayBuffers - before.heapUsed - before.arrayBuffers).toBeLessThan(1024 ** 3);
  });

  it('that are longer than the largest value are rejected without decoding', () => {
    const bytes = new Uint8Array(VALUE_BYTES_MAX + 1);
    expect(failure(() => decodeValue(bytes)).message).toContain('too long');
  });

  it('rejects every truncated value', () => {
    for (const [, value] of VALUE_VECTORS) {
      const bytes = encodeValue(value);
      for (let length = 0; length < bytes.length; length++) {
        expect(failure(() => decodeValue(bytes.subarray(0, length))).code).toBe('ValueCorrupt');
      }
    }
  });

  it('random bytes and damaged values are rejected, or are exactly the encoding of their value', () => {
    for (const seed of seeds(5)) {
      withSeed(seed, (random) => {
        let accepted = 0;
        for (let i = 0; i < 3_000; i++) {
          const bytes = i % 4 === 0 ? randomBytes(random) : damaged(random, encodeValue(randomValue(random)));
          let value: unknown;
          try {
            value = decodeValue(bytes);
          } catch (error) {
            expect(error).toMatchObject({ code: 'ValueCorrupt' });
            continue;
          }
          accepted++;
          expect(hex(encodeValue(value))).toBe(hex(bytes));
        }
        expect(accepted).toBeGreaterThan(100);
      });
    }
  });
});

function randomBytes(random: () => number): Uint8Array {
  return Uint8Array.from({ length: 1 + Math.floor(random() * 12) }, () => Math.floor(random() * 256));
}

function damaged(random: () => number, bytes: Uint8Array): Uint8Array {
  const copy = Uint8Array.from(bytes);
  for (let faults = 1 + Math.floor(random() * 2); faults > 0; faults--) {
    const offset = Math.floor(random() * copy.length);
    copy[offset] =
      random() < 0.5 ? Math.floor(random() * 256) : (copy[offset] as number) ^ (1 << Math.floor(random() * 8));
  }
  return copy;
}
