// Builds the npm packages of the relay: the launcher, and one package with the programs for each
// platform. `scripts/release.mjs` compiles them.
import { copyFileSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { LICENCES, programNames, ROOT, THIRD_PARTY_LICENCES } from '../../scripts/paths.mjs';

const HERE = join(ROOT, 'relay', 'npm');

/** Writes a package. `files` are the paths of its files by their names in the package. */
function pack(path, manifest, files) {
  mkdirSync(path, { recursive: true });
  for (const licence of LICENCES) copyFileSync(join(ROOT, licence), join(path, licence));
  for (const [name, source] of Object.entries(files)) copyFileSync(source, join(path, name));
  const withLicences = { ...manifest, files: [...manifest.files, ...LICENCES, THIRD_PARTY_LICENCES] };
  writeFileSync(join(path, 'package.json'), `${JSON.stringify(withLicences, undefined, 2)}\n`);
  return path;
}

/**
 * Builds the packages from the programs of these platforms.
 * @param {Record<string, string>} programs the folders of the programs by platform, as Node names
 * it
 * @param {string} into a folder, which is emptied
 * @param {string[]} [names] the programs to pack. Default: the relay and the command line
 * @returns {string[]} the folders of the packages, that of the launcher first
 */
export function packRelay(programs, into, names) {
  rmSync(into, { recursive: true, force: true });
  const launcher = JSON.parse(readFileSync(join(HERE, 'package.json'), 'utf8'));
  const { version, license, repository } = launcher;
  const folders = Object.entries(programs).map(([platform, compiled]) => {
    const [os, cpu] = platform.split('-');
    const manifest = {
      name: `@gossipstore/relay-${platform}`,
      version,
      description: `The programs of @gossipstore/relay for ${os} on ${cpu}`,
      license,
      repository,
      os: [os],
      cpu: [cpu],
      files: names ?? programNames(os),
    };
    return pack(
      join(into, `relay-${platform}`),
      manifest,
      Object.fromEntries(manifest.files.map((name) => [name, join(compiled, name)])),
    );
  });
  const optional = Object.keys(programs).map((platform) => [`@gossipstore/relay-${platform}`, version]);
  const manifest = { ...launcher, optionalDependencies: Object.fromEntries(optional) };
  const files = Object.fromEntries([...launcher.files, 'README.md'].map((name) => [name, join(HERE, name)]));
  return [pack(join(into, 'relay'), manifest, files), ...folders];
}
