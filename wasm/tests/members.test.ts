/** Members, roles and invitations, as an application uses them. */
import { type ErrorCode, GossipStore, type MemberRole } from '@gossipstore/core';
import { addMember, connect, createNetwork } from '@gossipstore/core/testing';
import { expect, it, onTestFinished } from 'vitest';
import type { Internals } from '../ts/stores/store/internals.js';
import { errorsOf, failure, imported, meet, open, temporaryFolder } from './store.js';

let joined = 0;

const owner = (options = {}) => open({ storage: 'memory', relays: [], memberName: 'Ada', ...options });

function closing(store: GossipStore): GossipStore {
  onTestFinished(() => store.close());
  return store;
}

const add = async (...args: Parameters<typeof addMember>) => closing(await addMember(...args));

const join = async (invitation: string, options = {}) =>
  closing(await GossipStore.join(invitation, { name: `joined ${++joined}`, storage: 'memory', ...options }));

const untilAccess = (store: GossipStore, access: string) => expect.poll(() => store.status.access).toBe(access);

it('hands the store over although the call is repeated, as after a failover', async () => {
  const ada = await owner();
  const ben = await add(ada);
  const { shared } = (ada as unknown as { internals: Internals }).internals;
  const call = shared.call.bind(shared);
  shared.call = (request) =>
    request.call === 'changeMembers' ? call(request).then(() => call(request)) : call(request);
  await ada.members.handOver(ben.me);
  expect(ada.members.get(ben.me)?.isOwner).toBe(true);
  await failure('NotAllowed', () => ada.members.handOver(ben.me));
});

it('lists the members with their names, and names the writer of a row after its removal, too', async () => {
  const ada = await owner();
  const lists: string[][] = [];
  ada.members.subscribe((members) => lists.push(members.map(({ name }) => name ?? '')));
  const ben = await add(ada, { name: 'Ben' });
  await ben.collection('cards').upsert('a', { title: 'milk' });
  await ben.members.setName('Benjamin');
  await expect
    .poll(() => ada.members.current)
    .toMatchObject([
      { id: ada.me, name: 'Ada', role: 'admin', isOwner: true, canChange: false },
      { id: ben.me, name: 'Benjamin', role: 'writer', invitedBy: ada.me, canChange: true },
    ]);
  await ada.synced();
  const row = await ada.collection('cards').get('a');
  expect(ada.members.get(row?.updatedBy)).toMatchObject({ name: 'Benjamin', role: 'writer' });
  await ada.members.remove(ben.me);
  expect(ada.members.get(row?.updatedBy)).toMatchObject({ name: 'Benjamin', role: 'removed' });
  expect([lists[0], lists.at(-1)]).toEqual([['Ada'], ['Ada']]);
});

it('refuses every kind of write of a reader, and shows none of them', async () => {
  const ada = await owner();
  await ada.set('key', 1);
  await ada.collection('cards').upsert('a', { title: 'milk' });
  const backup = await ada.export();
  const ben = await add(ada, { role: 'reader' });
  const [cards, view] = [ben.collection('cards'), ben.view({ prefix: '' })];
  await view.ready;
  for (const write of [
    () => ben.set('key', 2),
    () => ben.set('file', new Blob(['bytes'])),
    () => ben.setMany([['other', 2]]),
    () => ben.delete('key'),
    () => ben.clear({ everywhere: true }),
    () => ben.increment('count'),
    () => ben.transaction((tx) => tx.set('key', 2)),
    () => cards.update('a', { title: 'tea' }),
    () => cards.insertMany([{ title: 'tea' }]),
    () => cards.delete('a'),
    () => imported(ben.name, backup, { storage: 'memory' }),
    () => ben.restore(backup),
  ]) {
    await failure('NotAllowed', write);
  }
  await failure('NotAllowed', () => ben.link({ role: 'reader', withoutRelays: true }));
  await failure('NotAllowed', () => ben.members.remove(ada.me));
  expect([...view.current, await cards.find()]).toMatchObject([['key', 1], [{ title: 'milk' }]]);
  expect(ben.status).toMatchObject({ access: 'reader', pending: 0, sync: 'saved' });
  ben.presence.set('here');
  await expect.poll(() => ada.presence.others.current).toMatchObject([{ by: ben.me, value: 'here' }]);
});

