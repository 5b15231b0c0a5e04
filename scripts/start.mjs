// Starts the demo with one command from a fresh checkout: installs tools, builds, starts the relay
// and the web server, and prints the link to open in two browser windows.
import { randomBytes } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { build, buildAnyPackage } from './build.mjs';
import { bold, dim, Failure, handleInterruption, heading, isMain, main } from './console.mjs';
import { DEMO_DIST, ROOT, relayBinary, STATE } from './paths.mjs';
import { freePort, portIsFree, startRelay } from './relay.mjs';
import { setup } from './setup.mjs';

const DEMO_PORT = 8080;
const RELAY_PORT = 9091;

/**
 * Returns the port that the environment variable names. Without one, returns the usual port, or any
 * free port if that is taken.
 */
async function choosePort(variable, usual) {
  const requested = process.env[variable];
  if (requested === undefined || requested === '') return (await portIsFree(usual)) ? usual : freePort();
  const port = Number(requested);
  if (!Number.isInteger(port) || port < 1 || port > 65_535) {
    throw new Failure(`${variable}=${requested} is not a port`, 'use a number from 1 to 65535, or leave it out');
  }
  if (!(await portIsFree(port))) {
    throw new Failure(`port ${port} is taken`, `choose another ${variable}, or leave it out to use any free port`);
  }
  return port;
}

/**
 * Returns an invitation to the demo's list. Its secret is kept, so old links open the same list.
 */
async function invitationToList(relay) {
  const file = join(STATE, 'list.key');
  if (!existsSync(file)) writeFileSync(file, randomBytes(32), { mode: 0o600 });
  const { GossipStore } = await import('@gossipstore/core');
  const options = { secret: readFileSync(file), relays: [relay], storage: 'memory', mailbox: false };
  const store = await GossipStore.open('shopping', options);
  return store.invite().finally(() => store.close());
}

if (isMain(import.meta.url)) {
  await main(async () => {
    await setup();
    heading('Building');
    await buildAnyPackage();
    await build({ profile: 'dev', parts: ['relay', 'demo'] });

    heading('Starting');
    mkdirSync(STATE, { recursive: true });
    const [pagePort, relayPort] = [await choosePort('PORT', DEMO_PORT), await choosePort('RELAY_PORT', RELAY_PORT)];
    const relay = await startRelay({
      binary: join(ROOT, 'relay', 'npm', 'relay.mjs'),
      env: { GOSSIPSTORE_RELAY: relayBinary('dev') },
      port: relayPort,
      // Kept between runs, so that old links still name this relay.
      identity: join(STATE, 'relay.key'),
    });
    // Imported late, because it needs an npm package.
    const { serve } = await import('./serve.mjs');
    const page = await serve(DEMO_DIST, pagePort);

    const relayUrl = `ws://localhost:${relayPort}`;
    console.log(dim(`  the relay (${relayUrl}) and the demo are running; Ctrl-C ends both`));
    const link = `${page.origin}/#join=${await invitationToList(relayUrl)}`;
    console.log(`\n  Open this link in two browsers, or in a normal and a private window:\n\n  ${bold(link)}\n`);

    let stopping = false;
    return new Promise((resolve) => {
      handleInterruption(async () => {
        if (stopping) process.exit(130);
        stopping = true;
        await Promise.all([page.close(), relay.stop()]);
        resolve(0);
      });
      relay.exited.then(async (code) => {
        if (stopping) return;
        stopping = true;
        await page.close();
        console.error(`${relay.log().trim()}\nThe relay ended with code ${code}; run \`npm start\` again.`);
        resolve(1);
      });
    });
  });
}
