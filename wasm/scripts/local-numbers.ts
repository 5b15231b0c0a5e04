// Gives the locals of all functions the same numbers, so that equal code has equal bytes.
//
// Locals are numbered after the parameters. So the same statement differs between two functions
// unless they have equally many of those. Unused locals fill the gaps, and cost a few stores in a
// browser's first compiler, and nothing in its second.
import { parseBody } from './instructions.ts';
import { number, parameterCounts, Reader, vector, withBodies } from './wasm-file.mjs';

const [I32, I64] = [0x7f, 0x7e];
/** The first numbers for each type. Few functions have more parameters, or more 32-bit locals. */
const FIRST_NUMBERS = new Map([
  [I32, 8],
  [I64, 32],
]);

const [LOCAL_GET, LOCAL_TEE, GLOBAL_GET] = [0x20, 0x22, 0x23];

/** Returns the file with other numbers for its locals. Throws for an unknown instruction. */
export function withAlignedLocals(wasm: Uint8Array): Buffer {
  const parameters: number[] = parameterCounts(wasm);
  return withBodies(wasm, (body: Uint8Array, at: number) => renumber(body, parameters[at] as number));
}

function renumber(body: Uint8Array, parameters: number): Buffer {
  const { types, instructions } = parseBody(body);
  const locals = types.map((type, at) => ({ local: parameters + at, type }));
  // The pointer to the stack frame comes first. The others stay in the order of their frequency.
  const hasFrame = instructions[0]?.[0] === GLOBAL_GET;
  const frame = hasFrame ? instructions.map(localOf).find((local) => local !== undefined) : undefined;
  locals.sort((a, b) => b.type - a.type || Number(b.local === frame) - Number(a.local === frame));

  const numbers = new Map<number, number>();
  const declarations: Buffer[] = [];
  let next = parameters;
  for (const type of new Set(locals.map((one) => one.type))) {
    const group = locals.filter((one) => one.type === type);
    const first = Math.max(next, FIRST_NUMBERS.get(type) ?? 0);
    for (const [at, { local }] of group.entries()) numbers.set(local, first + at);
    declarations.push(Buffer.from([...number(first + group.length - next), type]));
    next = first + group.length;
  }
  const renumbered = instructions.map((instruction) => {
    const local = numbers.get(localOf(instruction) ?? -1);
    return local === undefined ? instruction : Buffer.concat([instruction.subarray(0, 1), number(local)]);
  });
  return Buffer.concat([vector(declarations), ...renumbered]);
}

/** Returns the local that an instruction reads or writes, if any. */
function localOf(instruction: Uint8Array): number | undefined {
  const opcode = instruction[0] as number;
  return opcode >= LOCAL_GET && opcode <= LOCAL_TEE ? new Reader(instruction, 1).number() : undefined;
}
