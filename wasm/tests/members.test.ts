/** Members, roles and invitations, as an application uses them. */
import { type ErrorCode, GossipStore, type MemberRole } from '@gossipstore/core';
import { addMember, connect, createNetwork } from '@gossipstore/core/testing';
import { GossipProvider } from '@gossipstore/core/yjs';
import { expect, it, onTestFinished } from 'vitest';
import { Doc } from 'yjs';
import { errorsOf, failure, open, temporaryFolder } from './store.js';

let joined = 0;

const owner = (options = {}) => open({ storage: 'memory', relays: [], memberName: 'Ada', ...options });

function closing(store: GossipStore): GossipStore {
  onTestFinished(() => store.close());
  return store;
}

const add = async (...args: Parameters<typeof addMember<unknown, unknown>>) => closing(await addMember(...args));

const join = async (invitation: string, options = {}) =>
  closing(await GossipStore.join(invitation, { name: `joined ${++joined}`, storage: 'memory', ...options }));

const untilAccess = (store: GossipStore, access: string) => expect.poll(() => store.status.access).toBe(access);

it('lists the members with their names, and names the writer of a row also after a removal', async () => {
  const ada = await owner();
  const lists: string[][] = [];
  ada.members.subscribe((members) => lists.push(members.map(({ name }) => name ?? '')));
  const ben = await add(ada, { name: 'Ben' });
  await ben.collection('cards').upsert('a', { title: 'milk' });
  await ben.members.setName('Benjamin');
  await expect
    .poll(() => ada.members.current)
    .toEqual([
      { id: ada.me, name: 'Ada', role: 'admin', canChange: false },
      { id: ben.me, name: 'Benjamin', role: 'writer', invitedBy: ada.me, canChange: true },
    ]);
  await ada.synced();
  await ada.members.remove(ben.me);
  const row = await ada.collection('cards').get('a');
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
    () => ben.clear(),
    () => ben.counter('count').increment(),
    () => ben.transaction((tx) => tx.set('key', 2)),
    () => cards.update('a', { title: 'tea' }),
    () => cards.insertMany([{ title: 'tea' }]),
    () => cards.delete('a'),
    () => GossipStore.import(ben.name, backup, { storage: 'memory' }),
    () => ben.restore(backup),
  ]) {
    await failure('ReadOnly', write);
  }
  await failure('NotAllowed', () => ben.invite({ role: 'reader', withoutRelays: true }));
  await failure('NotAllowed', () => ben.members.remove(ada.me));
  expect([...view.current, await cards.find()]).toMatchObject([['key', 1], [{ title: 'milk' }]]);
  expect(ben.status).toMatchObject({ access: 'reader', pending: 0, sync: 'saved' });
  ben.presence.set('here');
  await expect.poll(() => ada.presence.others).toMatchObject([{ by: ben.me, value: 'here' }]);
});

it('tells a removed member, which keeps its data and its late writes until it is invited again', async () => {
  const [ada, storage] = [await owner(), { directory: temporaryFolder() }];
  let ben = await join(await ada.invite({ withoutRelays: true }), { name: 'ben', storage });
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
  ben = await join(await ada.invite({ withoutRelays: true }), { name: 'ben', storage });
  await connect(ada, ben);
  await ben.synced();
  expect([ben.status.access, ben.size, await ada.get('late')]).toEqual(['writer', 3, 1]);
});

it('refuses a newcomer whose invitation is used up or revoked', async () => {
  const ada = await owner();
  await ada.set('key', 1);
  const [once, revoked] = [
    await ada.invite({ uses: 1, withoutRelays: true }),
    await ada.invite({ role: 'reader', withoutRelays: true }),
  ];
  expect(ada.members.invitations).toMatchObject([
    { role: 'writer', uses: 1, used: 0 },
    { role: 'reader', uses: 1_000, public: false },
  ]);
  await ada.members.revoke(ada.members.invitations[1]?.id as string);
  const first = await join(once);
  expect(first.status.access).toBe('joining');
  await connect(ada, first);
  await first.synced();
  for (const [invitation, code] of [
    [once, 'InvitationUsedUp'],
    [revoked, 'InvitationRevoked'],
  ] as const) {
    const late = await join(invitation);
    await connect(ada, late);
    await failure(code, () => late.synced());
    expect([late.status.access, late.size]).toEqual(['refused', 0]);
  }
  expect([ada.members.current.length, ada.members.invitations]).toEqual([2, []]);
});

