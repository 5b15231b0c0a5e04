/**
 * Runs a benchmark by its name: `npm run bench -- frames --write`. Without a name it runs `engine`,
 * and names the others at the end.
 */

import { join } from 'node:path';
import { Failure, main, start } from '../scripts/console.mjs';

const script = (name) => [process.execPath, join('bench', `${name}.mjs`)];

/** The command of each benchmark. */
const BENCHES = {
  engine: script('engine'),
  api: script('api'),
  frames: script('frames'),
  joining: ['cargo', 'bench', '--locked', '-p', 'gossipstore-core', '--bench', 'joining', '--'],
  relay: ['cargo', 'bench', '--locked', '-p', 'gossipstore-relay', '--bench', 'load', '--'],
  members: script('members'),
  direct: script('direct'),
  networks: script('networks'),
  durable: script('durable'),
  crossing: script('crossing'),
  codec: script('codec'),
  lru: script('lru'),
  visit: script('visit'),
  performance: script('performance'),
};
const USAGE = `npm run bench -- <name>, with one of: ${Object.keys(BENCHES).join(', ')}`;

await main(async (args) => {
  if (args.includes('--help')) {
    console.log(USAGE);
    return 0;
  }
  const isNamed = args.length > 0 && !args[0].startsWith('--');
  const [name, ...options] = isNamed ? args : ['engine', ...args];
  if (!Object.hasOwn(BENCHES, name)) throw new Failure(`there is no benchmark '${name}'`, USAGE);
  const [command, ...before] = BENCHES[name];
  const child = start(command, [...before, ...options], { stdio: 'inherit' });
  const code = await new Promise((resolve, reject) => {
    child.once('error', reject);
    child.once('close', (status) => resolve(status ?? 1));
  });
  if (!isNamed) console.log(`\nThere are more benchmarks: ${USAGE}`);
  return code;
});
