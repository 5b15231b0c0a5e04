/** Describes a value that cannot be stored, and its place, for error messages. */

import { classOf } from '../../basics/built-in.js';

/** The highest number of characters that are shown of a key or path. */
const CHARS_MAX = 200;

const IDENTIFIER = /^[A-Za-z_$][\w$]*$/;

/**
 * Returns the path through `containers` as it would be written in code: `value.items[3].onClick`.
 * The steps within a Map count keys and values in turn: 2n is the nth key, 2n + 1 the nth value.
 */
export function pathOf(containers: readonly object[], steps: readonly (string | number)[]): string {
  let path = 'value';
  for (const [depth, container] of containers.entries()) {
    const step = steps[depth];
    if (step !== undefined) path += formatStep(container, step);
  }
  return path.length > CHARS_MAX ? `${path.slice(0, CHARS_MAX / 2)}…${path.slice(-CHARS_MAX / 2)}` : path;
}

function formatStep(container: object, step: string | number): string {
  if (typeof step === 'string') return IDENTIFIER.test(step) ? `.${step}` : `[${JSON.stringify(truncate(step))}]`;
  if (Array.isArray(container)) return `[${step}]`;
  if (classOf(container) === 'Map') {
    const index = step >> 1;
    if (step % 2 === 0) return `.keys()[${index}]`;
    const key = keyAt(container as Map<unknown, unknown>, index);
    return typeof key === 'string' ? `.get(${JSON.stringify(truncate(key))})` : `.values()[${index}]`;
  }
  return `.values()[${step}]`;
}

/** Returns the key of an entry; `undefined` if the Map has changed or can no longer be read. */
function keyAt(map: Map<unknown, unknown>, index: number): unknown {
  try {
    let i = 0;
    for (const [key] of map) if (i++ === index) return key;
  } catch {}
  return undefined;
}

function truncate(text: string): string {
  return text.length > CHARS_MAX ? `${text.slice(0, CHARS_MAX)}…` : text;
}

/** Names a value that cannot be stored, and the remedy. */
export function describe(value: unknown): { kind: string; remedy: string } {
  if (typeof value === 'function') return { kind: 'a function', remedy: 'keep functions in code and store plain data' };
  if (typeof value === 'symbol') return { kind: 'a symbol', remedy: 'store a string instead' };
  try {
    return describeObject(value as { constructor?: { name?: unknown }; nodeType?: unknown; then?: unknown });
  } catch {
    // A proxy, or a getter that throws when it is read.
    return { kind: 'an object that cannot be inspected', remedy: 'store a plain object' };
  }
}

function describeObject(value: { constructor?: { name?: unknown }; nodeType?: unknown; then?: unknown }) {
  const className = value.constructor?.name;
  const name = typeof className === 'string' && className !== '' ? truncate(className) : undefined;
  if (typeof value.nodeType === 'number') {
    return { kind: `a DOM node (${name})`, remedy: 'store its content, such as its text' };
  }
  if (typeof value.then === 'function') return { kind: 'a promise', remedy: 'await it and store its result' };
  if (Object.prototype.toString.call(value).startsWith('[object Temporal.'))
    return { kind: `an instance of Temporal.${name}`, remedy: 'store its toString(), which sorts for plain dates' };
  return {
    kind: name === undefined ? 'an object with a prototype of its own' : `an instance of ${name}`,
    remedy: REMEDIES.get(name ?? '') ?? 'store a plain object with the fields that matter',
  };
}

const REMEDIES: ReadonlyMap<string, string> = new Map([
  ['WeakMap', 'store a Map'],
  ['WeakSet', 'store a Set'],
  ['WeakRef', 'store its target'],
  ['RegExp', 'store its source and flags'],
  ['Error', 'store its name and message'],
  ['DataView', 'store a Uint8Array of its bytes'],
  ['SharedArrayBuffer', 'store a copy: new Uint8Array(buffer).slice()'],
  ['File', 'it lacks `arrayBuffer`, as in jsdom; use the File of node:buffer'],
  ['Blob', 'it lacks `arrayBuffer`, as in jsdom; use the Blob of node:buffer'],
  ['FileList', 'store each of its files under a key or field of its own'],
  ['FieldOperator', 'an operator must be the whole value of a field in `update` or `upsert`'],
  ['Float16Array', 'store a Float32Array: not every browser has Float16Array'],
  ['Number', 'store the number that it holds: valueOf()'],
  ['String', 'store the string that it holds: valueOf()'],
  ['Boolean', 'store the boolean that it holds: valueOf()'],
]);
