// Values and facts as text. Nothing of a store is ever rendered as markup.
import { StoredFile } from '@gossipstore/core';

/** Limits that keep a huge or cyclic value from blocking the page. */
const DEPTH_MAX = 6;
const EDITED_CHARS_MAX = 20_000;

/** Returns a value in the style of JavaScript, cut off after about `max` characters. */
export function show(value: unknown, max = 120): string {
  let text = '';
  const list = <T>(open: string, items: Iterable<T>, write: (item: T) => void, close: string) => {
    text += open;
    let separator = '';
    for (const item of items) {
      if (text.length > max) break;
      text += separator;
      separator = ', ';
      write(item);
    }
    text += close;
  };
  const write = (value: unknown, depth: number): void => {
    const nested = (item: unknown) => write(item, depth + 1);
    const entry = ([key, item]: [unknown, unknown]) => {
      text += `${typeof key === 'string' ? key.slice(0, max) : show(key, 20)}: `;
      nested(item);
    };
    if (typeof value === 'string') text += JSON.stringify(value.slice(0, max + 1));
    else if (typeof value === 'bigint') text += `${value}n`;
    else if (typeof value !== 'object' || value === null) text += String(value);
    else if (value instanceof Date) text += `Date(${value.toJSON()})`;
    else if (value instanceof StoredFile)
      text += `File(${[value.name, value.type, bytes(value.size)].filter(Boolean).join(', ')})`;
    else if (ArrayBuffer.isView(value) || value instanceof ArrayBuffer)
      text += `${value.constructor.name}(${bytes(value.byteLength)})`;
    else if (depth === DEPTH_MAX) text += '…';
    else if (Array.isArray(value)) list('[', value, nested, ']');
    else if (value instanceof Set) list('Set {', value, nested, '}');
    else if (value instanceof Map) list('Map {', value, entry, '}');
    else list('{', Object.entries(value), entry, '}');
  };
  write(value, 0);
  return text.length > max ? `${text.slice(0, max)}…` : text;
}

/** Returns a value as JSON for editing, or `undefined` if JSON would change it. */
export function toJson(value: unknown): string | undefined {
  const isJson = (value: unknown, depth: number): boolean => {
    if (typeof value === 'number') return Number.isFinite(value) && !Object.is(value, -0);
    if (typeof value !== 'object' || value === null)
      return value === null || ['string', 'boolean'].includes(typeof value);
    const isPlain = Array.isArray(value) || Object.getPrototypeOf(value) === Object.prototype;
    return isPlain && depth < 2 * DEPTH_MAX && Object.values(value).every((item) => isJson(item, depth + 1));
  };
  const json = isJson(value, 0) ? JSON.stringify(value) : undefined;
  return json !== undefined && json.length <= EDITED_CHARS_MAX ? json : undefined;
}

export function fromJson(text: string): unknown {
  const inexact = text
    .replace(/"(\\.|[^"\\])*"/g, '')
    .match(/(?<![.\d])\d{16,}/g)
    ?.find((digits) => `${Number(digits)}` !== digits);
  if (inexact) throw new Error(`a number cannot hold ${inexact} exactly`);
  try {
    return JSON.parse(text);
  } catch {
    throw new Error(`this is not JSON; write a text with its double quotes, as ${show(text, 30)}`);
  }
}

/** Formats a size in powers of 1,000. */
export function bytes(count: number): string {
  const power = Math.min(3, Math.floor(Math.log10(Math.max(1, count)) / 3));
  return power === 0 ? `${count} B` : `${(count / 1_000 ** power).toFixed(1)} ${' KMG'[power]}B`;
}

/** Formats a time of today without its date. */
export function time(at: number): string {
  const date = new Date(at);
  return date.toDateString() === new Date().toDateString() ? date.toLocaleTimeString() : date.toLocaleString();
}

export const plural = (count: number, noun: string) => `${count.toLocaleString('en')} ${noun}${count === 1 ? '' : 's'}`;

/** Returns the host and port of a URL or multiaddress. The rest may contain a token. */
export function hostOf(address: string): string {
  const [, host, port] = /^\/\w+\/([^/]+)\/tcp\/(\d+)/.exec(address) ?? [];
  return host ? `${host}:${port}` : (/^\w+:\/\/(?:[^@/]*@)?([^/?#]+)/.exec(address)?.[1] ?? '');
}
