// Removes the hashes from the names of the engine's imports. They do not compress, and both the
// wasm file and its bindings contain each.

/** wasm-bindgen appends a hash, which tells apart the functions of one name. */
const HASH_DIGITS = 16;
const HASHED = new RegExp(String.raw`\b__wbg_\w+_[0-9a-f]{${HASH_DIGITS}}`, 'g');

/**
 * Replaces each hash by a counter for its name. The counter is as long as the hash, so no section
 * of the wasm file changes its length.
 */
export function withNumberedImports(wasm: Buffer, bindings: string): { wasm: Buffer; bindings: string } {
  const numbered = new Map<string, string>();
  const counts = new Map<string, number>();
  for (const [hashed] of bindings.matchAll(HASHED)) {
    if (numbered.has(hashed)) continue;
    const name = hashed.slice(0, -HASH_DIGITS);
    const count = counts.get(name) ?? 0;
    counts.set(name, count + 1);
    numbered.set(hashed, name + String(count).padStart(HASH_DIGITS, '0'));
  }
  const renamed = Buffer.from(wasm);
  for (const [hashed, name] of numbered) {
    // wasm-opt removes imports that are not called.
    const at = wasm.indexOf(hashed);
    if (at >= 0) renamed.write(name, at);
  }
  return { wasm: renamed, bindings: bindings.replace(HASHED, (hashed) => numbered.get(hashed) as string) };
}
