/**
 * Arguments from another realm, such as a frame, a popup or a test environment. `instanceof` does
 * not recognise them.
 */
import { runInNewContext } from 'node:vm';
import { expect, it } from 'vitest';
import { bytesOf } from '../ts/basics/built-in.js';
import { checkFile, checkSignal } from '../ts/basics/check.js';
import { checkOpen } from '../ts/data/options.js';

/**
 * Returns the object as an instance of a class that `instanceof` does not recognise. Node's
 * contexts lack classes such as `Blob`.
 */
function foreign<T extends object>(object: T): T {
  const members = { [Symbol.toStringTag]: { value: Reflect.get(object, Symbol.toStringTag) } };
  for (let level = object; level !== Object.prototype; level = Object.getPrototypeOf(level)) {
    for (const name of Object.getOwnPropertyNames(level)) {
      const get = () => {
        const member = Reflect.get(object, name);
        return typeof member === 'function' ? member.bind(object) : member;
      };
      Object.assign(members, { [name]: { get } });
    }
  }
  return Object.create(null, members);
}

const secret = runInNewContext('Uint8Array.from({ length: 32 }, (_, n) => n ** 3)');

it('copies a secret into its own array', () => {
  expect(secret).not.toBeInstanceOf(Uint8Array);
  const checked = checkOpen('x', { secret }).secret;
  expect(checked).toBeInstanceOf(Uint8Array);
  expect([...(checked ?? [])]).toEqual([...secret]);
  const pooled = Buffer.from(secret);
  const copy = checkOpen('x', { secret: pooled }).secret;
  pooled.fill(0);
  expect(copy?.[31]).toBe(secret[31]);
});

it('accepts an abort signal', () => {
  const signal = foreign(new AbortController().signal);
  expect(signal).not.toBeInstanceOf(AbortSignal);
  expect(checkSignal('x', signal)).toBe(signal);
  for (const other of [{}, { aborted: false }, new AbortController()]) {
    expect(() => checkSignal('x', other)).toThrow(/not an AbortSignal/);
  }
});

it.each<[string, Blob | ArrayBuffer | Uint8Array]>([
  ['Blob', foreign(new Blob(['abc']))],
  ['File', foreign(new File(['abc'], 'a.txt'))],
  ['ArrayBuffer', runInNewContext('Uint8Array.of(97, 98, 99).buffer')],
  ['Uint8Array', runInNewContext('Uint8Array.of(0, 97, 98, 99).subarray(1)')],
  ['Buffer', Buffer.from('abc')],
])('accepts a file as a %s', async (_name, file) => {
  expect(await checkFile('x', file).text()).toBe('abc');
});

it('rejects values that are not files', () => {
  for (const file of ['abc', null, [97], { byteLength: 3 }]) {
    expect(() => checkFile('x', file as never)).toThrow(expect.objectContaining({ code: 'InvalidOptions' }));
  }
});

it('treats transferred bytes as empty', () => {
  const sent = Uint8Array.of(1, 2);
  structuredClone(sent, { transfer: [sent.buffer] });
  expect(bytesOf(sent)).toEqual(new Uint8Array());
  expect(() => checkOpen('x', { secret: sent })).toThrow(/32 bytes/);
});
