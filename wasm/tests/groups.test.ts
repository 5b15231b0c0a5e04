/** Titles, previews of links, former members and leaving, with a real relay. */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { GossipStore } from '@gossipstore/core';
import { Account } from '@gossipstore/core/account';
import { collections } from '@gossipstore/core/inspect';
import { addMember } from '@gossipstore/core/testing';
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { Relay } from './accounts.js';
import { failure, open, temporaryFolder } from './store.js';

const relay = new Relay();
beforeAll(async () => void (await relay.start()));
afterAll(() => relay.destroy());

async function signUp(name: string) {
  const created = await Account.create({ ...relay.device(), name });
  onTestFinished(() => created.account.close());
  return created;
}

/** Ada has created a trip, and Ben has joined it. */
async function trip() {
  const [{ account: adas }, { account: bens, phrase }] = [await signUp('Ada'), await signUp('Ben')];
  const ada = await GossipStore.open('trip', { account: adas });
  await ada.setTitle('Lisbon');
  const link = await ada.link();
  await ada.synced();
  const ben = await GossipStore.join(link, { account: bens });
  await ben.synced();
  await expect.poll(() => ada.members.get(ben.me)?.name).toBe('Ben');
  return { adas, bens, phrase, ada, ben };
}

it('lists a store under its latest title on a device that has never opened it', async () => {
  const { bens, phrase, ada, ben } = await trip();
  await ada.setTitle('Porto');
  await expect.poll(() => [ben.title.current, bens.stores.current[0]?.title]).toEqual(['Porto', 'Porto']);
  await bens.upload();
  const phone = await Account.signIn({ ...relay.device(), phrase });
  onTestFinished(() => phone.close());
  expect(phone.stores.current).toMatchObject([{ title: 'Porto', left: false }]);
});

it('lists the title of a store that is closed right after it has got one', async () => {
  const { account } = await signUp('Ada');
  const store = await GossipStore.open('trip', { account });
  await store.setTitle('Lisbon').finally(() => store.close());
  await expect.poll(() => account.stores.current).toMatchObject([{ title: 'Lisbon' }]);
});

it('puts the title and the inviter into a link, unless that is unwanted', async () => {
  const { ada } = await trip();
  await ada.setTitle('Lisbon & <Porto> 🌞');
  const link = await ada.link({ page: 'https://example.org/#/trips?title=x' });
  const preview = { title: 'Lisbon & <Porto> 🌞', inviter: 'Ada' };
  expect([GossipStore.previewLink(link), await GossipStore.readInvitation(link)]).toMatchObject([preview, preview]);
  expect(GossipStore.previewLink(await ada.link({ preview: false }))).toEqual({});
  expect(GossipStore.previewLink(await ada.link({ public: true }))).toEqual({ title: preview.title });
  expect(GossipStore.previewLink('https://example.org/#/trips')).toBeUndefined();

  const [invitation] = link.split('~');
  const encoded = (value: unknown) => Buffer.from(JSON.stringify(value)).toString('base64url');
  for (const forged of [
    '',
    '%%',
    link.slice(-9),
    encoded({}),
    encoded([{}, 1]),
    encoded(['x'.repeat(129)]),
    'A'.repeat(1e6),
  ]) {
    expect(GossipStore.previewLink(`${invitation}~${forged}`)).toEqual({});
    expect((await GossipStore.readInvitation(`${invitation}~${forged}`)).id).toBe(ada.id);
  }
});

it('leaves in one call, and joins again', async () => {
  const { adas, bens, ada, ben } = await trip();
  void ben.collection('costs').insert({ id: 'last', cents: 1 });
  await ben.leave();
  expect([ben.signal.reason.code, bens.stores.current]).toMatchObject(['Forgotten', [{ left: true, hidden: true }]]);
  await expect.poll(() => bens.stores.current).toMatchObject([{ remains: false }]);
  await expect.poll(() => ada.members.left.map(({ name }) => name)).toEqual(['Ben']);
  expect(await ada.collection('costs').get('last')).toMatchObject({ updatedBy: ben.me });

  const link = await ada.link();
  await ada.synced();
  const again = await GossipStore.join(link, { account: bens });
  await again.synced();
  expect([again.status.access, bens.stores.current]).toMatchObject(['writer', [{ left: false, hidden: false }]]);
  await expect.poll(() => ada.members.current.length).toBe(2);
  await failure('NotAllowed', () => ada.leave());
  expect(adas.stores.current).toMatchObject([{ left: false }]);
});

