// Runs three relays as a cluster on one SeaweedFS bucket, all on this machine. Commands on standard
// input kill and start relays. The keys and the bucket are deleted at the end.
import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { bold, Failure, handleInterruption, heading, main, red, run } from './console.mjs';
import { relayBinary, withFolder } from './paths.mjs';
import { freePort, startRelay } from './relay.mjs';
import { startS3 } from './s3.mjs';
import { setup } from './setup.mjs';

const HELP = `  kill 1    ends relay 1 with SIGKILL
  start 1   starts it again, with its key and so with its mailboxes
  start 4   adds a relay with a new key
  Ctrl-C    ends everything, and deletes the data`;

class Cluster {
  #secret = randomBytes(32).toString('hex');
  /** The ports of each relay by its number, and its process while that runs. */
  #relays = new Map();
  #settings;

  /** @param {{ binary: string, folder: string, bucket: { url: string, env: object } }} settings */
  constructor(settings) {
    this.#settings = settings;
  }

  /** Starts a relay, and returns its URL. */
  async start(number) {
    const { binary, folder, bucket } = this.#settings;
    const relay = this.#relays.get(number) ?? { port: await freePort(), peer: `127.0.0.1:${await freePort()}` };
    if (relay.process) throw new Failure(`relay ${number} is running`, 'kill it first, or choose a new number');
    const peers = [...this.#relays.values()].filter((other) => other.process).map(({ peer }) => `--peer=${peer}`);
    relay.process = await startRelay({
      binary,
      port: relay.port,
      identity: join(folder, `relay-${number}.key`),
      options: ['--no-stun', `--storage=${bucket.url}`, `--listen-cluster=${relay.peer}`, ...peers],
      env: { ...bucket.env, GOSSIPSTORE_RELAY_CLUSTER_SECRET: this.#secret },
    });
    this.#relays.set(number, relay);
    const url = `ws://127.0.0.1:${relay.port}`;
    console.log(`  relay ${number} runs at ${url}, with metrics at http://127.0.0.1:${relay.port}/metrics`);
    return url;
  }

  async kill(number) {
    const relay = this.#relays.get(number);
    if (!relay?.process) throw new Failure(`relay ${number} is not running`);
    relay.process.signal('SIGKILL');
    await relay.process.exited;
    relay.process = undefined;
    console.log(`  relay ${number} is killed`);
  }

  stop() {
    return Promise.all([...this.#relays.values()].map((relay) => relay.process?.stop()));
  }
}

async function buildRelay() {
  await setup(['s3']);
  heading('Building');
  await run('relay with S3', 'cargo', ['build', '--locked', '-p', 'gossipstore-relay', '--features', 's3']);
  return relayBinary('dev');
}

/** Executes commands until Ctrl-C. */
async function readCommands(cluster) {
  const lines = createInterface({ input: process.stdin });
  const interrupted = new Promise(handleInterruption).then(() => lines.close());
  for await (const line of lines) {
    const [, command, number] = /^(kill|start) +(\d+)$/.exec(line.trim()) ?? [];
    if (command) await cluster[command](Number(number)).catch((error) => console.error(red(error.message)));
    else console.log(HELP);
  }
  await interrupted;
}

await main(async () => {
  const binary = process.env.GOSSIPSTORE_RELAY ?? (await buildRelay());
  heading('Starting');
  await withFolder(async (folder) => {
    const bucket = await startS3(folder);
    const cluster = new Cluster({ binary, folder, bucket });
    try {
      const urls = [await cluster.start(1), await cluster.start(2), await cluster.start(3)];
      const options = `{ relays: ['${urls[0]}', '${urls[1]}'], referrals: ['127.0.0.1'] }`;
      console.log(`\n  Open a store with ${bold(options)}\n\n${HELP}\n`);
      await readCommands(cluster);
    } finally {
      await cluster.stop();
      await bucket.stop();
    }
  });
});
