// Rounds the stack frames of functions up to a few sizes, so that they all begin and end alike.
import { parseBody } from './instructions.ts';
import { withBodies } from './wasm-file.mjs';

/** In bytes. Frames are multiples of 16. Those of a power of two would share lines of the cache. */
const SIZES = [48, 496, 4_080];

/** Instructions in hexadecimal digits. The first global is the stack pointer. */
const [GET_POINTER, SET_POINTER, ADD, SUBTRACT] = ['2300', '2400', '6a', '6b'];
const [LOCAL_GET, LOCAL_TEE, CONSTANT] = ['20', '22', '41'];

/**
 * Returns the file with larger frames. It leaves a function alone that moves the stack otherwise.
 */
export function withRoundedFrames(wasm: Uint8Array): Buffer {
  return withBodies(wasm, (body: Uint8Array) => {
    const { declaration, instructions } = parseBody(body);
    const rounded = round(instructions.map((instruction) => Buffer.from(instruction).toString('hex')));
    return rounded ? Buffer.concat([declaration, Buffer.from(rounded.join(''), 'hex')]) : body;
  });
}

function round(code: string[]): string[] | undefined {
  const begin = code.indexOf(GET_POINTER);
  const [, constant, operator, tee, set] = code.slice(begin);
  if (begin < 0 || begin !== code.lastIndexOf(GET_POINTER) || set !== SET_POINTER || !tee?.startsWith(LOCAL_TEE))
    return undefined;
  const size = -addendOf(constant, operator);
  const larger = SIZES.find((other) => size > 0 && other >= size);
  if (!larger) return undefined;
  const rounded = code.toSpliced(begin + 1, 2, constantOf(larger), SUBTRACT);
  for (const [at, instruction] of code.entries()) {
    if (instruction !== SET_POINTER || at === begin + 4) continue;
    if (code[at - 3] !== LOCAL_GET + tee.slice(2) || addendOf(code[at - 2], code[at - 1]) !== size) return undefined;
    rounded.splice(at - 2, 2, constantOf(larger), ADD);
  }
  return rounded;
}

/** Returns the number that two instructions add to the value before them, or else NaN. */
function addendOf(constant: string | undefined, operator: string | undefined): number {
  if (!constant?.startsWith(CONSTANT) || (operator !== ADD && operator !== SUBTRACT)) return Number.NaN;
  const digits = Buffer.from(constant.slice(2), 'hex');
  const unsigned = digits.reduceRight((value, digit) => (value << 7n) + BigInt(digit & 0x7f), 0n);
  return Number(BigInt.asIntN(7 * digits.length, unsigned)) * (operator === ADD ? 1 : -1);
}

/** Encodes a size below 8,192 as a signed LEB128 constant. */
function constantOf(size: number): string {
  return CONSTANT + Buffer.from(size < 64 ? [size] : [(size & 0x7f) | 0x80, size >> 7]).toString('hex');
}