it('tells a removed member, which keeps its data and its late writes until it is invited again', async () => {
  const [ada, storage] = [await owner(), { directory: temporaryFolder() }];
  let ben = await join(await ada.link({ withoutRelays: true }), { name: 'ben', storage });
  const separate = await connect(ada, ben);
  await Promise.all([ada.set('before', 1), untilAccess(ben, 'writer')]);
  await ada.synced();
  separate();
  await Promise.all([ben.set('late', 1), ada.members.remove(ben.me), ada.set('secret', 1)]);
  const errors = errorsOf(ben);
  await connect(ada, ben);
  await failure('Removed', () => ben.synced());
  await failure('Removed', () => ben.set('later', 1));
  await expect.poll(() => errors.map(({ code }) => code)).toEqual(['Removed']);
  expect([ben.size, await ada.has('late')]).toEqual([2, false]);

  await ben.close();
  ben = await join(await ada.link({ withoutRelays: true }), { name: 'ben', storage });
  await connect(ada, ben);
  await ben.synced();
  expect([ben.status.access, ben.size, await ada.get('late')]).toEqual(['writer', 3, 1]);
});

it('lets a newcomer wait whose invitation is used up, and refuses one whose invitation is revoked', async () => {
  const ada = await owner();
  await ada.set('key', 1);
  const [once, revoked] = [
    await ada.link({ uses: 1, withoutRelays: true }),
    await ada.link({ role: 'reader', withoutRelays: true }),
  ];
  const invitations = [...ada.members.invitations].sort((a, b) => Number(a.uses) - Number(b.uses));
  expect(invitations).toMatchObject([
    { role: 'writer', uses: 1, used: 0 },
    { role: 'reader', uses: 10, public: false },
  ]);
  await ada.members.revoke(invitations[1]?.id as string);
  const first = await join(once);
  expect(first.status.access).toBe('joining');
  await connect(ada, first);
  await first.synced();
  for (const [invitation, code] of [
    [once, 'InvitationEnded'],
    [revoked, 'InvitationEnded'],
  ] as const) {
    const late = await join(invitation);
    await connect(ada, late);
    await failure(code, () => late.synced());
    expect([late.status.access, late.size]).toEqual([invitation === once ? 'waiting' : 'refused', 0]);
  }
  expect([ada.members.current.length, ada.members.invitations]).toEqual([2, []]);
});

it('returns the same default invitation again, and one secret is one member', async () => {
  const ada = await owner();
  const invitation = await ada.link({ withoutRelays: true });
  expect(await ada.link({ withoutRelays: true })).toBe(invitation);
  const secret = crypto.getRandomValues(new Uint8Array(32));
  const [phone, laptop] = [await join(invitation, { secret }), await join(invitation, { secret })];
  await Promise.all([connect(ada, phone), connect(ada, laptop)]);
  await Promise.all([phone.synced(), laptop.synced()]);
  expect([phone.me, ada.members.current.length]).toEqual([laptop.me, 2]);
});

it('names what is wrong with a call', async () => {
  const ada = await owner();
  const invite = (options: object) => () => ada.link({ withoutRelays: true, ...options });
  const calls: [ErrorCode, () => unknown][] = [
    ['InvalidOptions', invite({ role: 'boss' })],
    ['InvalidOptions', invite({ role: 'admin', uses: 2 })],
    ['InvalidOptions', invite({ role: 'writer', public: true })],
    ['InvalidOptions', invite({ uses: 0 })],
    ['InvalidOptions', () => ada.members.setName('x'.repeat(129))],
    ['InvalidOptions', () => ada.members.remove(undefined as never)],
    ['NoSuchMember', () => ada.members.remove('nobody')],
    ['InvalidOptions', () => ada.members.remove([1] as never)],
    ['NotAllowed', () => ada.members.leave()],
    ['NotAllowed', () => ada.members.handOver(ada.me)],
    ['NoSuchMember', () => ada.members.revoke('nothing')],
    ['NotAllowed', () => ada.members.setRole(ada.me, 'reader')],
  ];
  for (const [code, call] of calls) await failure(code, call);
  expect(ada.members.invitations).toEqual([]);
});