it('keeps a removed member out of an earlier link, and names the links that end and stay', async () => {
  const { bens, ada, ben } = await trip();
  const second = await ada.link({ uses: 10 });
  await ada.link({ public: true });
  const { ended, kept } = await ada.members.remove(ben.me);
  expect([ended, kept]).toMatchObject([[{ uses: 10 }, { uses: 10 }], [{ public: true }]]);
  expect(ada.members.invitations).toEqual(kept);
  await ada.synced();
  await expect.poll(() => ben.status.access).toBe('removed');
  const again = await GossipStore.join(second, { account: bens });
  await failure('Removed', () => again.synced());
  expect(ada.members.current).toHaveLength(1);
});

it('lets a member back in that has joined again while no admin was online', async () => {
  const { adas, bens, ada, ben } = await trip();
  await ben.members.leave();
  await expect.poll(() => ada.members.left).toHaveLength(1);
  const link = await ada.link({ role: 'reader' });
  await ada.set('after', 1);
  await ada.synced();
  await ada.close();
  const again = await GossipStore.join(link, { account: bens });
  expect(again.status.access).toBe('joining');
  await GossipStore.open('trip', { account: adas });
  await again.synced();
  expect([again.me, again.status.access, await again.get('after')]).toEqual([ben.me, 'reader', 1]);
});

it('leaves on a new device, where the members have not arrived yet', async () => {
  const { bens, phrase, ada, ben } = await trip();
  await bens.upload();
  const phone = await Account.signIn({ ...relay.device(), phrase });
  onTestFinished(() => phone.close());
  const onPhone = await GossipStore.open(ben.name, { account: phone });
  await onPhone.disconnect();
  await failure('UnsavedWrites', () => onPhone.leave());
  expect(phone.stores.current).toMatchObject([{ left: false }]);
  await onPhone.reconnect();
  await onPhone.leave();
  await expect.poll(() => ada.members.left.map(({ name }) => name)).toEqual(['Ben']);
});

it('leaves right after joining', async () => {
  const { ada } = await trip();
  const link = await ada.link();
  await ada.synced();
  await (await GossipStore.join(link, { account: (await signUp('Cleo')).account })).leave();
  await expect.poll(() => ada.members.left.map(({ name }) => name)).toEqual(['Cleo']);
});

it('keeps the name of a member that `signOutOthers` removes', async () => {
  const { account, phrase } = await signUp('Cleo');
  const store = await GossipStore.open('trip', { account });
  const link = await store.link();
  await store.synced();
  const guest = await GossipStore.join(link, { account: (await signUp('Ben')).account });
  await guest.synced();
  await guest.leave();
  await expect.poll(() => store.members.left.map(({ name }) => name)).toEqual(['Ben']);
  await account.signOutOthers({ phrase });
  await expect.poll(() => store.members.get(guest.me)).toMatchObject({ name: 'Ben', role: 'removed' });
});

it('shows the title throughout a clear', async () => {
  const store = await open();
  await store.setTitle('Chess');
  await store.title.ready;
  const titles: unknown[] = [];
  store.title.subscribe((title) => titles.push(title));
  await store.clear({ everywhere: true });
  expect(titles).toEqual(['Chess']);
});

it('keeps the store while nobody takes its last writes, and completes the leaving later', async () => {
  const { ben } = await trip();
  await ben.disconnect();
  await ben.set('unsent', 1);
  await failure('UnsavedWrites', () => ben.leave());
  expect([ben.status.access, await ben.get('unsent')]).toEqual(['writer', 1]);
  await ben.reconnect();
  await ben.leave();
});

it('refills a mailbox that has lost its writes before it leaves', async () => {
  const own = await new Relay().start();
  onTestFinished(() => own.destroy());
  const [adas, bens] = [own.device(), own.device()];
  const ada = await open(adas);
  const link = await ada.link();
  await ada.synced();
  const ben = await GossipStore.join(link, bens);
  await ben.synced();
  await expect.poll(() => ada.members.get(ben.me)).toBeDefined();
  await ada.close();
  await ben.set('key', 'only in the mailbox');
  await expect.poll(() => ben.status.mailboxes[0]?.state).toBe('saved');
  await ben.close();
  await own.stop();
  rmSync(join(own.folder, 'data'), { recursive: true });
  await own.start();

  await (await open(bens, ben.name)).leave();
  const later = await open(adas, ada.name);
  await expect.poll(() => later.get('key')).toBe('only in the mailbox');
});

it('keeps the unsent writes of a removed member unless they are discarded', async () => {
  const { ada, ben } = await trip();
  await ben.disconnect();
  await ben.set('unsent', 1);
  await ada.members.remove(ben.me);
  await ben.reconnect();
  await expect.poll(() => ben.status.access).toBe('removed');
  await failure('UnsavedWrites', () => ben.leave());
  expect(await ben.get('unsent')).toBe(1);
  await ben.leave({ discard: true });
  expect(ben.signal.reason.code).toBe('Forgotten');
});

