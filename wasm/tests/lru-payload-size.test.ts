/** The default size of values in a cache. */

import { runInNewContext } from 'node:vm';
import { describe, expect, it } from 'vitest';
import { payloadSize } from '../ts/basics/lru/payload-size.js';
import { LRUCache } from '../ts/lru-cache.js';
import { seeds, withSeed } from './random.js';
import { randomValue } from './random-value.js';

const jsonBytes = (value: unknown) => Buffer.byteLength(JSON.stringify(value), 'utf8');

class Point {
  x = 1;
  #hidden = 'y'.repeat(100);
  get hidden() {
    return this.#hidden;
  }
}

describe('single values', () => {
  it.each<[string, unknown, number]>([
    ['null', null, 0],
    ['undefined', undefined, 0],
    ['boolean', false, 4],
    ['number', 1.5, 8],
    ['NaN', Number.NaN, 8],
    ['empty string', '', 0],
    ['string', 'small', 10],
    ['string beyond Latin', '水😀', 6],
    ['bigint', 5n, 8],
    ['long bigint', -(2n ** 64n), 16],
    ['function', () => {}, 100],
    ['symbol', Symbol('s'), 100],
    ['Date', new Date(0), 8],
    ['Date of another realm', runInNewContext('new Date(0)'), 8],
    ['Uint8Array', new Uint8Array(100), 100],
    ['a part of a buffer', new Float64Array(new ArrayBuffer(800), 8, 2), 16],
    ['DataView', new DataView(new ArrayBuffer(10)), 10],
    ['ArrayBuffer of another realm', runInNewContext('new ArrayBuffer(10)'), 10],
    ['Buffer', Buffer.from('123'), 3],
    ['Blob', new Blob(['12345']), 5],
  ])('%s', (_name, value, bytes) => {
    expect(payloadSize(value)).toBe(bytes);
  });

  it.each<[string, unknown]>([
    ['plain object', { name: 'John', age: 30 }],
    ['empty object', {}],
    ['array', [1, 'a', null, [], [undefined, () => {}]]],
    ['what JSON leaves out', { a: undefined, b: () => {}, c: Symbol('s'), [Symbol('d')]: 1, e: 1 }],
    ['numbers', [0, -0, 9, 10, 99, 100, -5, 2 ** 31, 1e21, 0.1, Number.NaN, Number.POSITIVE_INFINITY]],
    ['escapes', { '"\\\n\u0001\u007f': '\b\t\n\v\f\r\u001f"\\/' }],
    ['half a surrogate pair', ['\ud800', 'a\udc00b', '\ud83d\ude00', '\ud83d\ud83d\ude00']],
    ['dates', { valid: new Date(0), invalid: new Date(Number.NaN) }],
    ['toJSON', { url: new URL('https://example.org/'), own: { toJSON: () => ({ a: 1 }) }, none: { toJSON() {} } }],
    ['boxed primitives', [Object('s'), Object(5), Object(true)]],
    ['class instance', new Point()],
    ['object without a prototype', Object.assign(Object.create(null), { a: 1 })],
    ['inherited properties', Object.create({ inherited: 'x' })],
    ['__proto__ as a key', JSON.parse('{"__proto__":{"a":1}}')],
    ['object of another realm', runInNewContext('({ a: [1, { b: "x" }] })')],
  ])('%s: counts as its JSON text', (_name, value) => {
    expect(payloadSize(value)).toBe(jsonBytes(value));
  });

  it('any JSON data counts as its text', () => {
    for (const seed of seeds(300)) {
      withSeed(seed, (random) => {
        const text = JSON.stringify([randomValue(random)], (_key, item) =>
          typeof item === 'bigint' ? String(item) : item,
        );
        const data = JSON.parse(text);
        expect(payloadSize(data)).toBe(jsonBytes(data));
      });
    }
  });

  it('a shared object counts each time it appears, as in its JSON text', () => {
    const shared = { text: 'x'.repeat(100) };
    const value = { a: shared, b: [shared, shared], c: { shared } };
    expect(payloadSize(value)).toBe(jsonBytes(value));
    let doubling: unknown = 'x';
    for (let i = 0; i < 2_000; i++) doubling = [doubling, doubling];
    expect(payloadSize(doubling)).toBe(Number.MAX_SAFE_INTEGER);
  });

  it('handles deep nesting', () => {
    let deep: unknown = null;
    for (let i = 0; i < 200_000; i++) deep = [deep];
    expect(payloadSize(deep)).toBe(200_000 * 2 + 4);
  });
});

