// `status.arrived` with a real relay, in Node.
import { GossipStore, type Status } from '@gossipstore/core';
import { expect, test } from '../world.ts';

const UNREACHABLE = ['ws://127.0.0.1:1'];

const stateOf = ({ status: { arrived, sync } }: { status: Status }) => ({ arrived, sync });

test('a store has arrived once it is created or synced here, also after a restart', async ({ relay }, info) => {
  const storage = { directory: info.outputPath('data') };
  const relays = [relay.address()];
  const owner = await GossipStore.open('created', { storage, relays: UNREACHABLE });
  await owner.close();
  const ada = await GossipStore.open('created', { storage, relays });
  expect(ada.status.arrived).toBe(true);
  const link = await ada.link();
  await ada.synced();
  await ada.close();

  const visit = (relays: string[]) =>
    GossipStore.join(link, { name: 'joined', storage: { directory: info.outputPath('other') }, relays });
  const before = await visit(UNREACHABLE);
  await expect.poll(() => stateOf(before)).toEqual({ arrived: false, sync: 'offline' });
  await before.close();
  const online = await visit(relays);
  await online.synced();
  expect(stateOf(online)).toEqual({ arrived: true, sync: 'saved' });
  await online.close();
  const after = await visit(UNREACHABLE);
  expect(after.status.arrived).toBe(true);
  await after.close();
});

test('a store never arrives by a refused invitation, or by a secret alone', async ({ relay }) => {
  const ada = await GossipStore.open('refusing', { storage: 'memory', relays: [relay.address()] });
  const link = await ada.link();
  await ada.synced();
  await ada.members.revoke(ada.members.invitations[0]?.id as string);
  await ada.synced();
  const guest = await GossipStore.join(link, { name: 'guest', storage: 'memory' });
  await expect(guest.synced()).rejects.toMatchObject({ code: 'InvitationEnded' });
  const phone = await GossipStore.open('phone', {
    storage: 'memory',
    relays: UNREACHABLE,
    secret: Uint8Array.from({ length: 32 }, (_, at) => at ** 3),
  });
  for (const store of [guest, phone])
    await expect.poll(() => stateOf(store)).toEqual({ arrived: false, sync: 'offline' });
  // Nothing exists only here, so this needs no `discard`.
  await Promise.all([ada.close(), guest.close(), phone.forget()]);
});