it('takes back what a reader alone has from a removed writer', async () => {
  const network = createNetwork({ seed: 1 });
  onTestFinished(() => network.close());
  const [ada, ben, cy] = [
    await network.add('ada'),
    await network.add('ben'),
    await network.add('cy', { role: 'reader' }),
  ];
  await ada.set('kept', 1);
  await network.settle();
  const view = cy.view({ prefix: '' });
  view.subscribe(() => {});
  network.cut(ada);
  await Promise.all([ben.set('kept', 2), ben.set('late', 1), ada.members.remove(ben.me)]);
  await network.advance(5_000);
  expect(Object.fromEntries(view.current)).toEqual({ kept: 2, late: 1 });
  network.heal();
  await network.advance(60_000);
  expect([Object.fromEntries(view.current), cy.size, ben.status.access]).toEqual([{ kept: 1 }, 1, 'removed']);
});

it.each([1, 2, 3, 4, 5, 6])('roles and data follow a model under random calls (seed %i)', async (seed) => {
  const network = createNetwork({ seed, delay: [1, 40] });
  onTestFinished(() => network.close());
  const stores = [await network.add('owner')];
  for (const name of ['ben', 'cy', 'di', 'ed']) stores.push(await network.add(name));
  const pick = <T>(items: readonly T[]) => items[Math.floor(network.random() * items.length)] as T;
  const [first] = stores as [GossipStore];
  const [roles, admins, data] = [
    new Map<GossipStore, MemberRole | 'removed'>(stores.map((store) => [store, 'writer'])),
    [first],
    new Map<string, number>(),
  ];
  roles.set(first, 'admin');
  const outcome = (call: Promise<unknown>) =>
    call.then(
      () => 'done',
      ({ code }) => code,
    );
  for (let step = 0; step < 30; step++) {
    await network.advance(3_000);
    const [store, other, role] = [
      pick([first, ...stores]),
      pick(stores),
      pick(['reader', 'writer', 'admin', 'reader', 'writer', 'admin', 'removed'] as const),
    ];
    const refusal = ({ reader: 'NotAllowed', removed: 'Removed' } as Record<string, string>)[
      roles.get(store) as string
    ];
    const writes = [`${step} a`, `${step} b`].map((key) => [key, outcome(store.set(key, step))] as const);
    for (const [key, written] of writes) {
      expect(await written).toBe(refusal ?? 'done');
      if (!refusal) data.set(key, step);
    }
    await network.advance(3_000);
    if (roles.get(other) === 'removed') continue;
    const isAllowed =
      store === first ? other !== first : admins.includes(store) && !admins.includes(other) && role !== 'admin';
    const change = role === 'removed' ? store.members.remove(other.me) : store.members.setRole(other.me, role);
    expect(await outcome(change)).toBe(isAllowed ? 'done' : 'NotAllowed');
    if (!isAllowed || roles.get(other) === role) continue;
    if (admins.includes(other)) admins.splice(admins.indexOf(other), 1);
    if (role === 'admin') admins.push(other);
    roles.set(other, role);
  }
  await network.advance(3_000);
  for (const [store, role] of roles) {
    expect(store.status.access).toBe(role);
    if (role === 'removed') continue;
    expect(stores.map(({ me }) => store.members.get(me)?.role ?? 'removed')).toEqual([...roles.values()]);
    expect(new Map(await store.view({ prefix: '' }).ready)).toEqual(data);
  }
});

