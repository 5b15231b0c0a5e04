// Invitations, as an application creates and uses them.
import { inspect } from 'node:util';
import { GossipStore } from '@gossipstore/core';
import { afterEach, expect, test } from 'vitest';
import { failure } from './store.js';

const RELAY = '/dns4/relay.example.org/tcp/443/wss/p2p/12D3KooWEyoppNCUx8Yx66oV9fJnriXwCcXwDDUA2kj6vnc6iDEp';

const memory = { storage: 'memory' } as const;

const open: GossipStore[] = [];

async function kept(opening: Promise<GossipStore>): Promise<GossipStore> {
  const store = await opening;
  open.push(store);
  return store;
}

afterEach(async () => {
  for (const store of open.splice(0)) await store.close();
});

test('joining by an invitation opens the same store', async () => {
  const ann = await kept(GossipStore.open('list', { ...memory, relays: [] }));
  const invitation = await ann.link({ withoutRelays: true });
  const ben = await kept(GossipStore.join(invitation, { ...memory, name: 'list of Ann' }));
  expect([ben.name, ben.id]).toEqual(['list of Ann', ann.id]);
  expect(ann.id).toMatch(/^[0-9a-f]{32}$/);
  // A newcomer passes on its own invitation. That contains the name that they gave the store.
  expect(await GossipStore.readInvitation(await ben.link({ withoutRelays: true }))).toEqual({
    id: ann.id,
    name: 'list of Ann',
    relays: [],
    role: 'writer',
    public: false,
  });
});

test('two stores opened without an invitation are different stores', async () => {
  const first = await kept(GossipStore.open('one', memory));
  const second = await kept(GossipStore.open('two', memory));
  expect(first.id).not.toBe(second.id);
});

test('an invitation is short and contains its relays and its role', async () => {
  const store = await kept(GossipStore.open('shopping', { ...memory, relays: [RELAY] }));
  const invitation = await store.link({ role: 'reader' });
  expect(invitation).toMatch(/^#join=[\w-]{150,270}$/);
  expect(await GossipStore.readInvitation(invitation)).toEqual({
    id: expect.stringMatching(/^[0-9a-f]{32}$/),
    name: 'shopping',
    relays: [RELAY],
    role: 'reader',
    public: false,
  });
});

test('a store without relays creates invitations only on explicit request', async () => {
  const store = await kept(GossipStore.open('list', memory));
  const { message } = await failure('InvalidOptions', () => store.link());
  expect(message).toContain('open it with `relays`');
  await failure('InvalidOptions', () => store.link({ withoutRelays: 1 } as object));
});

test('a secret opens another store for each name', async () => {
  const secret = Uint8Array.from({ length: 32 }, (_, n) => n ** 3);
  const [ann, ben] = [
    await kept(GossipStore.open('list', { ...memory, secret })),
    await kept(GossipStore.open('ben', { ...memory, secret })),
  ];
  expect(ann.id).toBe('e1f1f2c92d1aa652d83130c065543397');
  expect([ben.id === ann.id, ben.me === ann.me]).toEqual([false, false]);
});

test('reports what is wrong with an invitation', async () => {
  const store = await kept(GossipStore.open('list', memory));
  const invitation = await store.link({ withoutRelays: true });
  const join = (text: string) => GossipStore.join(text, { ...memory, name: 'another' });
  expect((await failure('InvalidInvitation', () => join(''))).message).toContain('empty');
  expect((await failure('InvalidInvitation', () => join(invitation.slice(0, -3)))).message).toContain('cut off');
  expect((await failure('InvalidInvitation', () => join(`https://${invitation.slice(6)}`))).message).toContain(
    'no invitation',
  );

  await failure('InvalidOptions', () => join(7 as unknown as string));
  await failure('InvalidOptions', () => GossipStore.join(invitation, { secret: 1 } as object));
  await failure('InvalidOptions', () => store.link({ ttl: 0, withoutRelays: true }));
  await failure('InvalidOptions', () => store.link({ ttl: Number.NaN }));
  await failure('InvalidOptions', () => GossipStore.open('short', { ...memory, secret: new Uint8Array(31) }));
});

const wrap = (link: string, separator: string) => link.replace(/.{60}/g, `$&${separator}`);

test.each<[string, (link: string) => string]>([
  ...['.', ',', ')', '/', '>', ' thanks', '\nAda'].map((end): [string, (link: string) => string] => [
    `before ${JSON.stringify(end)}`,
    (link) => link + end,
  ]),
  ['wrapped', (link) => wrap(link, '\r\n')],
  ['wrapped in an address bar', (link) => wrap(link, '%20')],
  ['in a quoted mail', (link) => wrap(link, '\n> ')],
  ['with soft hyphens', (link) => wrap(link, '\u00ad')],
  ['without its scheme', (link) => link.replace('https://', '')],
  ['percent-encoded', (link) => link.replace('#', '%23').replace('~', '%7E')],
  ['in a sentence', (link) => `Join us (${link}).`],
  ['in Markdown', (link) => `[${link}](${link})`],
  ['without its page', (link) => link.replace(/.*=/, '')],
])('each call reads a link %s', async (_, paste) => {
  const store = await kept(GossipStore.open('list', { ...memory, memberName: 'Ada' }));
  // The titles give the preview each length modulo 3.
  for (const title of ['a"', 'ab"', 'abc"']) {
    await store.setTitle(title);
    const link = paste(await store.link({ withoutRelays: true, page: 'https://example.org/' }));
    expect(GossipStore.previewLink(link)).toEqual({ title, inviter: 'Ada' });
    expect(await GossipStore.readInvitation(link)).toMatchObject({ id: store.id, title });
  }
  const link = paste(await store.link({ withoutRelays: true, page: 'https://example.org/', preview: false }));
  const joined = await kept(GossipStore.join(link, { ...memory, name: 'joined' }));
  const opened = await kept(GossipStore.openLink(link, { ...memory, name: 'opened' }));
  expect([joined.id, opened.id]).toEqual([store.id, store.id]);
});

test('no error quotes an invitation', async () => {
  const store = await kept(GossipStore.open('list', memory));
  const link = `example.org/${await store.link({ withoutRelays: true })}`;
  for (const call of [
    () => GossipStore.openLink(link.slice(0, 90), memory),
    () => GossipStore.openLink(link.replace('join=', '').slice(0, 90), memory),
    () => store.link({ page: link, withoutRelays: true }),
    () => GossipStore.open('other', { ...memory, relays: [link] }),
  ]) {
    const error = await call().catch((error) => error);
    expect(error).toBeInstanceOf(Error);
    expect(inspect(error)).not.toContain(link.slice(30, 60));
  }
});

test('an error escapes the control characters in the name of a stranger', async () => {
  const name = 'a\u001b[2J\u007f\u009b\u202e\nü';
  const store = await kept(GossipStore.open('list', memory));
  await kept(GossipStore.open(name, memory));
  const link = await store.link({ withoutRelays: true });
  const { message } = await failure('NameTaken', () => GossipStore.join(link, { ...memory, name }));
  expect(message).toContain('a\\u001b[2J\\u007f\\u009b\\u202e\\u000aü');
});
