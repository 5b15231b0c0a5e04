// Real browsers behind routers, on slow lines and in changing networks. `npm run bench -- networks`
// measures the same, and more kinds of routers.
import { expect } from '@playwright/test';
import { test } from '../netlab/fixture.ts';
import { LINE, openPair } from '../netlab/people.mjs';
import { Tab } from '../netlab/tab.mjs';

/** Without a second connection, a dead one is only closed after 10 s. */
const RECOVERY_TIMEOUT_MS = 8_000;

test('the peer stays in the status while its path becomes direct, and the circuit ends', async ({ network }) => {
  const { ada, ben } = await openPair(network);
  for (const tab of [ada, ben]) {
    expect(await tab.waitForPaths()).toMatchObject([{ path: 'direct' }]);
    expect((await tab.statuses()).map(({ peers }) => peers.length).join('')).toMatch(/^0*1+$/);
  }
  await expect.poll(() => network.relayMetrics()).toContain('_circuits 0\n');
});

for (const kind of ['home', 'symmetric'] as const) {
  test(`data flows again after the address changes behind a ${kind} router`, async ({ network }) => {
    // Behind symmetric routers, a hopeless attempt to connect directly is in progress meanwhile.
    const { ada, ben, router, computer } = await openPair(network, { routers: [{ kind }, { kind }] });
    await Promise.all([ada.keepWriting(100), ben.keepWriting(100)]);
    await (kind === 'home' ? ben.waitForPaths() : ben.waitForArrival(0));
    router.renumber(computer);
    const changedAt = Date.now();
    for (const tab of [ada, ben]) await tab.waitForArrival(changedAt + 1_000, RECOVERY_TIMEOUT_MS);
    expect(network.relayMetrics(), 'the relay has closed the old connection').toContain('_connections 2\n');
    if (kind === 'home') await expect.poll(() => ben.waitForPaths()).toMatchObject([{ path: 'direct' }]);
  });
}

test('the status shows a dead path, and the link outlasts a restart of the router', async ({ network }) => {
  const { ada, ben, router } = await openPair(network);
  await ada.keepWriting(100);
  await ben.waitForPaths();
  router.disconnect();
  await expect.poll(() => ada.status()).toMatchObject({ peers: [{ unresponsive: true }] });
  await expect.poll(() => ben.status()).toMatchObject({ network: 'connecting', relays: [{ unresponsive: true }] });
  router.reconnect();
  await ben.waitForArrival(Date.now(), RECOVERY_TIMEOUT_MS);
});

test('a large transfer leaves a lossy direct connection for the relay', async ({ network }) => {
  const lossy = { line: { ...LINE, lossPercent: 1 } };
  const { ada, ben, router } = await openPair(network, { routers: [lossy, lossy] });
  expect(await ben.waitForPaths()).toMatchObject([{ path: 'direct' }]);
  await expect.poll(() => network.relayMetrics()).toContain('_circuits 0\n');
  await ada.fill(300);
  await ben.waitForEntries(300);
  expect(router.serverBytes).toBeGreaterThan(300_000);
});

test('both sides name the remedy for symmetric routers', async ({ network }) => {
  const { ada, ben } = await openPair(network, { routers: [{ kind: 'symmetric' }, { kind: 'symmetric' }] });
  const relayedBecause = 'a router is symmetric or filters UDP; a TURN server or IPv6 would help';
  for (const tab of [ada, ben]) expect(await tab.waitForPaths()).toMatchObject([{ path: 'relayed', relayedBecause }]);
});

test('Chromium and Firefox both report a TURN server', async ({ network }) => {
  const { tcp } = await network.startTurn();
  const { ada, ben } = await openPair(network, {
    routers: [{}, { kind: 'office' }],
    options: { ice: [tcp] },
    browser: 'firefox',
  });
  for (const tab of [ada, ben]) {
    await expect.poll(() => tab.status()).toMatchObject({ network: 'relayed', peers: [{ path: 'turn' }] });
  }
});

test('behind a captive portal the store is offline, and uploads its writes after the login', async ({ network }) => {
  const router = network.router({ kind: 'portal' });
  router.host.start(`node -e "http.createServer((_, answer) => answer.end('<h1>Log in</h1>')).listen(80)"`);
  await router.host.waitForPort(80);
  const tab = await Tab.launch(network, router.computer());
  await tab.open({ relays: [await network.startRelay()] });
  await tab.fill(1);
  await expect.poll(() => tab.status()).toMatchObject({ network: 'offline', pending: 1 });
  router.setKind('home');
  await expect.poll(() => tab.status()).toMatchObject({ pending: 0, mailboxes: [{ state: 'saved' }] });
});