it('lets only an admin accept stranded writes', async () => {
  const ada = await owner();
  const ben = await add(ada);
  await ada.members.acceptStrandedWrites();
  await failure('NotAllowed', () => ben.members.acceptStrandedWrites());
});

it('without mailboxes, a removal needs a writer, and a forced one lets unknown newcomers wait', async () => {
  const ada = await owner();
  const invitation = await ada.link({ withoutRelays: true });
  const [ben, cat, dan] = [await join(invitation), await join(invitation), await join(invitation)];
  await meet(ada, cat);
  await meet(ada, ben);
  await meet(ben, dan);
  await failure('MailboxUnreachable', () => ada.members.remove(cat.me));
  await ada.members.remove(cat.me, { force: true });
  await dan.set('kept', 1);
  await connect(ada, dan);
  await failure('AwaitingApproval', () => dan.synced());
  await expect.poll(() => ada.members.waiting).toMatchObject([{ id: dan.me }]);
  await ada.members.setRole(dan.me, 'writer');
  await expect.poll(() => ada.get('kept')).toBe(1);
});

it('tells the admins once of a removal that came too late, until they keep the member', async () => {
  const ada = await owner();
  const cat = await add(ada);
  const bob = await add(ada, { role: 'admin', connected: false });
  await bob.members.remove(cat.me, { force: true });
  await ada.members.remove(bob.me);
  const errors = errorsOf(ada);
  await connect(ada, bob);
  await expect.poll(() => ada.members.returned).toMatchObject([{ id: cat.me, role: 'writer' }]);
  await ada.members.keepReturned();
  expect([ada.members.returned, errors.map(({ code }) => code)]).toEqual([[], ['RemovalUndone']]);
});

it.each([true, false])('takes the newcomers of an admin with it only in a purge (%s)', async (purge) => {
  const ada = await owner();
  const bob = await add(ada, { role: 'admin' });
  const puppet = await add(bob);
  await expect.poll(() => ada.members.current.length).toBe(3);
  await ada.members.remove(bob.me, { purge });
  expect(ada.members.get(puppet.me)?.role).toBe(purge ? 'removed' : 'writer');
});

it('lets a member leave once its writes have a copy, and come back only by an admin', async () => {
  const ada = await owner();
  const ben = await add(ada, { connected: false });
  await ben.set('last', 1);
  await failure('UnsavedWrites', () => ben.members.leave());
  await connect(ada, ben);
  await ben.members.leave();
  await ben.synced();
  await failure('Removed', () => ben.set('later', 1));
  await expect(ben.members.compact({ force: true })).rejects.toThrow();
  await expect.poll(() => ada.members.left).toMatchObject([{ id: ben.me, role: 'left' }]);
  expect([await ada.get('last'), ada.members.current.length]).toEqual([1, 1]);

  await join(await ada.link({ role: 'reader', withoutRelays: true }), { name: ben.name });
  await untilAccess(ben, 'reader');
});

it('leaves only after an earlier file write has a copy', async () => {
  const ada = await owner({ files: 'all' });
  const ben = await add(ada);
  await Promise.all([ben.set('file', new Blob([new Uint8Array(3_000_000)])), ben.members.leave()]);
  expect((await ((await ada.get('file')) as Blob).arrayBuffer()).byteLength).toBe(3_000_000);
});

it('keeps its links and its name when a member gets new keys', async () => {
  const ada = await owner();
  const ben = await add(ada);
  await Promise.all([ada.members.compact(), ben.members.compact()]);
  await ada.set('after', 1);
  await expect.poll(() => ben.get('after')).toBe(1);
  expect(ben.members.get(ada.me)?.name).toBe('Ada');
});

it('opens the store that is here, whatever name a link gives it', async () => {
  const storage = { directory: temporaryFolder() };
  const ada = await owner({ storage });
  const mallory = await join(await ada.link({ withoutRelays: true }), { name: 'holiday photos' });
  const opened = closing(await GossipStore.join(await mallory.link({ withoutRelays: true }), { storage }));
  expect([opened.name, opened.me]).toEqual([ada.name, ada.me]);
});
