// Runs SeaweedFS on this machine, as a real S3 server for `npm run cluster` and the tests.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Failure, outputOf, run, start } from './console.mjs';
import { TOOLS } from './paths.mjs';
import { freePort } from './relay.mjs';

const INSTALLED = join(TOOLS, 'seaweedfs');
const WEED = join(INSTALLED, 'bin', 'weed');
const BUCKET = 'test';
const KEYS = { accessKey: 'test', secretKey: 'the secret of the bucket in this test' };

/** How often, and how many milliseconds apart, the server is asked whether it is ready. */
const ATTEMPTS_MAX = 600;
const ATTEMPT_INTERVAL_MS = 100;

export const S3_REMEDY = "put SeaweedFS's program `weed` on PATH, or install micromamba";

/** Returns whether SeaweedFS is installed, or can be installed. */
export async function canStartS3() {
  return ((await findSeaweedFs()) ?? (await outputOf('micromamba', ['--version']))) !== undefined;
}

async function findSeaweedFs() {
  for (const command of ['weed', WEED]) if ((await outputOf(command, ['version'])) !== undefined) return command;
}

async function installSeaweedFs() {
  await run('SeaweedFS', 'micromamba', ['create', '-y', '-p', INSTALLED, '-c', 'conda-forge', 'seaweedfs'], {
    remedy: S3_REMEDY,
  });
  return WEED;
}

/** Starts a server with one bucket. Returns its `url`, and the variables for its clients. */
export async function startS3(folder) {
  const config = join(folder, 's3.json');
  // A test whose clock is days ahead cannot sign its requests.
  const identities = [{ name: 'test', credentials: [KEYS] }, { name: 'anonymous' }];
  writeFileSync(
    config,
    JSON.stringify({ identities: identities.map((identity) => ({ ...identity, actions: ['Admin'] })) }),
  );
  const ports = { metricsPort: await freePort() };
  for (const service of ['master', 'volume', 'filer', 's3']) {
    for (const flag of ['port', 'port.grpc']) ports[`${service}.${flag}`] = await freePort();
  }
  const args = [
    ...['server', `-dir=${folder}`, '-ip=127.0.0.1', '-ip.bind=127.0.0.1', '-master.telemetry=false'],
    ...['-master.volumeSizeLimitMB=256', '-volume.max=32', '-filer', '-s3', `-s3.config=${config}`],
    ...[
      '-s3.port.iceberg=0',
      '-metricsIp=127.0.0.1',
      ...Object.entries(ports).map(([flag, port]) => `-${flag}=${port}`),
    ],
  ];
  const server = start((await findSeaweedFs()) ?? (await installSeaweedFs()), args);
  let log = '';
  for (const output of [server.stdout, server.stderr]) output.on('data', (text) => (log = (log + text).slice(-4_000)));
  const exited = new Promise((resolve) => server.once('close', resolve));
  const stop = () => server.kill('SIGKILL') && exited;

  const endpoint = `http://127.0.0.1:${ports['s3.port']}`;
  // A file makes its folder, which is the bucket, and shows that a volume can be written.
  const file = `http://127.0.0.1:${ports['filer.port']}/buckets/${BUCKET}/ready`;
  const isReady = async () => (await fetch(file, { method: 'PUT', body: 'ready' })).ok && fetch(endpoint);
  for (let attempt = 0; !(await isReady().catch(() => false)); attempt += 1) {
    if (attempt === ATTEMPTS_MAX || server.exitCode !== null) {
      await stop();
      throw new Failure(`SeaweedFS did not start; its output:\n${log}`);
    }
    await sleep(ATTEMPT_INTERVAL_MS);
  }
  const url = `s3://${BUCKET}/mailboxes`;
  const env = {
    AWS_ENDPOINT: endpoint,
    AWS_ACCESS_KEY_ID: KEYS.accessKey,
    AWS_SECRET_ACCESS_KEY: KEYS.secretKey,
    GOSSIPSTORE_TEST_BUCKET: url,
    GOSSIPSTORE_TEST_S3_FILER: `127.0.0.1:${ports['filer.port']}`,
    GOSSIPSTORE_TEST_S3_METRICS: `127.0.0.1:${ports.metricsPort}`,
  };
  return { url, env, stop };
}
