/** Values that the value codec cannot encode, and their error messages. */

import { describe, expect, it, vi } from 'vitest';
import { decodeValue, encodeValue } from '../ts/data/codec/codec.js';
import { BIGINT_BYTES_MAX, NESTING_MAX, VALUE_BYTES_MAX } from '../ts/data/codec/format.js';
import { expectSame, failure, hex } from './codec.js';

// These tests compute a lot, and the machine may be busy.
vi.setConfig({ testTimeout: 60_000 });

describe('values that cannot be stored', () => {
  class Account {
    balance = 1;
  }
  const cycle: { items: unknown[] } = { items: [1] };
  cycle.items.push({ parent: cycle });
  const selfish = new Map<string, unknown>();
  selfish.set('self', selfish);
  const detached = new Uint8Array(8);
  structuredClone(detached, { transfer: [detached.buffer] });
  const nested = (levels: number) => {
    let value: unknown = 'end';
    for (let i = 0; i < levels; i++) value = [value];
    return value;
  };

  it.each<[name: string, value: unknown, message: string]>([
    ['undefined', undefined, 'value is undefined'],
    ['function', () => {}, 'value is a function'],
    ['function within', { items: [0, 0, 0, { onClick() {} }] }, 'value.items[3].onClick is a function'],
    ['symbol', { tag: Symbol('x') }, 'value.tag is a symbol'],
    ['key that is no name', { 'a b': Symbol('x') }, 'value["a b"] is a symbol'],
    ['value of a Map', { m: new Map([['k', () => {}]]) }, 'value.m.get("k") is a function'],
    [
      'value of a Map under another key',
      new Map<unknown, unknown>([
        [1, 2],
        [3, () => {}],
      ]),
      'value.values()[1] is a function',
    ],
    [
      'key of a Map',
      new Map<unknown, unknown>([
        [1, 2],
        [() => {}, 3],
      ]),
      'value.keys()[1] is a function',
    ],
    ['item of a Set', new Set<unknown>([1, () => {}]), 'value.values()[1] is a function'],
    ['class instance', { account: new Account() }, 'value.account is an instance of Account'],
    ['promise', { later: Promise.resolve(1) }, 'value.later is a promise'],
    ['WeakMap', new WeakMap(), 'value is an instance of WeakMap, which cannot be stored; store a Map'],
    ['RegExp', /x/, 'value is an instance of RegExp'],
    ['Temporal value', Reflect.get(globalThis, 'Temporal').Now.plainDateISO(), 'store its toString()'],
    ['Error', new Error('x'), 'value is an instance of Error'],
    ['DataView', new DataView(new ArrayBuffer(1)), 'value is an instance of DataView'],
    ['boxed number', Object(1), 'value is an instance of Number'],
    ['Blob', new Blob(['x']), 'value is a file, which cannot be stored here; give it a key or a field of its own'],
    [
      'DOM node',
      new (class HTMLElement {
        nodeType = 1;
      })(),
      'value is a DOM node (HTMLElement)',
    ],
    [
      'a pretended Map',
      new (class {
        get [Symbol.toStringTag]() {
          return 'Map';
        }
      })(),
      'value is an object with a prototype',
    ],
    ['cycle', cycle, 'value.items[1].parent refers back to value, a cycle'],
    [
      'cycle below',
      { deep: { list: [cycle] } },
      'value.deep.list[0].items[1].parent refers back to value.deep.list[0], a cycle',
    ],
    ['cycle through a Map', selfish, 'value.get("self") refers back to value, a cycle'],
    ['transferred bytes', { image: detached }, 'value.image was transferred away'],
    ['date that seconds cannot hold', new Date(4_398_046_874_471_530), 'value is a date in the year 141338'],
    ['bigint beyond some browsers', 1n << BigInt(BIGINT_BYTES_MAX * 8), 'value is a bigint of more than'],
    [
      'revoked proxy',
      (() => {
        const { proxy, revoke } = Proxy.revocable({}, {});
        revoke();
        return { proxy };
      })(),
      'value.proxy threw an error',
    ],
    [
      'getter that throws',
      {
        get broken() {
          throw new Error('on purpose');
        },
      },
      'value.broken threw an error',
    ],
  ])('%s', (_name, value, message) => {
    const { code, message: actual } = failure(() => encodeValue(value));
    expect(actual).toContain(message);
    expect(code).toBe('ValueNotStorable');
    expect(hex(encodeValue([1]))).toBe('8101');
  });

  it('rejects values that are nested too deep, but accepts one level less', () => {
    expectSame(decodeValue(encodeValue(nested(NESTING_MAX))), nested(NESTING_MAX));
    expect(failure(() => encodeValue(nested(NESTING_MAX + 1))).code).toBe('ValueNotStorable');
    expect(failure(() => encodeValue(nested(100_000))).message).toMatch(/^value\[0\]\[0\].*…/);
  });

  it('rejects a Map that grows while it is read', () => {
    const map = new Map<string, unknown>();
    map.set('a', {
      get x() {
        map.set('b', 1);
        return 1;
      },
    });
    expect(failure(() => encodeValue(map)).code).toBe('ValueNotStorable');
  });

  it('reports the error of a getter as the cause', () => {
    const error = failure(() =>
      encodeValue({
        get broken() {
          throw new TypeError('on purpose');
        },
      }),
    );
    expect((error.cause as Error).message).toBe('on purpose');
  });
});

describe('values that are too large', () => {
  it('rejects a value that is one byte too large, and accepts the largest one', () => {
    const headBytes = 'd840 5a00000000'.replaceAll(' ', '').length / 2;
    const fits = new Uint8Array(VALUE_BYTES_MAX - headBytes).fill(7);
    const bytes = encodeValue(fits);
    expect(bytes.length).toBe(VALUE_BYTES_MAX);
    expect(Buffer.compare(decodeValue(bytes) as Uint8Array, fits)).toBe(0);
    expect(failure(() => encodeValue(new Uint8Array(fits.length + 1))).code).toBe('TooLarge');
    expect(hex(encodeValue(1))).toBe('01');
  });

  it.each<[string, () => unknown]>([
    ['text', () => 'a'.repeat(VALUE_BYTES_MAX)],
    ['text that grows in UTF-8', () => '水'.repeat(VALUE_BYTES_MAX / 2)],
    ['many items', () => new Array(VALUE_BYTES_MAX + 1).fill(0)],
    [
      'an array of holes',
      () => {
        const holes: unknown[] = [];
        holes.length = 4_000_000_000;
        return holes;
      },
    ],
    [
      'a few objects that refer to each other many times',
      () => {
        let value: unknown = 'x';
        for (let level = 0; level < 30; level++) value = [value, value];
        return value;
      },
    ],
  ])('%s', (_name, make) => {
    const { code, message } = failure(() => encodeValue(make()));
    expect(code).toBe('TooLarge');
    expect(message).toContain('16 MiB');
  });
});
