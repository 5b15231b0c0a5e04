// The network badge: it shows the real state of the network, and the page works in each state.
import { freePort } from '../../scripts/relay.mjs';
import { expect, RELAY_NOT_REACHED, test } from '../world.ts';

const OTHER_PEER_ID = '12D3KooWEyoppNCUx8Yx66oV9fJnriXwCcXwDDUA2kj6vnc6iDEp';

/** Invitations that the package refuses to make, by the address of their relay. */
const WITH_MALFORMED_RELAY = {
  nonsense: 'ATQHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwAIc2hvcHBpbmcBCG5vbnNlbnNl8Sgekw',
  '/ip4/127.0.0.1/tcp/99999/ws':
    'AUcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwAIc2hvcHBpbmcBGy9pcDQvMTI3LjAuMC4xL3RjcC85OTk5OS93c6Rm1BA',
  '/ip4/127.0.0.1/tcp/9091/ws/p2p/abc':
    'AU4HBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwAIc2hvcHBpbmcBIi9pcDQvMTI3LjAuMC4xL3RjcC85MDkxL3dzL3AycC9hYmMr-Bkg',
};

test('reports a malformed relay address and opens the list on this device', { tag: '@long' }, async ({ join }) => {
  for (const [address, invitation] of Object.entries(WITH_MALFORMED_RELAY)) {
    const ada = await join('Ada', { fragment: `#join=${invitation}` });
    await expect(ada.page.locator('#notice')).toContainText(address);
    await expect(ada.badge).toHaveText('Only on this device');
    await ada.add('milk');
    await ada.edit('milk', 'oat milk');
  }
});

test('shows why a relay is unreachable and keeps working', async ({ invite, join }) => {
  const port = await freePort();
  const ada = await join('Ada', {
    fragment: await invite(`/ip4/127.0.0.1/tcp/${port}/ws/p2p/${OTHER_PEER_ID}`),
    expectedErrors: [RELAY_NOT_REACHED],
  });
  await expect(ada.badge).toHaveAttribute('data-network', 'offline');
  await expect(ada.badge).toHaveText('Offline · relay unreachable');
  await ada.badge.click();
  await expect(ada.page.locator('.relay .address')).toContainText(`/tcp/${port}/ws`);
  await expect(ada.page.locator('.relay .problem')).not.toBeEmpty();
  await ada.page.keyboard.press('Escape');

  await ada.add('milk');
  await ada.edit('milk', 'oat milk');
  await ada.row('oat milk').getByRole('checkbox').check();
  await ada.delete('oat milk');
});

test('rejects a relay whose identity differs from its address', async ({ invite, join, relay }) => {
  const ada = await join('Ada', {
    fragment: await invite(relay.address().replace(/[^/]+$/, OTHER_PEER_ID)),
    expectedErrors: [RELAY_NOT_REACHED],
  });
  await expect(ada.badge).toHaveAttribute('data-network', 'offline');
  await ada.badge.click();
  await expect(ada.page.locator('.relay .problem')).not.toBeEmpty();
});

test('uses the second relay if the first is unreachable', { tag: '@long' }, async ({ invite, join, relay }) => {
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
  await expect(eve.badge).toHaveText('Online · nobody else here');
  await ada.waitForSync(1);
  await ada.add('milk');
  await expect(ben.row('milk')).toBeVisible();
  await expect(eve.badge).toHaveAttribute('data-peers', '0');
  expect(await eve.entries()).toEqual([]);
});
