/**
 * The value codec: golden vectors, round trips of random values, and a comparison with an
 * independent decoder (npm `cbor-x`).
 */

import { runInNewContext } from 'node:vm';
import { Decoder as CborX } from 'cbor-x';
import { describe, expect, it, vi } from 'vitest';
import { decodeValue, encodeValue } from '../ts/data/codec/codec.js';
import { fromHalf } from '../ts/data/codec/float.js';
import { expectSame, fromHex, hex } from './codec.js';
import { seeds, withSeed } from './random.js';
import { randomText, randomValue } from './random-value.js';
import { VALUE_VECTORS } from './value-vectors.js';

// These tests compute a lot, and the machine may be busy.
vi.setConfig({ testTimeout: 60_000 });

describe('golden vectors', () => {
  it.each(VALUE_VECTORS)('%s', (_name, value, digits) => {
    const bytes = fromHex(digits);
    expect(hex(encodeValue(value))).toBe(hex(bytes));
    expectSame(decodeValue(bytes), value);
    expectSame(decodeValue(Buffer.concat([Buffer.alloc(3), bytes]).subarray(3)), value);
  });

  it('every 16-bit float', () => {
    const reader = new CborX();
    const wrong: string[] = [];
    for (let bits = 0; bits < 0x10000; bits++) {
      const bytes = Uint8Array.of(0xf9, bits >> 8, bits & 0xff);
      const value: number = reader.decode(bytes);
      const isShorter = Number.isNaN(value) ? bits !== 0x7e00 : Number.isInteger(value) && !Object.is(value, -0);
      const isCanonical = hex(encodeValue(value)) === hex(bytes);
      if (!Object.is(fromHalf(bits), value) || isCanonical === isShorter) wrong.push(hex(bytes));
    }
    expect(wrong).toEqual([]);
  });
});

describe('round trips', () => {
  it('decodes random values correctly and encodes them to the same bytes again', () => {
    for (const seed of seeds(20)) {
      withSeed(seed, (random) => {
        for (let i = 0; i < 300; i++) {
          const value = randomValue(random);
          const bytes = encodeValue(value);
          const back = decodeValue(bytes);
          expectSame(back, value);
          expect(hex(encodeValue(back))).toBe(hex(bytes));
        }
      });
    }
  });

  it('an independent decoder reads the same values', () => {
    const reader = new CborX({ useRecords: false, mapsAsObjects: true });
    for (const seed of seeds(20)) {
      withSeed(seed, (random) => {
        for (let i = 0; i < 300; i++) {
          // The independent decoder supports all values except these: it does not know WTF-8,
          // decodes all bytes as views, renames the key `__proto__`, drops a byte order mark at the
          // start of a text (unless its native addon was built), and decodes integers of more than
          // 32 bits as bigints.
          const kinds = { wellFormed: true, buffers: false, proto: false, mark: false, wide: false };
          const value = randomValue(random, kinds);
          expectSame(reader.decode(encodeValue(value)), value);
        }
      });
    }
  });

  it('the order of an object’s keys does not matter', () => {
    for (const seed of seeds(50)) {
      withSeed(seed, (random) => {
        const keys = [...new Set(Array.from({ length: Math.floor(random() * 30) }, () => randomText(random)))];
        const entries = keys.map((key, i): [string, number] => [key, i]);
        const bytes = encodeValue(Object.fromEntries(entries));
        for (let i = 0; i < 5; i++) {
          const shuffled = entries.map((entry) => ({ entry, rank: random() })).sort((a, b) => a.rank - b.rank);
          expect(hex(encodeValue(Object.fromEntries(shuffled.map(({ entry }) => entry))))).toBe(hex(bytes));
        }
      });
    }
  });

  it('distinguishes keys that share a slot in the key cache', () => {
    const letters = [...'abcdefgh'];
    const keys = letters.flatMap((a) =>
      letters.flatMap((b) => letters.flatMap((c) => letters.map((d) => a + b + c + d))),
    );
    for (let round = 0; round < 3; round++) {
      for (const key of keys)
        expect(Object.keys(decodeValue(encodeValue({ [key]: 1 })) as object)[0] === key).toBe(true);
      keys.reverse();
    }
  });

  it('text of every length around the limits of its encodings', () => {
    for (const letter of ['a', 'ü', '水', '😀', '\ud83d']) {
      for (let length = 0; length < 300; length++) {
        const text = 'x'.repeat(length % 3) + letter.repeat(length);
        expect(decodeValue(encodeValue(text))).toBe(text);
      }
      for (const length of [65_530, 65_540, 100_000]) {
        const text = letter.repeat(length);
        expect(decodeValue(encodeValue(text)) === text).toBe(true);
      }
    }
  });

  it('a decoded value shares no memory with its bytes', () => {
    const bytes = encodeValue({ a: Uint8Array.of(1, 2), b: Uint8Array.of(3).buffer });
    const value = decodeValue(bytes) as { a: Uint8Array; b: ArrayBuffer };
    bytes.fill(0);
    expectSame(value, { a: Uint8Array.of(1, 2), b: Uint8Array.of(3).buffer });
    expect(value.a.buffer.byteLength).toBe(2);
  });

  it('later calls do not change an encoded value', () => {
    const first = encodeValue('first');
    encodeValue('other');
    expect(decodeValue(first)).toBe('first');
    expect(first.buffer.byteLength).toBe(first.length);
  });

  it('omits and unwraps the same properties as structuredClone', () => {
    class Point extends Map<string, number> {}
    const noPrototype: Record<string, unknown> = Object.assign(Object.create(null), { a: 1 });
    const withMore = Object.defineProperty({ [Symbol('s')]: 1, b: 2 }, 'hidden', { value: 3, enumerable: false });
    const getter = {
      get computed() {
        return 4;
      },
    };
    // biome-ignore lint/suspicious/noSparseArray: the hole is the point
    const values = [noPrototype, withMore, getter, [1, , 3], new Point([['x', 5]]), Buffer.from([6])];
    const back = [{ a: 1 }, { b: 2 }, { computed: 4 }, [1, undefined, 3], new Map([['x', 5]]), Uint8Array.of(6)];
    expectSame(decodeValue(encodeValue(values)), back);
  });

  it('accepts values from another frame', () => {
    const foreign: unknown = runInNewContext(`({
      plain: { a: [1] }, date: new Date(5), map: new Map([[1, new Set([2])]]), bytes: new Uint8Array([3]), buffer: new ArrayBuffer(1),
    })`);
    expectSame(decodeValue(encodeValue(foreign)), {
      plain: { a: [1] },
      date: new Date(5),
      map: new Map([[1, new Set([2])]]),
      bytes: Uint8Array.of(3),
      buffer: new ArrayBuffer(1),
    });
  });

  it('writes a shared object each time it appears', () => {
    const shared = { a: 1 };
    expectSame(decodeValue(encodeValue([shared, shared])), [{ a: 1 }, { a: 1 }]);
  });

  it('a getter may encode another value during encoding', () => {
    let inner: Uint8Array | undefined;
    const value = {
      a: 'before',
      get b() {
        inner = encodeValue(['inner', 1.5]);
        return 'between';
      },
      c: 'after',
    };
    expectSame(decodeValue(encodeValue(value)), { a: 'before', b: 'between', c: 'after' });
    expectSame(decodeValue(inner as Uint8Array), ['inner', 1.5]);
  });
});
