// The status shows the real state of the network, and the store works in each state.
import { freePort } from '../../../scripts/relay.mjs';
import { expect, RELAY_NOT_REACHED, test } from '../world.ts';

const OTHER_PEER_ID = '12D3KooWEyoppNCUx8Yx66oV9fJnriXwCcXwDDUA2kj6vnc6iDEp';

test('shows why a relay is unreachable and keeps working', async ({ invite, join }) => {
  const port = await freePort();
  const ada = await join('Ada', {
    fragment: await invite(`/ip4/127.0.0.1/tcp/${port}/ws/p2p/${OTHER_PEER_ID}`),
    expectedErrors: [RELAY_NOT_REACHED],
  });
  await expect(ada.badge).toHaveAttribute('data-network', 'offline');
  expect((await ada.status).relays).toMatchObject([{ error: expect.any(String) }]);
  await ada.add('milk');
  await ada.edit('milk', 'oat milk');
  await ada.delete('oat milk');
});

test('rejects a relay whose identity differs from its address', async ({ invite, join, relay }) => {
  const ada = await join('Ada', {
    fragment: await invite(relay.address().replace(/[^/]+$/, OTHER_PEER_ID)),
    expectedErrors: [RELAY_NOT_REACHED],
  });
  await expect(ada.badge).toHaveAttribute('data-network', 'offline');
  expect((await ada.status).relays).toMatchObject([{ error: expect.any(String) }]);
});

test('uses the second relay if the first is unreachable', { tag: '@gate' }, async ({ invite, join, relay }) => {
  const dead = `/ip4/127.0.0.1/tcp/${await freePort()}/ws/p2p/${OTHER_PEER_ID}`;
  const options = {
    fragment: await invite(dead, relay.address()),
    expectedErrors: [RELAY_NOT_REACHED],
  };
  const [ada, ben] = [await join('Ada', options), await join('Ben', options)];
  await ada.waitForSync(1);
  await ada.add('milk');
  await expect(ben.row('milk')).toBeVisible();
});

test('does not connect to someone without an invitation, even with the same list name', async ({ join, relay }) => {
  const [ada, ben] = [await join('Ada'), await join('Ben')];
  const eve = await join('Eve', { fragment: `#list=shopping&relay=${relay.address()}` });
  await expect(eve.badge).toHaveAttribute('data-network', 'relayed');
  await ada.waitForSync(1);
  await ada.add('milk');
  await expect(ben.row('milk')).toBeVisible();
  await expect(eve.badge).toHaveAttribute('data-peers', '0');
  expect(await eve.entries()).toEqual([]);
});
