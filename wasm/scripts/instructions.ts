// Splits the body of a function into instructions (WebAssembly Core Specification, section 5.4).
import { Reader } from './wasm-file.mjs';

/** The prefixes of opcodes that have a second number. */
const [EXTENDED, VECTOR] = [0xfc, 0xfd];

export interface Body {
  /** The declaration of the locals, and the type of each. */
  readonly declaration: Uint8Array;
  readonly types: readonly number[];
  /** The bytes of each instruction, the opcode first. */
  readonly instructions: readonly Uint8Array[];
}

/** Throws for an unknown instruction. */
export function parseBody(body: Uint8Array): Body {
  const reader = new Reader(body);
  const types: number[] = [];
  for (let groups = reader.number(); groups > 0; groups -= 1) {
    const count = reader.number();
    types.push(...Array<number>(count).fill(reader.byte()));
  }
  const declaration = body.subarray(0, reader.at);
  const instructions: Uint8Array[] = [];
  while (!reader.isAtEnd) {
    const start: number = reader.at;
    const { numbers = 0, bytes = 0 } = immediatesOf(reader.byte(), reader);
    for (let left = numbers; left > 0; left -= 1) reader.number();
    reader.at += bytes;
    instructions.push(body.subarray(start, reader.at));
  }
  return { declaration, types, instructions };
}

/** Returns how many LEB128 numbers, and then plain bytes, are left of an instruction. */
function immediatesOf(opcode: number, reader: Reader): { numbers?: number; bytes?: number } {
  const code = opcode === EXTENDED || opcode === VECTOR ? reader.number() : opcode;
  const isIn = (first: number, last = first) => code >= first && code <= last;
  if (opcode === EXTENDED) {
    // Saturating conversions, and bulk operations on one or two memories, tables or segments.
    if (isIn(0, 7)) return {};
    if (isIn(8, 17)) return { numbers: code % 2 === 0 && code < 16 ? 2 : 1 };
  } else if (opcode === VECTOR) {
    // Loads and stores, constants and shuffles, lanes, loads and stores of lanes, and arithmetic.
    if (isIn(0, 11) || isIn(92, 93)) return { numbers: 2 };
    if (isIn(12, 13)) return { bytes: 16 };
    if (isIn(21, 34)) return { bytes: 1 };
    if (isIn(84, 91)) return { numbers: 2, bytes: 1 };
    if (isIn(14, 255)) return {};
  } else {
    // Blocks, branches, calls, variables, tables, the memory's size, integers and references.
    if (isIn(2, 4) || isIn(12, 13) || isIn(16) || isIn(0x20, 0x26) || isIn(0x3f, 0x42)) return { numbers: 1 };
    if (isIn(0xd0) || isIn(0xd2)) return { numbers: 1 };
    // `br_table`, `call_indirect`, a typed `select`, loads and stores, and floats.
    if (isIn(14)) return { numbers: reader.number() + 1 };
    if (isIn(17) || isIn(0x1c) || isIn(0x28, 0x3e)) return { numbers: 2 };
    if (isIn(0x43, 0x44)) return { bytes: code === 0x43 ? 4 : 8 };
    if (isIn(0, 1) || isIn(5) || isIn(11) || isIn(15) || isIn(0x1a, 0x1b) || isIn(0x45, 0xc4) || isIn(0xd1)) return {};
  }
  throw new Error(`the wasm file has an unknown instruction: ${opcode}, ${code}`);
}
