// Direct connections: tabs find each other through the relay, then send all data directly. They
// stay connected without the relay.
import { expect, type Person, RELAY_NOT_REACHED, test } from '../world.ts';

test.use({ relayOption: '--no-mailboxes' });

/**
 * The most bytes that an idle connection to the relay carries: pings, and renewals of the
 * reservation and registration.
 */
const IDLE_BYTES_MAX = 16 * 1024;

/** Every person adds an entry, and then sees the entries of all others. */
async function exchange(people: readonly Person[], label: string): Promise<void> {
  for (const person of people) await person.add(`${label} of ${person.name}`);
  for (const person of people) {
    for (const { name } of people) await expect(person.row(`${label} of ${name}`)).toBeVisible();
  }
}

test('data is sent directly and not through the relay @quick', async ({ join }) => {
  const [ada, ben] = [await join('Ada'), await join('Ben')];
  await Promise.all([ada.waitForDirect(1), ben.waitForDirect(1)]);
  expect((await ada.status).network).toBe('direct');
  await exchange([ada, ben], 'milk');

  const before = [ada.line.bytes, ben.line.bytes];
  const padding = 'x'.repeat(2_000);
  await ada.page.evaluate(async (padding) => {
    for (let n = 0; n < 100; n += 1) await window.gossipstore?.store.set(`filling/${n}`, padding);
  }, padding);
  await expect.poll(async () => (await ben.entries('filling/')).length).toBe(100);
  await exchange([ada, ben], 'bread');
  const [bytesReceived] = (await ben.status).peers.map(({ bytesIn }) => bytesIn);
  expect(bytesReceived).toBeGreaterThan(200_000);
  expect(ada.line.bytes - (before[0] as number)).toBeLessThan(IDLE_BYTES_MAX);
  expect(ben.line.bytes - (before[1] as number)).toBeLessThan(IDLE_BYTES_MAX);
});

test('four peers keep in sync without the relay, and a fifth joins when it returns', {
  tag: ['@alone', '@gate'],
}, async ({ join, relay }) => {
  const people = [await join('Ada'), await join('Ben'), await join('Cyd'), await join('Dee')];
  for (const person of people) await person.waitForDirect(3);
  expect(
    people.map(({ line }) => line.webSockets),
    'the relay closed no connection',
  ).toEqual([1, 1, 1, 1]);
  for (const person of people) person.expectedErrors.push(RELAY_NOT_REACHED);
  await relay.stop();
  await exchange(people, 'without the relay');
  for (const person of people) {
    await expect.poll(async () => (await person.status).relays[0]?.state).not.toBe('connected');
    await person.waitForDirect(3);
    expect((await person.status).network).toBe('direct');
  }

  const [ada] = people as [Person];
  await ada.dropOneConnection();
  for (const person of people) await person.waitForDirect(3);
  await exchange(people, 'healed');

  await relay.start();
  const eve = await join('Eve');
  await eve.waitForDirect(4);
  await exchange([...people, eve], 'with Eve');
});

test('a newcomer connects to a peer without a relay through another peer', { tag: '@gate' }, async ({ join }) => {
  const [ada, ben] = [await join('Ada'), await join('Ben')];
  await Promise.all([ada.waitForDirect(1), ben.waitForDirect(1)]);
  ada.expectedErrors.push(RELAY_NOT_REACHED);
  ada.line.cut();
  await expect.poll(async () => (await ada.status).relays[0]?.state).not.toBe('connected');

  const cyd = await join('Cyd');
  const people = [ada, ben, cyd];
  for (const person of people) await person.waitForDirect(2);
  await exchange(people, 'all three');
});

test('a closed tab disappears from the peers of the others', { tag: '@gate' }, async ({ join }) => {
  const [ada, ben] = [await join('Ada'), await join('Ben')];
  await ada.waitForSync(1);
  await Promise.all([ada.waitForDirect(1), ben.waitForDirect(1)]);
  await ben.page.close();
  // The closing tab announces it. Waiting for a timeout would take a quarter of a minute.
  await expect(ada.badge).toHaveAttribute('data-peers', '0', { timeout: 5_000 });
});

test('without WebRTC all data goes through the relay, and the status says why @quick', async ({ join }) => {
  const withoutWebRtc = () => {
    Reflect.deleteProperty(window, 'RTCPeerConnection');
  };
  const [ada, ben] = [await join('Ada', { initScript: withoutWebRtc }), await join('Ben')];
  await Promise.all([ada.waitForSync(1), ben.waitForSync(1)]);
  await exchange([ada, ben], 'milk');
  const [ofAda, ofBen] = [await ada.status, await ben.status];
  expect([ofAda.network, ofBen.network]).toEqual(['relayed', 'relayed']);
  expect(ofAda.peers[0]?.relayedBecause).toContain('RTCPeerConnection');
  expect(ofBen.peers[0]?.relayedBecause).toBeTruthy();
});