describe('values that JSON cannot represent', () => {
  it.each<[string, unknown, number]>([
    ['Map', new Map([['a', { b: 1 }]]), jsonBytes([['a', { b: 1 }]])],
    ['Map of another realm', runInNewContext('new Map([[1, "x".repeat(1e6)]])'), 1e6 + 8],
    ['Set', { set: new Set(['a', 1]) }, jsonBytes({ set: ['a', 1] })],
    ['bytes in an object', { photo: new Uint8Array(1_000) }, '{"photo":}'.length + 1_000],
    ['Blob in an array', [new Blob(['12345'])], 2 + 5],
    ['bigint in an object', { a: 5n }, '{"a":}'.length + 8],
  ])('%s', (_name, value, bytes) => {
    expect(payloadSize(value)).toBe(bytes);
  });

  it('a cycle counts once', () => {
    const cycle: { self?: unknown; list: unknown[] } = { list: [] };
    cycle.self = cycle;
    cycle.list.push(cycle, cycle.list);
    expect(payloadSize(cycle)).toBe('{"list":[,],"self":}'.length);
    const map = new Map<string, unknown>();
    map.set('me', map);
    expect(payloadSize(map)).toBe('[["me",]]'.length);
  });

  it('an error counts as its text', () => {
    expect(payloadSize(new Error('x'.repeat(10_000)))).toBeGreaterThan(10_000);
    expect(payloadSize({ failed: new Error('', { cause: 'x'.repeat(10_000) }) })).toBeGreaterThan(10_000);
  });

  it('an object that throws when it is read counts as one kibibyte', () => {
    const { proxy, revoke } = Proxy.revocable({}, {});
    revoke();
    const getter = {
      get a() {
        throw new Error('no');
      },
    };
    for (const value of [proxy, getter, [getter], { toJSON: () => getter.a }]) expect(payloadSize(value)).toBe(1024);
  });

  it('an object that only pretends to be a Map or Blob counts as a plain object', () => {
    expect(payloadSize({ [Symbol.toStringTag]: 'Blob', a: 1 })).toBe(jsonBytes({ a: 1 }));
    expect(() => payloadSize([Object.create({ [Symbol.toStringTag]: 'Map' })])).not.toThrow();
  });
});

describe('in a cache', () => {
  it('counts only values, not keys or the entries themselves', () => {
    const cache = new LRUCache<string, string>({ maxMemoryBytes: 100 });
    cache.set('first', 'small').set('second', 'larger value here');
    expect(cache.memoryUsage).toBe(10 + 34);
    cache.delete('first');
    expect(cache.memoryUsage).toBe(34);
    cache.set('third', 'x'.repeat(40));
    expect([...cache.keys()]).toEqual(['third']);
    cache.set('fourth', 'x'.repeat(51));
    expect([...cache.keys()]).toEqual(['third']);
  });

  it('is also counted if only the number of entries is limited', () => {
    const cache = new LRUCache<string, object>({ maxItems: 2 });
    cache.set('a', { name: 'Ann' }).set('b', { name: 'Ben' }).set('c', { name: 'Cid' });
    expect(cache.memoryUsage).toBe(2 * '{"name":"Ann"}'.length);
  });

  it('stops counting as soon as a value is too large', () => {
    const holes: unknown[] = [];
    holes.length = 4_000_000_000;
    const cache = new LRUCache<string, unknown>();
    expect(cache.set('a', holes).has('a')).toBe(false);
    expect(cache.set('b', { holes }).has('b')).toBe(false);
  });

  it.each([
    ['entries and bytes', { maxItems: 10, maxMemoryBytes: 10_000 }],
    ['bytes', { maxMemoryBytes: 10_000 }],
    ['default', {}],
  ])('determines the size when the value is set, in a cache limited by %s', (_name, limits) => {
    const cache = new LRUCache<string, unknown[]>(limits);
    const value: unknown[] = [];
    cache.set('a', value);
    expect(cache.memoryUsage).toBe(2);
    value.push('x'.repeat(1_000));
    cache.get('a');
    expect(cache.memoryUsage).toBe(2);
    // A value that is set again is measured again. A removed entry subtracts the size measured when
    // it was set.
    cache.set('a', value);
    expect(cache.memoryUsage).toBe(1_004);
    value.length = 0;
    cache.delete('a');
    expect(cache.memoryUsage).toBe(0);
  });

  it('is determined when it is asked for, in a cache limited by entries', () => {
    const cache = new LRUCache<string, unknown[]>({ maxItems: 10 });
    const value: unknown[] = [];
    cache.set('a', value).set('b', [1]);
    expect(cache.memoryUsage).toBe(5);
    value.push('x'.repeat(1_000));
    expect(cache.memoryUsage).toBe(1_007);
    cache.delete('a');
    expect(cache.memoryUsage).toBe(3);
  });

  it('reads each property once', () => {
    let reads = 0;
    const counted = {
      get a() {
        reads++;
        return { b: 'x' };
      },
    };
    new LRUCache<string, unknown>().set('a', counted);
    expect(reads).toBe(1);
  });
});
