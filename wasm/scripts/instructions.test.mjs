import assert from 'node:assert/strict';
import { test } from 'node:test';
import binaryen from 'binaryen';
import { withRoundedFrames } from './frame-sizes.ts';
import { withAlignedLocals } from './local-numbers.ts';
import { functionsOf } from './wasm-file.mjs';

function assemble(functions) {
  const module = binaryen.parseText(`(module (memory 1) (global $top (mut i32) (i32.const 64)) ${functions})`);
  module.setFeatures(binaryen.Features.All);
  return module.emitBinary();
}

const exportsOf = (wasm) => new WebAssembly.Instance(new WebAssembly.Module(wasm)).exports;

test('equal code gets equal bytes, whatever the parameters and the place of the frame', () => {
  const code = `(local.set $frame (global.get $top)) (local.set $sum (i32.load (local.get $frame)))
    (local.set $long (i64.extend_i32_u (local.get $sum)))`;
  const wasm = assemble(`
    (func (param i32) (local $frame i32) (local $sum i32) (local $long i64) ${code})
    (func (param i32 i32 i32) (local $sum i32) (local $long i64) (local $frame i32) ${code})`);
  const [one, other] = functionsOf(withAlignedLocals(wasm)).map(({ body }) => body.subarray(5));
  assert.deepEqual(one, other);
});

test('a function computes the same, also with immediates that look like locals', () => {
  const parameters = 'i32 '.repeat(9);
  const wasm = assemble(`
    (func (export "f") (param ${parameters}) (result i64) (local $v v128) (local $long i64) (local $n i32) (local $x f64)
      (local.set $n (i32.add (local.get 8) (i32.const 0x20)))
      (local.set $v (v128.const i8x16 32 9 32 9 32 9 32 9 32 9 32 9 32 9 32 9))
      (v128.store offset=32 (local.get $n) (local.get $v))
      (memory.copy (i32.const 0) (i32.add (local.get $n) (i32.const 32)) (i32.const 8))
      (local.set $x (f64.const 0x1.0920092009200p+5))
      (block $a (block $b (br_table $a $b $a (local.get 0))) (local.set $long (i64.load (i32.const 0))))
      (i64.add (local.get $long) (i64.add (i64x2.extract_lane 1 (local.get $v)) (i64.reinterpret_f64 (local.get $x)))))`);
  const results = (file) => [0, 1].map((first) => exportsOf(file).f(first, 0, 0, 0, 0, 0, 0, 0, 7));
  assert.notDeepEqual(withAlignedLocals(wasm), Buffer.from(wasm));
  assert.deepEqual(results(withAlignedLocals(wasm)), results(wasm));
});

test('refuses an instruction that it does not know', () => {
  assert.throws(() => withAlignedLocals(assemble('(func $f (return_call $f))')), /unknown instruction/);
});

test('a frame grows, and the stack is the same after each way out', () => {
  const leave = (size) => `(global.set $top (i32.add (local.get $frame) (i32.const ${size})))`;
  const withFrame = (name, enter, early, late) => `
    (func (export "${name}") (param i32) (result i32) (local $frame i32)
      (global.set $top (local.tee $frame (${enter})))
      (if (local.get 0) (then ${early} (return (local.get $frame)))) ${late} (local.get $frame))`;
  const wasm = assemble(`
    ${withFrame('small', 'i32.sub (global.get $top) (i32.const 16)', leave(16), leave(16))}
    ${withFrame('negated', 'i32.add (global.get $top) (i32.const -64)', leave(64), '(global.set $top (i32.sub (local.get $frame) (i32.const -64)))')}
    ${withFrame('unusual', 'i32.sub (global.get $top) (i32.const 32)', leave(32), '(global.set $top (i32.const 64))')}
    (func (export "top") (result i32) (global.get $top))`);
  const { top, ...functions } = exportsOf(withRoundedFrames(wasm));
  const sizes = Object.values(functions).flatMap((run) => [0, 1].map((isEarly) => [64 - run(isEarly), top()]));
  assert.deepEqual(
    sizes,
    [48, 48, 496, 496, 32, 32].map((size) => [size, 64]),
  );
});
