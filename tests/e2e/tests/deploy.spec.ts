// Follows `docs/deploy.md` on a fresh server, with people behind home routers. Commands and
// configurations are read from that page.
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { OpenOptions } from '@gossipstore/core';
import { expect, type Page } from '@playwright/test';
import { ROOT } from '../../../scripts/paths.mjs';
import { DOMAIN, INTERNET } from '../netlab/addresses.mjs';
import { test as base } from '../netlab/fixture.ts';
import type { Network } from '../netlab/network.mjs';
import { Tab } from '../netlab/tab.mjs';
import { get, set, status, synced } from '../store.ts';

/** Opens the store in a new home. */
type Visit = (options: OpenOptions) => Promise<Page>;

const test = base.extend<{ visit: Visit }>({
  visit: ({ network }, use) =>
    use(async (options) => {
      // Its browser accepts any certificate. The tests check them with curl.
      const tab = await Tab.launch(network, network.router().computer());
      await tab.open(options);
      return tab.page;
    }),
});

/** Returns the first block of code in a language after a heading of the guide. */
function guideSnippet(heading: string, language: string): string {
  const [, section] = readFileSync(join(ROOT, 'docs', 'deploy.md'), 'utf8').split(`# ${heading}\n`);
  const block = section?.split(`\`\`\`${language}\n`)[1]?.split('```')[0];
  if (block === undefined) throw new Error(`no ${language} under "${heading}"`);
  // Files of the guide lie in the network's folder.
  return block.replace(/^sudo /, '').replaceAll('/etc/ssl/relay/', '');
}

/** Waits until the relay answers with a certificate that the file `roots` vouches for. */
async function waitForCertificate({ server }: Network, roots: string): Promise<void> {
  await expect
    .poll(() => server.run(`curl -sS --cacert ${roots} https://${DOMAIN}/healthz 2>&1 || true`), { timeout: 60_000 })
    .toBe('ok\n');
}

/** Checks the mailbox with more than one request's worth of data, then the direct connection. */
async function checkRelay(visit: Visit, url: string): Promise<void> {
  const large = randomBytes(1_500_000).toString('hex');
  const ada = await visit({ relays: [url] });
  await set(ada, 'large', large);
  await synced(ada);
  await ada.close();
  const ben = await visit({ relays: [url] });
  await synced(ben);
  expect((await get(ben, 'large')) === large).toBe(true);
  const cleo = await visit({ relays: [url] });
  await expect.poll(async () => (await status(cleo)).peers).toMatchObject([{ path: 'direct', inSync: true }]);
}

/** Starts a certificate authority. Returns the environment that makes the relay use it. */
async function startPebble(network: Network, seconds: number): Promise<Record<string, string>> {
  network.createCertificate();
  const pebble = {
    listenAddress: ':14000',
    managementListenAddress: ':15000',
    certificate: 'fullchain.pem',
    privateKey: 'privkey.pem',
    tlsPort: 443,
    certificateValidityPeriod: seconds,
  };
  network.write('pebble.json', JSON.stringify({ pebble }));
  network.server.start('pebble -config pebble.json', { PEBBLE_VA_NOSLEEP: '1', PEBBLE_WFE_NONCEREJECT: '0' });
  await expect.poll(() => network.server.isListening(15_000)).toBe(true);
  network.server.run('curl -sk https://localhost:15000/roots/0 -o root.pem');
  return {
    GOSSIPSTORE_RELAY_ACME_DIRECTORY: `https://${DOMAIN}:14000/dir`,
    GOSSIPSTORE_RELAY_ACME_ROOTS: 'fullchain.pem',
  };
}

function serialNumber({ server }: Network): string {
  return server.run(`openssl s_client -connect ${DOMAIN}:443 </dev/null | openssl x509 -noout -serial`);
}

