// Publishes the tarballs of `npm run release` that a registry does not have yet, so it can be run
// again after a failure. The release workflow, a maintainer and the rehearsal all use this script.
import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { Failure, main, run } from './console.mjs';
import { RELEASE_DIST } from './paths.mjs';

const USAGE = 'node scripts/publish.mjs <URL of the registry> [options of npm publish]';
const TARBALLS = join(RELEASE_DIST, 'npm');

/** Each package comes after those that it needs. The relay's platforms come before all of these. */
const ORDER = ['@gossipstore/relay', '@gossipstore/core', '@gossipstore/inspector', 'create-gossipstore'];

await main(async ([registry, ...options]) => {
  if (!URL.canParse(registry)) throw new Failure('name the registry', USAGE);
  // A registry for the scope in `.npmrc` would take precedence over `--registry`.
  const target = [`--registry=${registry}`, `--@gossipstore:registry=${registry}`];
  for (const { name, version, path } of readPackages()) {
    const id = `${name}@${version}`;
    if (await isPublished(id, target)) {
      console.log(`  ${id} is already published`);
      continue;
    }
    const tag = version.includes('-') ? 'next' : 'latest';
    // npm may ask for a one-time password.
    const args = ['publish', path, '--access=public', `--tag=${tag}`, '--loglevel=warn', ...target, ...options];
    if (spawnSync('npm', args, { stdio: 'inherit' }).status !== 0)
      throw new Failure(`${id} was not published`, 'run this command again; it skips the published packages');
  }
});

/** Returns the manifests in the order of publishing, each with the `path` of its tarball. */
function readPackages() {
  const files = existsSync(TARBALLS) ? readdirSync(TARBALLS).filter((file) => file.endsWith('.tgz')) : [];
  const packages = files.map((file) => {
    const path = join(TARBALLS, file);
    return { ...JSON.parse(execFileSync('tar', ['-xOf', path, 'package/package.json'])), path };
  });
  const find = (name) => packages.find((manifest) => manifest.name === name);
  const names = [...Object.keys(find('@gossipstore/relay')?.optionalDependencies ?? {}), ...ORDER];
  const missing = names.filter((name) => !find(name));
  if (missing.length > 0)
    throw new Failure(`${TARBALLS} lacks ${missing.join(', ')}; nothing was published`, 'run `npm run release`');
  return names.map(find);
}

async function isPublished(id, target) {
  const { code, output } = await run(`look up ${id}`, 'npm', ['view', id, 'version', ...target], { mayFail: true });
  if (code === 0 || output.includes('E404')) return code === 0;
  throw new Failure(`the registry did not answer:\n${output}`, 'check its URL, and run this command again');
}
