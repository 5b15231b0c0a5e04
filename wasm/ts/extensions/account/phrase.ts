/** The root of an account as twelve words, by BIP 39. */
import { entropyToMnemonic, mnemonicToEntropy } from '@scure/bip39';
import { wordlist } from '@scure/bip39/wordlists/english.js';
import { checkText } from '../../basics/check.js';
import { GossipStoreError } from '../../basics/errors.js';

export const ROOT_BYTES = 16;
const PHRASE_WORDS = 12;

const COMPARED_WORDS = 4;

export function toPhrase(root: Uint8Array): string {
  return entropyToMnemonic(root, wordlist);
}

/** Returns the root. Its errors name no word, because they may end up in a log. */
export function readPhrase(method: string, phrase: string): Uint8Array {
  // People copy the phrase from numbered lists.
  const words =
    (checkText(method, 'phrase', phrase) ?? '')
      .normalize('NFKC')
      .toLowerCase()
      .match(/\p{L}+/gu) ?? [];
  const refuse = (problem: string) => new GossipStoreError('NoSuchAccount', `${problem}; check the phrase`);
  if (words.length !== PHRASE_WORDS) throw refuse(`a phrase has ${PHRASE_WORDS} words, and this one ${words.length}`);
  const unknown = words.findIndex((word) => !wordlist.includes(word));
  if (unknown >= 0) throw refuse(`word ${unknown + 1} is misspelt`);
  try {
    return mnemonicToEntropy(words.join(' '), wordlist);
  } catch {
    throw refuse('a word is wrong, or two are swapped');
  }
}

/** Returns words that a person can compare on two screens. */
export function toWords(random: Uint8Array): string[] {
  return toPhrase(random).split(' ').slice(0, COMPARED_WORDS);
}
