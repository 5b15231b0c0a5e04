// Collects the licences of the code that a release contains: the crates that are linked into the
// engine and the programs, and the npm packages that are bundled.
import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { ROOT } from './paths.mjs';

const PRODUCTS = ['gossipstore-wasm', 'gossipstore-relay', 'gossipstore-cli'];
const BUNDLED = ['@scure/bip39', '@noble/hashes', 'fractional-indexing'];

/** Returns a text that names each part and its licence. Equal licence files appear once. */
export function thirdPartyLicences() {
  const parts = [...linkedCrates(), ...BUNDLED.map(readNpmPackage)];
  const holders = new Map();
  for (const { name, version, folder } of parts) {
    const files = readdirSync(folder, { withFileTypes: true });
    for (const file of files.filter((file) => file.isFile() && /^(licen[cs]e|copying|notice)/i.test(file.name))) {
      const text = readFileSync(join(folder, file.name), 'utf8').trim();
      holders.set(text, [...(holders.get(text) ?? []), `${name} ${version}`]);
    }
  }
  const list = parts.map(({ name, version, license }) => `${name} ${version}: ${license}`).sort();
  const texts = Array.from(holders, ([text, names]) => `${'='.repeat(80)}\n${names.join(', ')}\n\n${text}`);
  return `${['GossipStore contains this software of others.', list.join('\n'), ...texts].join('\n\n')}\n`;
}

function linkedCrates() {
  const flags = ['--locked', '--all-features', '--format-version=1'];
  const { packages, resolve } = JSON.parse(
    execFileSync('cargo', ['metadata', ...flags], { cwd: ROOT, maxBuffer: 1 << 28 }),
  );
  const dependencies = new Map(resolve.nodes.map(({ id, deps }) => [id, deps]));
  const linked = new Set(packages.filter(({ name }) => PRODUCTS.includes(name)).map(({ id }) => id));
  // A set also iterates over the items that are added meanwhile.
  for (const id of linked) {
    const normal = dependencies.get(id).filter((one) => one.dep_kinds.some(({ kind }) => kind === null));
    for (const { pkg } of normal) linked.add(pkg);
  }
  const foreign = packages.filter(({ id, source }) => linked.has(id) && source !== null);
  return foreign.map((crate) => ({ ...crate, folder: dirname(crate.manifest_path) }));
}

function readNpmPackage(name) {
  const folder = join(ROOT, 'node_modules', name);
  return { ...JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8')), folder };
}
