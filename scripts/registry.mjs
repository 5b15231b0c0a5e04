// Runs Verdaccio on this machine, as the npm registry for the rehearsal of a release.
import { once } from 'node:events';
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Failure, outputOf, run, start } from './console.mjs';
import { TOOLS } from './paths.mjs';
import { freePort } from './relay.mjs';
import { VERDACCIO } from './versions.mjs';

const INSTALLED = join(TOOLS, `verdaccio-${VERDACCIO}`);
const PROGRAM = join(INSTALLED, 'node_modules', '.bin', 'verdaccio');

/**
 * Starts an empty registry, which fetches the packages of others from the usual one. Returns its
 * `url`, and the variables with which npm uses it, without the user's cache and credentials.
 */
export async function startRegistry(folder) {
  if (!existsSync(PROGRAM))
    await run('Verdaccio', 'npm', ['install', '--prefix', INSTALLED, '--no-audit', `verdaccio@${VERDACCIO}`]);
  const host = `127.0.0.1:${await freePort()}`;
  // Without `proxy`, a release on the public registry cannot stand in for a missing package.
  const own = { access: '$all', publish: '$all' };
  const config = {
    listen: host,
    storage: join(folder, 'storage'),
    max_body_size: '100mb',
    uplinks: { usual: { url: await outputOf('npm', ['config', 'get', 'registry']), maxage: '1h', timeout: '120s' } },
    packages: { '@gossipstore/*': own, 'create-gossipstore': own, '**': { access: '$all', proxy: 'usual' } },
    log: { type: 'stdout', level: 'error' },
  };
  writeFileSync(join(folder, 'config.yaml'), JSON.stringify(config));
  const server = start(PROGRAM, ['--config', join(folder, 'config.yaml')], {
    stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
  });
  const exited = once(server, 'exit');
  // Its first message means that it is listening.
  await Promise.race([once(server, 'message'), exited]);
  if (server.exitCode !== null) throw new Failure('Verdaccio did not start', `delete ${INSTALLED}, and try again`);

  // npm publishes nothing without a token.
  writeFileSync(join(folder, 'npmrc'), `//${host}/:_authToken=rehearsal\naudit=false\nfund=false\nyes=true\n`);
  const url = `http://${host}/`;
  const env = {
    npm_config_registry: url,
    npm_config_userconfig: join(folder, 'npmrc'),
    npm_config_cache: join(folder, 'cache'),
  };
  return { url, env, stop: () => server.kill('SIGKILL') && exited };
}
