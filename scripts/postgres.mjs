// Runs PostgreSQL on this machine, for `npm run cluster` and the tests of the cluster.
import { chmodSync, chownSync, existsSync, mkdirSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Failure, outputOf, run, start } from './console.mjs';
import { TOOLS } from './paths.mjs';
import { freePort } from './relay.mjs';
import { isRoot } from './root.mjs';

const DEBIAN = '/usr/lib/postgresql';
const VERSION_MIN = 14;

/** PostgreSQL refuses to run as root. It then runs as `nobody`, who cannot read root's home. */
const NOBODY = 65_534;
const INSTALLED = isRoot() ? '/var/cache/gossipstore/postgresql' : join(TOOLS, 'postgresql');

/** How often, and how many milliseconds apart, the server is asked whether it is ready. */
const ATTEMPTS_MAX = 600;
const ATTEMPT_INTERVAL_MS = 100;

export const POSTGRES_REMEDY = `install PostgreSQL ${VERSION_MIN} or later (\`sudo apt-get install postgresql\`), or micromamba`;

/** Returns whether PostgreSQL is installed, or can be installed. */
export async function canStartPostgres() {
  return (findPrograms() ?? (await outputOf('micromamba', ['--version']))) !== undefined;
}

/** Returns the folder of the server's programs. */
function findPrograms() {
  const versions = existsSync(DEBIAN) ? readdirSync(DEBIAN).filter((version) => version >= VERSION_MIN) : [];
  const folders = [process.env.GOSSIPSTORE_POSTGRES, ...versions.map((version) => join(DEBIAN, version, 'bin'))];
  return [...folders, join(INSTALLED, 'bin')].find((folder) => folder && existsSync(join(folder, 'initdb')));
}

async function install() {
  await run('PostgreSQL', 'micromamba', ['create', '-y', '-p', INSTALLED, '-c', 'conda-forge', 'postgresql'], {
    remedy: POSTGRES_REMEDY,
  });
  return join(INSTALLED, 'bin');
}

/**
 * Starts a server in a new subfolder. Every user of this machine can connect to it. Returns the
 * `url` of its database, and the variables for the tests.
 */
export async function startPostgres(folder) {
  const programs = findPrograms() ?? (await install());
  const data = join(folder, 'postgres');
  mkdirSync(data);
  if (isRoot()) {
    chmodSync(folder, 0o711);
    chownSync(data, NOBODY, NOBODY);
  }
  const options = { cwd: data, ...(isRoot() && { uid: NOBODY, gid: NOBODY }) };
  let log = '';
  const spawn = (program, ...args) => {
    const child = start(join(programs, program), args, options);
    for (const output of [child.stdout, child.stderr]) output.on('data', (text) => (log = (log + text).slice(-4_000)));
    return { child, exited: new Promise((resolve) => child.once('close', resolve)) };
  };
  const failure = () => new Failure(`PostgreSQL did not start; its output:\n${log}`);
  const initdb = spawn(
    'initdb',
    '--pgdata=.',
    '--username=postgres',
    '--auth=trust',
    '--no-locale',
    '--encoding=UTF8',
    '--no-sync',
  );
  if ((await initdb.exited) !== 0) throw failure();

  const port = await freePort();
  const settings = ['--listen_addresses=127.0.0.1', '--unix_socket_directories=', '--max_connections=300'];
  const { child, exited } = spawn('postgres', '-D', data, `--port=${port}`, ...settings);
  // This signal stops it at once, with all its processes.
  const stop = () => child.kill('SIGQUIT') && exited;
  const isReady = () =>
    outputOf(join(programs, 'pg_isready'), ['--host=127.0.0.1', `--port=${port}`, '--username=postgres']);
  for (let attempt = 0; (await isReady()) === undefined; attempt += 1) {
    if (attempt === ATTEMPTS_MAX || child.exitCode !== null) {
      await stop();
      throw failure();
    }
    await sleep(ATTEMPT_INTERVAL_MS);
  }
  const env = { GOSSIPSTORE_POSTGRES: programs, GOSSIPSTORE_TEST_POSTGRES_PORT: String(port) };
  return { url: `postgresql://postgres@127.0.0.1:${port}/postgres`, env, stop };
}
