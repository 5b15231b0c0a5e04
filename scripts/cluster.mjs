// Runs a real cluster on this machine: PostgreSQL, SeaweedFS, three relays and HAProxy. It installs
// what is missing, and prints one address. The data is deleted at the end.
import { copyFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { buildNative } from '../wasm/scripts/engine.mjs';
import { startClusterServices } from './cluster-services.mjs';
import { bold, dim, Failure, green, handleInterruption, heading, main, start } from './console.mjs';
import { ROOT, relayBinary, withFolder } from './paths.mjs';
import { choosePort, freePort, startRelay } from './relay.mjs';
import { setup } from './setup.mjs';

const PROCESSES = 3;
const USUAL_PORT = 9091;

/** How often, and how many milliseconds apart, the balancer is asked whether it is ready. */
const ATTEMPTS_MAX = 100;
const ATTEMPT_INTERVAL_MS = 100;

await main(async (args) => {
  if (args.length > 0) throw new Failure(`there is no option '${args[0]}'`, 'RELAY_PORT chooses the port');
  await setup(['postgres', 's3', 'haproxy']);
  heading('Building');
  await buildNative(
    'relay with the feature `cluster`',
    '--bin=gossipstore-relay',
    '--features=gossipstore-relay/cluster',
  );

  heading('Starting');
  return withFolder(async (folder) => {
    const started = [];
    try {
      await startCluster(folder, started);
      await new Promise((resolve) => handleInterruption(resolve));
      return 0;
    } finally {
      for (const part of started.reverse()) await part.stop();
    }
  });
});

/** Adds each part to `started` as soon as it runs. */
async function startCluster(folder, started) {
  const port = await choosePort('RELAY_PORT', USUAL_PORT);
  const url = `ws://localhost:${port}`;
  const services = await startClusterServices(folder);
  started.push(services);
  console.log(`  ${green('✓')} PostgreSQL ${dim(services.database)}`);
  console.log(`  ${green('✓')} SeaweedFS ${dim(services.env.AWS_ENDPOINT)}`);

  // Another build may replace the program by one without the feature.
  const binary = join(folder, 'gossipstore-relay');
  copyFileSync(relayBinary('dev'), binary);
  const common = { binary, identity: join(folder, 'relay.key'), env: services.env };
  // A cluster never generates its key, so a single relay does that.
  await (await startRelay({ ...common, port: 0, options: ['--no-mailboxes'] })).stop();
  const options = [...services.options, `--external=${url}`, '--trusted-proxy=127.0.0.1', '--no-stun'];
  const env = { LISTEN: `127.0.0.1:${port}`, CERTIFICATE: undefined };
  for (let number = 1; number <= PROCESSES; number += 1) {
    const own = await freePort();
    const relay = await startRelay({ ...common, port: own, options });
    started.push(relay);
    env[`RELAY_${number}`] = `127.0.0.1:${own}`;
    console.log(`  ${green('✓')} relay ${number} ${dim(`process ${relay.pid}, http://127.0.0.1:${own}/metrics`)}`);
    relay.exited.then((code) => code !== 0 && console.log(dim(`  relay ${number} has ended`)));
  }
  started.push(await startBalancer(env));
  console.log(`  ${green('✓')} HAProxy ${dim('relay/deploy/haproxy.cfg')}`);

  console.log(`\n  Stores reach this cluster at ${bold(url)}\n`);
  console.log(dim('  Try `kill -9` on a relay. Ctrl-C ends all, and deletes the data.\n'));
}

async function startBalancer(env) {
  const child = start('haproxy', ['-db', '-f', join(ROOT, 'relay', 'deploy', 'haproxy.cfg')], { env });
  let log = '';
  for (const output of [child.stdout, child.stderr]) output.on('data', (text) => (log = (log + text).slice(-4_000)));
  const exited = new Promise((resolve) => child.once('close', resolve));
  const stop = () => child.kill('SIGTERM') && exited;
  const isReady = async () => (await fetch(`http://${env.LISTEN}/readyz`)).ok;
  for (let attempt = 0; !(await isReady().catch(() => false)); attempt += 1) {
    if (attempt === ATTEMPTS_MAX || child.exitCode !== null) {
      await stop();
      throw new Failure(`HAProxy did not start; its output:\n${log}`);
    }
    await sleep(ATTEMPT_INTERVAL_MS);
  }
  return { stop };
}
