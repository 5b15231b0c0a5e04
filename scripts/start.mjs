// Starts the site with one command from a fresh checkout: installs tools, builds, starts the relay
// and the web server, and prints the address. With `--lan`, other devices of the network can join.
import { mkdirSync } from 'node:fs';
import { networkInterfaces } from 'node:os';
import { join } from 'node:path';
import { build, buildAnyPackage, compileForApps, SITE } from './build.mjs';
import { bold, dim, Failure, handleInterruption, heading, main } from './console.mjs';
import { ROOT, relayBinary, STATE } from './paths.mjs';
import { choosePort, startRelay } from './relay.mjs';
import { setup } from './setup.mjs';

const DEMO_PORT = 8080;
const RELAY_PORT = 9091;

/** Returns this machine's address in the local network. Networks of containers come last. */
function lanAddress() {
  const addresses = Object.values(networkInterfaces())
    .flat()
    .filter(({ family, internal }) => family === 'IPv4' && !internal)
    .map(({ address }) => address);
  const address = process.env.LAN_ADDRESS || (addresses.find((address) => !address.startsWith('172.')) ?? addresses[0]);
  if (address) return address;
  throw new Failure('this machine is in no network', 'connect it to the Wi-Fi of the phone, or leave out --lan');
}

if (import.meta.main) {
  await main(async (args) => {
    const unknown = args.find((arg) => arg !== '--lan');
    if (unknown) throw new Failure(`there is no option '${unknown}'`, 'the only one is --lan');
    const lan = args.length > 0 ? lanAddress() : undefined;
    const host = lan ? '0.0.0.0' : '127.0.0.1';
    await setup([], { compile: compileForApps });
    heading('Building');
    await buildAnyPackage();
    await build({ profile: 'dev', parts: ['demo'] });

    heading('Starting');
    mkdirSync(STATE, { recursive: true });
    const [pagePort, relayPort] = [await choosePort('PORT', DEMO_PORT), await choosePort('RELAY_PORT', RELAY_PORT)];
    const relay = await startRelay({
      binary: join(ROOT, 'relay', 'npm', 'relay.mjs'),
      env: { GOSSIPSTORE_RELAY: relayBinary('dev') },
      host,
      port: relayPort,
      // Kept between runs, so that it stays the same relay, with its mailboxes.
      identity: join(STATE, 'relay.key'),
    });
    // Imported late, because it needs an npm package.
    const { serve } = await import('./serve.mjs');
    const settings = { relays: [`ws://${lan ?? 'localhost'}:${relayPort}`], page: lan && `http://${lan}:${pagePort}/` };
    // The board does not wait for the other parts. Requests for them do.
    const site = { ...SITE };
    let stopping = false;
    let last = Promise.resolve();
    for (const part of ['notes', 'playground', 'docs', 'examples']) {
      const built = last.then(() => stopping || build({ profile: 'dev', parts: [part] }));
      site[`/${part}`] = built.then(() => SITE[`/${part}`]);
      last = site[`/${part}`].catch((error) => stopping || console.error(error.message));
    }
    const page = await serve(site, pagePort, { host, settings });

    console.log(dim(`  the relay (${settings.relays}) and the site are running; Ctrl-C ends both`));
    console.log(`\n  Open ${bold(`http://localhost:${pagePort}/`)}\n`);
    const hint = lan
      ? `Press Invite, choose a link, and scan the code with a phone that can reach ${lan} (LAN_ADDRESS changes that).`
      : 'To join with a phone, run `npm start -- --lan`.';
    console.log(dim(`  ${hint}\n`));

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