test('a server with a domain gets a certificate, and keeps it over a restart', async ({ network, visit }) => {
  const env = await startPebble(network, 90 * 24 * 60 * 60);
  const relay = network.server.start(guideSnippet('A server with a domain', 'sh'), env);
  await waitForCertificate(network, 'root.pem');
  await checkRelay(visit, `wss://${DOMAIN}`);
  expect(network.server.log).toContain(`relays: ['wss://${DOMAIN}']`);
  const before = serialNumber(network);
  relay.kill();
  await once(relay, 'exit');
  network.server.start(guideSnippet('A server with a domain', 'sh'), env);
  await waitForCertificate(network, 'root.pem');
  expect(serialNumber(network)).toBe(before);
});

test('the relay renews its certificate', async ({ network }) => {
  network.server.start(guideSnippet('A server with a domain', 'sh'), await startPebble(network, 12));
  await waitForCertificate(network, 'root.pem');
  const first = serialNumber(network);
  await expect.poll(() => serialNumber(network), { timeout: 60_000 }).not.toBe(first);
  await waitForCertificate(network, 'root.pem');
});

test('the relay reloads a certificate from files, unless they are invalid', async ({ network }) => {
  network.createCertificate();
  network.server.start(guideSnippet('Your own certificate', 'sh'));
  await waitForCertificate(network, 'fullchain.pem');
  network.write('privkey.pem', 'half written');
  await expect.poll(() => network.server.log).toContain('keeping the previous certificate');
  await waitForCertificate(network, 'fullchain.pem');
  network.createCertificate();
  await waitForCertificate(network, 'fullchain.pem');
  expect(() => network.server.run(`curl -sf http://${DOMAIN}:443/healthz`)).toThrow();
  expect(network.server.run('curl -sf http://localhost:443/metrics')).toContain('gossipstore_relay');
});

const PROXIES = {
  nginx(network: Network) {
    network.createCertificate();
    const paths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi']
      .map((kind) => `${kind}_temp_path ${kind};`)
      .join('');
    network.write(
      'nginx.conf',
      `daemon off; user root; pid nginx.pid; events {} http { access_log off; ${paths} ${guideSnippet('nginx', 'nginx')} }`,
    );
    network.server.start(`nginx -e stderr -p ${network.folder} -c nginx.conf`);
  },
  Caddy(network: Network) {
    network.write('Caddyfile', `{\nlocal_certs\nskip_install_trust\n}\n${guideSnippet('Caddy', 'caddyfile')}`);
    network.server.start('caddy run');
  },
};

for (const [name, start] of Object.entries(PROXIES)) {
  test(`behind ${name}, the relay works under a path and knows its clients`, async ({ network, visit }) => {
    const { server } = network;
    server.start(guideSnippet('Behind a reverse proxy', 'sh'), { RUST_LOG: 'gossipstore_relay=trace' });
    start(network);
    await checkRelay(visit, `wss://${DOMAIN}/gossip`);
    expect(server.log).toContain(`send_back_addr: /ip4/${INTERNET}.102/`);
    expect(server.run(`curl -sk https://${DOMAIN}/gossip/metrics`)).toContain('only for');
  });
}

test('the relay works without any option, and a store can decline STUN and the mailbox', async ({ network, visit }) => {
  const { server } = network;
  server.start(guideSnippet('A local network without internet', 'sh'));
  const relays = [`ws://${INTERNET}.1:9091`];
  await expect.poll(() => server.log).toContain(relays[0]);
  const people = [await visit({ relays, ice: [], mailbox: false }), await visit({ relays, ice: [], mailbox: false })];
  for (const page of people) {
    await expect.poll(async () => (await status(page)).peers).toMatchObject([{ path: 'relayed', inSync: true }]);
  }
  const metrics = server.run('curl -s localhost:9091/metrics');
  expect(metrics).toContain('stun_requests_total 0\n');
  expect(metrics).not.toContain('mailbox_requests_total');
  for (const page of people) await page.close();
  await checkRelay(visit, relays[0] as string);
});
