// Orders byte strings so that similar ones are neighbours.

/** The length of the byte sequences (n-grams) that are compared. */
const GRAM_BYTES = 5;
/** A sequence that more strings contain tells nothing, and takes long to count. */
const HOLDERS_MAX = 1_000;
/** The weight of each earlier neighbour, relative to the one after it. */
const DECAY = 0.7;
/** How much long strings are held back, which share something with every string. */
const LENGTH_EXPONENT = 0.7;

/**
 * Returns the indexes of `strings` in their new order. It is greedy: the next string is the one
 * that shares the most rare sequences with the last few. The constants gave the smallest engine.
 * @param {Uint8Array[]} strings
 * @returns {number[]}
 */
export function orderBySimilarity(strings) {
  const grams = strings.map(gramsOf);
  const holders = new Map();
  for (const [at, own] of grams.entries()) {
    for (const gram of own) {
      if (!holders.has(gram)) holders.set(gram, []);
      holders.get(gram).push(at);
    }
  }
  const lengths = grams.map(({ size }) => (size + 4) ** LENGTH_EXPONENT);
  const scores = new Float64Array(strings.length);
  const left = new Set(strings.keys());
  const order = [];
  while (left.size > 0) {
    let best;
    for (const at of left) {
      scores[at] *= DECAY;
      if (best === undefined || scores[at] > scores[best]) best = at;
    }
    left.delete(best);
    order.push(best);
    for (const gram of grams[best]) {
      const others = holders.get(gram);
      if (others.length > HOLDERS_MAX) continue;
      const rarity = 1 / Math.log2(1 + others.length);
      for (const at of others) scores[at] += rarity / lengths[at];
    }
  }
  return order;
}

function gramsOf({ buffer, byteOffset, length }) {
  const bytes = Buffer.from(buffer, byteOffset, length);
  const grams = new Set();
  for (let at = 0; at + GRAM_BYTES <= length; at += 1) grams.add(bytes.readUIntLE(at, GRAM_BYTES));
  return grams;
}
