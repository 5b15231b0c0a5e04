/** The folding of characters for searches. The engine asks once for each one beyond ASCII. */

/**
 * The accents that all scripts share, Hebrew points, the Arabic tatweel and invisible characters.
 * The voicing marks of kana, and the vowel signs of Indic scripts, tell words apart.
 */
const IGNORED =
  /(?![\u3099\u309a])[\p{Script=Inherited}\p{Default_Ignorable_Code_Point}\u0591-\u05bd\u05bf\u05c1\u05c2\u05c7\u0640]/gu;

/**
 * Letters that Unicode does not decompose, and the marks that phones type in place of plain ones.
 */
const PLAIN: Readonly<Record<string, string>> = {
  ø: 'o',
  ł: 'l',
  đ: 'd',
  ħ: 'h',
  æ: 'ae',
  œ: 'oe',
  ς: 'σ',
  '’': "'",
  '‘': "'",
  '“': '"',
  '”': '"',
};

/** Returns a character without its case and accents. That may be several characters, or none. */
export function foldCharacter(character: string): string {
  // The capital ß becomes ß, then SS, and then ss.
  const lower = character.normalize('NFKD').toLowerCase().toUpperCase().toLowerCase();
  return Array.from(lower.normalize('NFKD').replace(IGNORED, ''), (one) => PLAIN[one] ?? one).join('');
}
