/** Random edits of a document with plain text, nested blocks and a map. Each letter is unique. */
import { type Doc, type Text, XmlElement, XmlText } from 'yjs';
import type { Dice } from '../../../scripts/random.mjs';

export interface Edited {
  readonly letter?: string;
  /** The names of the blocks around the letter. */
  readonly path?: readonly string[];
  /** The letters and the names of the blocks that were removed. */
  readonly erased?: readonly string[];
}

type Node = XmlElement | XmlText;

export const lettersIn = (text: string): string[] => text.match(/[\u4e00-\u9fff]/g) ?? [];

const nodesOf = (doc: Doc) => [...doc.getXmlFragment('rich').createTreeWalker(() => true)] as Node[];
const blocksOf = (doc: Doc) => nodesOf(doc).filter((node) => node instanceof XmlElement);
const textsOf = (doc: Doc): Text[] => [doc.getText('plain'), ...nodesOf(doc).filter((node) => node instanceof XmlText)];
const pathOf = (node: unknown): string[] =>
  node instanceof XmlElement ? [node.getAttribute('name') as string, ...pathOf(node.parent)] : [];

/** Returns the content without formatting, which Yjs tidies up differently on each device. */
export function render(doc: Doc) {
  const texts = textsOf(doc).map((text) => [pathOf(text.parent).join(), lettersIn(text.toString()).join('')]);
  return {
    content: JSON.stringify([texts.filter(([, letters]) => letters), [...doc.getMap('map')].sort()]),
    blocks: blocksOf(doc).map((block) => pathOf(block).join()),
  };
}

/** Each makes one edit. `n` is a number that no other edit has. */
export const EDITS = {
  type(doc, dice, n) {
    const block = dice.pick([undefined, ...blocksOf(doc).filter(({ nodeName }) => nodeName === 'p')]);
    if (block?.length === 0) block.insert(0, [new XmlText()]);
    const text = block ? (dice.pick(block.toArray()) as XmlText) : doc.getText('plain');
    const letter = String.fromCharCode(0x4e00 + n);
    text.insert(dice.below(text.length + 1), letter);
    return { letter, path: pathOf(block) };
  },
  addBlock(doc, dice, n) {
    const parent = dice.pick([
      doc.getXmlFragment('rich'),
      ...blocksOf(doc).filter(({ nodeName }) => nodeName === 'list'),
    ]);
    const block = new XmlElement(dice.pick(['p', 'p', 'list']));
    block.setAttribute('name', `b${n}`);
    parent.insert(dice.below(parent.length + 1), [block]);
    return {};
  },
  erase(doc, dice) {
    const text = dice.pick(textsOf(doc));
    const at = dice.below(text.length);
    const erased = lettersIn(text.toString()).slice(at, at + 1);
    text.delete(at, erased.length);
    return { erased };
  },
  eraseBlock(doc, dice) {
    const block = dice.pick(blocksOf(doc));
    if (!block) return {};
    const erased = pathOf(block).slice(0, 1);
    const parent = block.parent as XmlElement;
    parent.delete(parent.toArray().indexOf(block));
    return { erased };
  },
  bold(doc, dice) {
    const text = dice.pick(textsOf(doc));
    const at = dice.below(text.length);
    if (text.length > 0) text.format(at, 1 + dice.below(text.length - at), { bold: dice.pick([{}, null]) });
    return {};
  },
  set(doc, dice, n) {
    if (dice.chance(0.7)) doc.getMap('map').set(dice.pick(['a', 'b']), n);
    else doc.getMap('map').delete('a');
    return {};
  },
} satisfies Record<string, (doc: Doc, dice: Dice, n: number) => Edited>;
