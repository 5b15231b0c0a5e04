/** Reads a Yjs document whose structure only the application knows. */
import { AbstractType, Text, XmlElement, Array as YArray, Map as YMap } from 'yjs';
import { holdsText } from './shared-types.js';
import { load } from './updates.js';

/** The names of a line break in HTML, Tiptap and ProseMirror. */
const LINE_BREAK = /^(br|hard_?break)$/i;

/** Updates do not say which types the roots have. These two together show the content of all. */
const ROOT_TYPES = [Text, YArray];

/** A shared type, a run of text, or any other value. */
interface ContentNode {
  /** Its name, attributes or value, encoded. */
  readonly label: string;
  readonly text?: string;
  readonly children: readonly ContentNode[];
  /** Whether a restore leaves it in place, emptied. */
  readonly isKept?: boolean;
  /** Whether it is an XML element, and whether that stands for a line break inside a block. */
  readonly isElement?: boolean;
  readonly isBreak?: boolean;
}

/** Returns the letters of all shared texts, with a line for each block. */
export function textOf(updates: readonly Uint8Array[]): string {
  const join = ({ text, children, isElement }: ContentNode): string => {
    if (text !== undefined) return text;
    // An element with a text of its own is one block, and the elements beside that text are inline.
    const isBlock = children.some((child) => child.text !== undefined || (isElement && child.label === 'text'));
    const parts = children.map((child) => (isBlock && child.isBreak ? '\n' : join(child)));
    return parts.filter((part) => part !== '').join(isBlock ? '' : '\n');
  };
  return join(read(updates, Text));
}

/** Returns whether a document differs from a backup at most by the empty nodes of a restore. */
export function readsLike(present: readonly Uint8Array[], backup: readonly Uint8Array[]): boolean {
  return ROOT_TYPES.every((Root) => matches(read(present, Root), read(backup, Root)));
}

/** Returns whether two documents have the same content, including nodes without text. */
export function isSameContent(one: readonly Uint8Array[], other: readonly Uint8Array[]): boolean {
  return ROOT_TYPES.every((Root) => {
    // A root cannot be deleted, so an empty one counts as missing.
    const rootsOf = (updates: readonly Uint8Array[]) =>
      JSON.stringify(read(updates, Root).children.filter(({ children }) => children.length > 0));
    return rootsOf(one) === rootsOf(other);
  });
}

function read(updates: readonly Uint8Array[], Root: typeof Text | typeof YArray): ContentNode {
  const doc = load(updates);
  return {
    label: '',
    children: named(Object.fromEntries([...doc.share.keys()].map((name) => [name, doc.get(name, Root)])), true),
  };
}

function toNode(value: unknown): ContentNode {
  if (!(value instanceof AbstractType)) return { label: encode(value), children: [] };
  const isKept = holdsText(value);
  if (value instanceof Text) {
    const runs = (value.toDelta() as { insert: unknown; attributes?: object }[]).map(({ insert, attributes }) => {
      if (typeof insert === 'string') return { label: encode(attributes), text: insert, children: [] };
      const node = toNode(insert);
      return { ...node, label: encode([node.label, attributes]) };
    });
    return { label: 'text', isKept, children: [...runs, ...named(value.getAttributes())] };
  }
  if (value instanceof YMap) return { label: 'map', isKept, children: named(Object.fromEntries(value.entries())) };
  const children = (value as YArray<unknown>).toArray().map(toNode);
  if (!(value instanceof XmlElement)) return { label: 'list', isKept, children };
  const label = encode([value.nodeName, value.getAttributes()]);
  return { label, isKept, children, isElement: true, isBreak: LINE_BREAK.test(value.nodeName) };
}

function named(values: Record<string, unknown>, areRoots = false): ContentNode[] {
  return Object.keys(values)
    .sort()
    .map((name) => {
      const node = toNode(values[name]);
      return { ...node, label: encode([name, node.label]), ...(areRoots && { isKept: true }) };
    });
}

function matches(present: ContentNode, backup: ContentNode): boolean {
  if (present.label !== backup.label || present.text !== backup.text) return false;
  let matched = 0;
  for (const child of present.children) {
    const wanted = backup.children[matched];
    if (wanted && matches(child, wanted)) matched += 1;
    else if (!isEmptied(child)) return false;
  }
  return matched === backup.children.length;
}

function isEmptied({ isKept, children }: ContentNode): boolean {
  return isKept === true && children.every(isEmptied);
}

function encode(value: unknown): string {
  return JSON.stringify([value], (_, part) => {
    if (typeof part === 'bigint') return { bigint: String(part) };
    return part?.constructor === Object
      ? Object.fromEntries(Object.entries(part).sort(([a], [b]) => (a < b ? -1 : 1)))
      : part;
  });
}
