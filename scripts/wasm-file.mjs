// Reads the functions of a wasm file, and renames functions and imports (WebAssembly Core
// Specification, section 5).
import { brotliCompressSync, constants } from 'node:zlib';

const HEADER_BYTES = 8;
/** The kinds of sections. */
const [CUSTOM, IMPORT, CODE] = [0, 2, 10];
/** The kinds of imports. */
const [FUNCTION, TABLE, MEMORY, GLOBAL] = [0, 1, 2, 3];
/** The part of the name section that has the names of functions. */
const FUNCTION_NAMES = 1;

/** Reads numbers and strings from the bytes of a wasm file. */
class Reader {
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
  const from = new Reader(wasm, HEADER_BYTES);
  while (!from.isAtEnd) yield { kind: from.byte(), contents: from.bytes() };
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
  const first = importsOf(wasm).filter(({ type }) => type[0] === FUNCTION).length;
  const from = new Reader(code.contents);
  return Array.from({ length: from.number() }, (_, at) => ({
    index: first + at,
    name: names.get(first + at) ?? '',
    body: from.bytes(),
  }));
}

/** Returns the file with these names for its functions, in the order of {@link functionsOf}. */
export function withFunctionNames(wasm, names) {
  const listed = functionsOf(wasm).map(({ index }, at) => Buffer.concat([number(index), sized(names[at])]));
  const contents = Buffer.concat([sized('name'), number(FUNCTION_NAMES), sized(vector(listed))]);
  return assemble(wasm, [...[...sections(wasm)].filter((section) => !isNames(section)), { kind: CUSTOM, contents }]);
}

/**
 * Returns the file with other names for its imports.
 * @param {Uint8Array} wasm
 * @param {(name: string, at: number) => string} rename
 */
export function withImportNames(wasm, rename) {
  const encode = ({ module, name, type }, at) => Buffer.concat([sized(module), sized(rename(name, at)), type]);
  const imports = { kind: IMPORT, contents: vector(importsOf(wasm).map(encode)) };
  return assemble(
    wasm,
    [...sections(wasm)].map((section) => (section.kind === IMPORT ? imports : section)),
  );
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
  const from = new Reader(section.contents);
  from.text();
  while (!from.isAtEnd) {
    const kind = from.byte();
    const end = from.number() + from.at;
    if (kind === FUNCTION_NAMES) {
      for (let left = from.number(); left > 0; left -= 1) names.set(from.number(), from.text());
    }
    from.at = end;
  }
  return names;
}

/** Returns the imports, each with its encoded type. */
function importsOf(wasm) {
  const section = [...sections(wasm)].find(({ kind }) => kind === IMPORT);
  if (!section) return [];
  const from = new Reader(section.contents);
  return Array.from({ length: from.number() }, () => {
    const module = from.text();
    const name = from.text();
    const start = from.at;
    const kind = from.byte();
    if (kind === TABLE || kind === GLOBAL) from.byte();
    if (kind === TABLE || kind === MEMORY) from.limits();
    else from.number();
    return { module, name, type: section.contents.subarray(start, from.at) };
  });
}

function assemble(wasm, all) {
  const encoded = all.flatMap(({ kind, contents }) => [number(kind), sized(contents)]);
  return Buffer.concat([wasm.subarray(0, HEADER_BYTES), ...encoded]);
}

/** Encodes an unsigned LEB128 number. */
function number(value) {
  return Buffer.from(value < 0x80 ? [value] : [(value & 0x7f) | 0x80, ...number(value >>> 7)]);
}

/** Encodes bytes or a text, after their length. */
function sized(contents) {
  const bytes = Buffer.from(contents);
  return Buffer.concat([number(bytes.length), bytes]);
}

function vector(items) {
  return Buffer.concat([number(items.length), ...items]);
}

/** Returns the length of a file when it is compressed with brotli, as servers send it. */
export function brotliBytes(raw) {
  const { BROTLI_PARAM_QUALITY, BROTLI_MAX_QUALITY, BROTLI_PARAM_SIZE_HINT } = constants;
  const params = { [BROTLI_PARAM_QUALITY]: BROTLI_MAX_QUALITY, [BROTLI_PARAM_SIZE_HINT]: raw.length };
  return brotliCompressSync(raw, { params }).length;
}