it('makes links by the clock of the relay, or says how wrong the own one is', async () => {
  const { now } = Date;
  const clock = vi.spyOn(Date, 'now');
  onTestFinished(() => clock.mockRestore());
  const minutes = (count: number) => count * 60_000;

  clock.mockImplementation(() => now() - minutes(15));
  const behind = await open(relay.device());
  await behind.link({ ttl: minutes(10) });
  const left = (behind.members.invitations[0]?.expires ?? 0) - now();
  expect(Math.round(left / minutes(1))).toBe(10);

  clock.mockImplementation(() => now() + minutes(120));
  const ahead = await open(relay.device());
  const { message } = await failure('WrongClock', () => ahead.link({ ttl: minutes(60) }));
  expect(message).toMatch(/12[01] minutes ahead/);
});

it('lets an owner with an account leave a store that has no other member', async () => {
  const { account } = await signUp('Ada');
  await (await GossipStore.open('diary', { account })).leave();
  expect(account.stores.current).toMatchObject([{ left: true }]);
});

it('keeps the title and the names of removed members through undo, restore, clear and a restart', async () => {
  const options = { storage: { directory: temporaryFolder() }, relays: [] };
  const store = await open(options, 'club');
  const backup = await store.export();
  await store.setTitle('Chess');
  expect([store.canUndo, await collections(store)]).toEqual([false, []]);
  await store.restore(await (await open()).export());
  const ben = await addMember(store, { name: 'Ben', role: 'writer' });
  await store.members.remove(ben.me);
  await ben.close();
  await store.undo();
  await store.restore(backup);
  await store.clear({ everywhere: true });
  await store.close();

  const reopened = await open(options, 'club');
  await reopened.members.ready;
  expect([await reopened.title.ready, reopened.members.get(ben.me)]).toMatchObject([
    'Chess',
    { name: 'Ben', role: 'removed' },
  ]);
  expect([reopened.members.current.length, reopened.size]).toEqual([1, 0]);
  await failure('InvalidOptions', () => reopened.setTitle('é'.repeat(65)));
});

it('lists no title that was refused', async () => {
  const { ada, ben, bens } = await trip();
  await ada.members.setRole(ben.me, 'reader');
  await expect.poll(() => ben.status.access).toBe('reader');
  await failure('NotAllowed', () => ben.setTitle('Refused'));
  await bens.upload();
  expect(bens.stores.current).toMatchObject([{ title: 'Lisbon' }]);
});

it('tells the other devices of a member that has left why they cannot sync', async () => {
  const { bens, phrase, ben } = await trip();
  await bens.upload();
  const phone = await Account.signIn({ ...relay.device(), phrase });
  onTestFinished(() => phone.close());
  const onPhone = await GossipStore.open(ben.name, { account: phone });
  await onPhone.synced();
  await onPhone.disconnect();
  await onPhone.set('unsent', 1);
  await ben.leave();
  await onPhone.reconnect();
  for (const store of [onPhone, await GossipStore.open(ben.name, { account: bens })])
    expect((await failure('Removed', () => store.synced())).message).toContain('has left');
  expect(await onPhone.get('unsent')).toBe(1);
});

it('joins and leaves repeatedly after a lock-out', async () => {
  const { bens, phrase, ada, ben } = await trip();
  await bens.signOutOthers({ phrase });
  for (let store = ben, round = 0; round < 2; round += 1) {
    await store.leave();
    const link = await ada.link({ uses: 1 });
    await ada.synced();
    store = await GossipStore.join(link, { account: bens });
    await store.synced();
  }
});

it('keeps the role if `leave` is aborted', async () => {
  const { ben } = await trip();
  await ben.disconnect();
  await ben.set('k', 1);
  await expect(ben.leave({ discard: true, signal: AbortSignal.timeout(300) })).rejects.toThrow();
  expect(ben.status.access).toBe('writer');
});

it('lists what remains of a store that another device has left, and exports it', async () => {
  const { bens, phrase, ada, ben } = await trip();
  await bens.upload();
  const phones = await Account.signIn({ ...relay.device(), phrase });
  onTestFinished(() => phones.close());
  await ada.set('map', new File([new Uint8Array(100_000)], 'map.png'));
  await ada.synced();
  const phone = await GossipStore.open(ben.name, { account: phones });
  phone.addEventListener('error', () => {});
  await phone.synced();
  await phone.disconnect();
  await phone.set('unsent', 1);
  await ben.leave();
  await phone.reconnect();
  await expect.poll(() => [phone.status.access, phones.stores.current]).toMatchObject(['left', [{ remains: true }]]);

  const missing: string[] = [];
  const backup = await phone.export({ onStale: () => {}, onMissingFile: ({ name }) => missing.push(name) });
  const copy = await open();
  await copy.import(backup);
  expect([await copy.get('unsent'), missing]).toEqual([1, ['map.png']]);
  await phone.forget({ discard: true });
  await expect.poll(() => phones.stores.current).toMatchObject([{ left: true, remains: false }]);
});
