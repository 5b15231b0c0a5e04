import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withNumberedImports } from './import-names.ts';

const text = (value) => [value.length, ...Buffer.from(value)];
const section = (kind, contents) => [kind, contents.length, ...contents];
const moduleThatImports = (names) =>
  Buffer.from([
    ...[0, 0x61, 0x73, 0x6d, 1, 0, 0, 0],
    ...section(1, [1, 0x60, 0, 0]),
    ...section(2, [names.length, ...names.flatMap((name) => [...text('m'), ...text(name), 0, 0])]),
  ]);

test('imports get the same numbers in the wasm file and in its bindings', () => {
  const [first, second, unused] = [
    '__wbg_new_b5d9e2fb389fef91',
    '__wbg_new_361308b2356cecd0',
    '__wbg_end_1c205d91dc5c4790',
  ];
  const plain = '__wbg_wasmstore_new';
  const { wasm, bindings } = withNumberedImports(
    moduleThatImports([second, plain, first]),
    [first, unused, second, plain, first].join(' '),
  );
  const [zero, one] = ['__wbg_new_0000000000000000', '__wbg_new_0000000000000001'];
  const imported = WebAssembly.Module.imports(new WebAssembly.Module(wasm)).map(({ name }) => name);
  assert.deepEqual(imported, [one, plain, zero]);
  assert.equal(bindings, [zero, '__wbg_end_0000000000000000', one, plain, zero].join(' '));
});
