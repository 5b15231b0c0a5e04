import assert from 'node:assert/strict';
import { test } from 'node:test';
import { crateSizes, functionsOf, withFunctionNames } from './wasm-file.mjs';

const HEADER = [0, 0x61, 0x73, 0x6d, 1, 0, 0, 0];

const number = (value) => (value < 0x80 ? [value] : [(value & 0x7f) | 0x80, value >> 7]);
const text = (value) => [...number(value.length), ...new TextEncoder().encode(value)];
const section = (kind, contents) => [kind, ...number(contents.length), ...contents];
const code = (lengths) =>
  section(10, [
    ...number(lengths.length),
    ...lengths.flatMap((length) => [...number(length), ...Array(length).fill(1)]),
  ]);
const OTHER = section(0, text('x'));
const imports = (f, m) => section(2, [2, ...text('env'), ...text(f), 0, 0, ...text('env'), ...text(m), 2, 1, 1, 9]);
const functionLengths = (wasm) => functionsOf(wasm).map(({ body }) => body.length);

test('returns the length of each function and skips other sections', () => {
  assert.deepEqual(
    functionLengths(Uint8Array.from([...HEADER, ...OTHER, ...code([5, 300, 0]), ...OTHER])),
    [5, 300, 0],
  );
  assert.deepEqual(functionLengths(Uint8Array.from([...HEADER, ...OTHER])), []);
});

test('returns the bytes of each crate', () => {
  const names = ['env::f', 'core::fmt::write', '<&big::Big as core::fmt::Debug>::fmt', 'core[1a]::ptr::drop', 'memcpy'];
  const listed = [names.length, ...names.flatMap((name, at) => [at, ...text(name)])];
  const named = section(0, [...text('name'), ...section(0, text('module')), ...section(1, listed)]);
  const file = [...HEADER, ...imports('f', 'm'), ...code([5, 300, 7, 2])];
  const wasm = Uint8Array.from([...file, ...named, ...OTHER]);
  const expected = [
    ['big', 300],
    ['core', 12],
    ['others', 2],
  ];
  assert.deepEqual(crateSizes(wasm), expected);
});

test('replaces the names of functions', () => {
  const wasm = Uint8Array.from([...HEADER, ...imports('f', 'm'), ...code([5, 300])]);
  const renamed = withFunctionNames(withFunctionNames(wasm, ['x', 'y']), ['a', 'b']);
  assert.deepEqual(
    functionsOf(renamed).map(({ index, name, body }) => `${index} ${name} ${body.length}`),
    ['1 a 5', '2 b 300'],
  );
});

test('rejects a truncated file', () => {
  assert.throws(() => functionLengths(Uint8Array.from([...HEADER, 10, 1, 0x80])), /cut short/);
});
