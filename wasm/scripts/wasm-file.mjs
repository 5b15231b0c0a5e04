// Reads, renames and replaces the functions of a wasm file (WebAssembly Core Specification, section
// 5).

const HEADER_BYTES = 8;
/** The kinds of sections. */
const [CUSTOM, TYPE, IMPORT, DECLARATION, CODE] = [0, 1, 2, 3, 10];
/** The kinds of imports. */
const [FUNCTION, TABLE, MEMORY, GLOBAL] = [0, 1, 2, 3];
/** The part of the name section that has the names of functions. */
const FUNCTION_NAMES = 1;

/** Reads numbers and strings from the bytes of a wasm file. */
export class Reader {
  #bytes;
  at;

  constructor(bytes, at = 0) {
    this.#bytes = bytes;
    this.at = at;
  }

  get isAtEnd() {
    return this.at >= this.#bytes.length;
  }

  byte() {
    const byte = this.#bytes[this.at++];
    if (byte === undefined) throw new Error('the wasm file is cut short');
    return byte;
  }

  /** Reads an unsigned LEB128 number. */
  number() {
    for (let [value, shift] = [0, 0]; ; shift += 7) {
      const byte = this.byte();
      value += (byte & 0x7f) * 2 ** shift;
      if (byte < 0x80) return value;
    }
  }

  /** Reads a length, and so many bytes. */
  bytes() {
    const length = this.number();
    this.at += length;
    return this.#bytes.subarray(this.at - length, this.at);
  }

  text() {
    return new TextDecoder().decode(this.bytes());
  }

  /** Reads the lowest and, if there is one, the highest size of a table or memory. */
  limits() {
    if (this.number() & 1) this.number();
    this.number();
  }
}

/** Iterates over the sections: the kind and the contents of each. */
function* sections(wasm) {
  const reader = new Reader(wasm, HEADER_BYTES);
  while (!reader.isAtEnd) yield { kind: reader.byte(), contents: reader.bytes() };
}

/**
 * Returns the functions that a file defines, in its order. A name is empty if the file has none.
 * @param {Uint8Array} wasm
 * @returns {{ index: number, name: string, body: Uint8Array }[]}
 */
export function functionsOf(wasm) {
  const code = [...sections(wasm)].find(({ kind }) => kind === CODE);
  if (!code) return [];
  const names = functionNames(wasm);
  // Functions are numbered from the imported ones on.
  const first = countImportedFunctions(wasm);
  const reader = new Reader(code.contents);
  return Array.from({ length: reader.number() }, (_, at) => ({
    index: first + at,
    name: names.get(first + at) ?? '',
    body: reader.bytes(),
  }));
}

/** Returns the number of parameters of each function, in the order of {@link functionsOf}. */
export function parameterCounts(wasm) {
  const list = (wanted, read) => {
    const reader = new Reader([...sections(wasm)].find(({ kind }) => kind === wanted).contents);
    return Array.from({ length: reader.number() }, () => read(reader));
  };
  const ofTypes = list(TYPE, (reader) => {
    reader.byte();
    const parameters = reader.bytes();
    reader.bytes();
    return parameters.length;
  });
  return list(DECLARATION, (reader) => ofTypes[reader.number()]);
}

/** Returns the file with the bodies that `replace` makes of each body and its position. */
export function withBodies(wasm, replace) {
  const contents = vector(functionsOf(wasm).map(({ body }, at) => sized(replace(body, at))));
  const all = [...sections(wasm)].map((section) => (section.kind === CODE ? { kind: CODE, contents } : section));
  return assemble(wasm, all);
}

/** Returns the file with these names for its functions, in the order of {@link functionsOf}. */
export function withFunctionNames(wasm, names) {
  const listed = functionsOf(wasm).map(({ index }, at) => Buffer.concat([number(index), sized(names[at])]));
  const contents = Buffer.concat([sized('name'), number(FUNCTION_NAMES), sized(vector(listed))]);
  return assemble(wasm, [...[...sections(wasm)].filter((section) => !isNames(section)), { kind: CUSTOM, contents }]);
}

/**
 * Returns how many bytes of functions come from each crate, the largest first. Generic code counts
 * for the crate that declares it. Needs a file with the names of its functions.
 * @param {Uint8Array} wasm
 * @returns {[crate: string, bytes: number][]}
 */
export function crateSizes(wasm) {
  const sizes = new Map();
  for (const { name, body } of functionsOf(wasm)) {
    // `<&gossipstore_core::id::Dot as core::fmt::Debug>::fmt`, or `gossipstore_core::id::parse`.
    const crate = /^[<&*([]*(?:mut |const |dyn )?(\w+)(?:\[\w+\])?::/.exec(name)?.[1];
    sizes.set(crate ?? 'others', (sizes.get(crate ?? 'others') ?? 0) + body.length);
  }
  return [...sizes].sort(([, one], [, other]) => other - one);
}

function isNames({ kind, contents }) {
  return kind === CUSTOM && new Reader(contents).text() === 'name';
}

function functionNames(wasm) {
  const names = new Map();
  const section = [...sections(wasm)].find(isNames);
  if (!section) return names;
  const reader = new Reader(section.contents);
  reader.text();
  while (!reader.isAtEnd) {
    const kind = reader.byte();
    const end = reader.number() + reader.at;
    if (kind === FUNCTION_NAMES) {
      for (let left = reader.number(); left > 0; left -= 1) names.set(reader.number(), reader.text());
    }
    reader.at = end;
  }
  return names;
}

function countImportedFunctions(wasm) {
  const section = [...sections(wasm)].find(({ kind }) => kind === IMPORT);
  if (!section) return 0;
  const reader = new Reader(section.contents);
  let functions = 0;
  for (let left = reader.number(); left > 0; left -= 1) {
    // The module and the name.
    reader.bytes();
    reader.bytes();
    const kind = reader.byte();
    if (kind === FUNCTION) functions += 1;
    if (kind === TABLE || kind === GLOBAL) reader.byte();
    if (kind === TABLE || kind === MEMORY) reader.limits();
    else reader.number();
  }
  return functions;
}

function assemble(wasm, all) {
  const encoded = all.flatMap(({ kind, contents }) => [number(kind), sized(contents)]);
  return Buffer.concat([wasm.subarray(0, HEADER_BYTES), ...encoded]);
}

/** Encodes an unsigned LEB128 number. */
export function number(value) {
  return Buffer.from(value < 0x80 ? [value] : [(value & 0x7f) | 0x80, ...number(value >>> 7)]);
}

/** Encodes bytes or a text, after their length. */
function sized(contents) {
  const bytes = Buffer.from(contents);
  return Buffer.concat([number(bytes.length), bytes]);
}

/** Encodes items, after their number. */
export function vector(items) {
  return Buffer.concat([number(items.length), ...items]);
}