it('returns the same default invitation again, and one secret is one member', async () => {
  const ada = await owner();
  const invitation = await ada.invite({ withoutRelays: true });
  expect(await ada.invite({ withoutRelays: true })).toBe(invitation);
  const secret = crypto.getRandomValues(new Uint8Array(32));
  const [phone, laptop] = [await join(invitation, { secret }), await join(invitation, { secret })];
  await Promise.all([connect(ada, phone), connect(ada, laptop)]);
  await Promise.all([phone.synced(), laptop.synced()]);
  expect([phone.me, ada.members.current.length]).toEqual([laptop.me, 2]);
});

it('names what is wrong with a call', async () => {
  const ada = await owner();
  const invite = (options: object) => () => ada.invite({ withoutRelays: true, ...options });
  const calls: [ErrorCode, () => unknown][] = [
    ['InvalidOptions', invite({ role: 'boss' })],
    ['InvalidOptions', invite({ role: 'admin', uses: 2 })],
    ['InvalidOptions', invite({ role: 'writer', public: true })],
    ['InvalidOptions', invite({ uses: 0 })],
    ['InvalidOptions', () => ada.members.setName('x'.repeat(129))],
    ['InvalidOptions', () => ada.members.remove(undefined as never)],
    ['NoSuchMember', () => ada.members.remove('nobody')],
    ['NoSuchMember', () => ada.members.revoke('nothing')],
    ['NotAllowed', () => ada.members.setRole(ada.me, 'reader')],
  ];
  for (const [code, call] of calls) await failure(code, call);
  expect(ada.members.invitations).toEqual([]);
});

it('lets a reader follow a Yjs document that a writer deletes', async () => {
  const ada = await owner();
  const [ben, doc, copy] = [await add(ada, { role: 'reader' }), new Doc(), new Doc()];
  const [errors, writing, reading] = [
    errorsOf(ben),
    new GossipProvider(ada, 'text', doc),
    new GossipProvider(ben, 'text', copy),
  ];
  doc.getText().insert(0, 'hello');
  await expect.poll(() => copy.getText().toString()).toBe('hello');
  await writing.destroy();
  await ada.clear();
  await expect.poll(() => ben.size).toBe(0);
  await reading.destroy();
  expect(errors).toEqual([]);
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
  // Only the owner appoints, so an earlier admin is above a later one.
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
    const refusal = ({ reader: 'ReadOnly', removed: 'Removed' } as Record<string, string>)[roles.get(store) as string];
    const writes = [`${step} a`, `${step} b`].map((key) => [key, outcome(store.set(key, step))] as const);
    for (const [key, written] of writes) {
      expect(await written).toBe(refusal ?? 'done');
      if (!refusal) data.set(key, step);
    }
    await network.advance(3_000);
    if (roles.get(other) === 'removed' || (role === 'admin' && store !== first)) continue;
    const isAllowed =
      admins.includes(store) && (!admins.includes(other) || admins.indexOf(store) < admins.indexOf(other));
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
    expect(stores.map(({ me }) => store.members.get(me)?.role)).toEqual([...roles.values()]);
    expect(new Map(await store.view({ prefix: '' }).ready)).toEqual(data);
  }
});

it('lets only an admin accept stranded writes', async () => {
  const ada = await owner();
  const ben = await add(ada);
  await ada.members.acceptStrandedWrites();
  await failure('NotAllowed', () => ben.members.acceptStrandedWrites());
});
