// Gives the locals of all functions the same numbers, so that equal code has equal bytes.
//
// Locals are numbered after the parameters. So the same statement differs between two functions
// unless they have equally many of those. Unused locals fill the gaps, and cost a few stores in a
// browser's first compiler, and nothing in its second.
import { number, parameterCounts, Reader, vector, withBodies } from './wasm-file.mjs';

const [I32, I64] = [0x7f, 0x7e];
/** The first numbers for each type. Few functions have more parameters, or more 32-bit locals. */
const FIRST_NUMBERS = new Map([
  [I32, 8],
  [I64, 32],
]);

/** Opcodes (WebAssembly Core Specification, section 5.4). */
const [LOCAL_GET, LOCAL_TEE, GLOBAL_GET, EXTENDED, VECTOR] = [0x20, 0x22, 0x23, 0xfc, 0xfd];

/** The number of a local in a function's body, and the offsets of its bytes. */
interface Use {
  readonly local: number;
  readonly start: number;
  readonly end: number;
}

/** Returns the file with other numbers for its locals. Throws for an unknown instruction. */
export function withAlignedLocals(wasm: Uint8Array): Buffer {
  const parameters: number[] = parameterCounts(wasm);
  return withBodies(wasm, (body: Uint8Array, at: number) => renumber(body, parameters[at] as number));
}

function renumber(body: Uint8Array, parameters: number): Buffer {
  const reader = new Reader(body);
  const locals: { local: number; type: number }[] = [];
  for (let groups = reader.number(); groups > 0; groups -= 1) {
    const count = reader.number();
    const type = reader.byte();
    for (let left = count; left > 0; left -= 1) locals.push({ local: parameters + locals.length, type });
  }
  let copied: number = reader.at;
  const hasFrame = body[copied] === GLOBAL_GET;
  const uses = usesOfLocals(reader);
  // The pointer to the stack frame comes first. The others stay in the order of their frequency.
  const frame = hasFrame ? uses[0]?.local : undefined;
  locals.sort((a, b) => b.type - a.type || Number(b.local === frame) - Number(a.local === frame));

  const numbers = new Map<number, number>();
  const declarations: Buffer[] = [];
  let next = parameters;
  for (const [type, group] of Map.groupBy(locals, (one) => one.type)) {
    const first = Math.max(next, FIRST_NUMBERS.get(type) ?? 0);
    for (const [at, { local }] of group.entries()) numbers.set(local, first + at);
    declarations.push(Buffer.from([...number(first + group.length - next), type]));
    next = first + group.length;
  }
  const parts: Uint8Array[] = [vector(declarations)];
  for (const { local, start, end } of uses) {
    parts.push(body.subarray(copied, start), number(numbers.get(local) ?? local));
    copied = end;
  }
  return Buffer.concat([...parts, body.subarray(copied)]);
}

/** Reads the instructions of a body. */
function usesOfLocals(reader: Reader): Use[] {
  const uses: Use[] = [];
  while (!reader.isAtEnd) {
    const opcode = reader.byte();
    const start: number = reader.at;
    if (opcode >= LOCAL_GET && opcode <= LOCAL_TEE) uses.push({ local: reader.number(), start, end: reader.at });
    else {
      const { numbers = 0, bytes = 0 } = immediatesOf(opcode, reader);
      for (let left = numbers; left > 0; left -= 1) reader.number();
      reader.at += bytes;
    }
  }
  return uses;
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
    // Blocks, branches, calls, globals, tables, the memory's size, integers and references.
    if (isIn(2, 4) || isIn(12, 13) || isIn(16) || isIn(0x23, 0x26) || isIn(0x3f, 0x42)) return { numbers: 1 };
    if (isIn(0xd0) || isIn(0xd2)) return { numbers: 1 };
    // `br_table`, `call_indirect`, a typed `select`, loads and stores, and floats.
    if (isIn(14)) return { numbers: reader.number() + 1 };
    if (isIn(17) || isIn(0x1c) || isIn(0x28, 0x3e)) return { numbers: 2 };
    if (isIn(0x43, 0x44)) return { bytes: code === 0x43 ? 4 : 8 };
    if (isIn(0, 1) || isIn(5) || isIn(11) || isIn(15) || isIn(0x1a, 0x1b) || isIn(0x45, 0xc4) || isIn(0xd1)) return {};
  }
  throw new Error(`the wasm file has an unknown instruction: ${opcode}, ${code}`);
}
