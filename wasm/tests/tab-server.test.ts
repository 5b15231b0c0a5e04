/**
 * The server side of tabs: the leader answers the calls of its followers and sends each of them the
 * changes that it watches. A follower that does not respond needs only a bounded amount of memory.
 */
import { beforeEach, expect, it } from 'vitest';
import type { Status } from '../ts/gossipstore.js';
import type { LocalHost } from '../ts/hosts/engine/local-host.js';
import type { ChangedEvent, HostEvent, Request } from '../ts/hosts/requests/host.js';
import type { Leadership } from '../ts/hosts/tabs/leadership.js';
import type { TabChannel, ToFollower, ToLeader } from '../ts/hosts/tabs/messages.js';
import { TabServer } from '../ts/hosts/tabs/tab-server.js';

const TERM = 3;
const bytes = (n: number) => new Uint8Array([n]);

/** Completes the oldest pending call of the engine. */
let reply: () => Promise<void>;
/** The calls that the engine received. */
let calls: string[];
let emit: (event: HostEvent) => void;
let sent: { tab: number; message: ToFollower }[];
let watched: readonly string[];
let killTab: () => void;
let server: TabServer;

beforeEach(() => {
  sent = [];
  calls = [];
  sentCount = 0;
  const replies: (() => void)[] = [];
  reply = async () => {
    replies.shift()?.();
    await Promise.resolve();
  };
  const host = {
    subscribe: (listener: typeof emit) => {
      emit = listener;
      return () => {};
    },
    call: (request: Request) => {
      if (request.call === 'watch') {
        watched = request.prefixes;
        return Promise.resolve();
      }
      const argument =
        'key' in request ? request.key : request.call === 'present' ? `${request.id} ${request.value}` : '';
      calls.push(`${request.call} ${'readId' in request ? request.readId : argument}`);
      return new Promise((resolve) => replies.push(() => resolve(request.call)));
    },
    opened: () => ({ size: 1 }),
  };
  const tabChannel = { send: (tab: number, message: ToFollower) => sent.push({ tab, message }), disconnect: () => {} };
  const leadership = {
    onTabGone: (_: number, listener: () => void) => {
      killTab = listener;
      return () => {};
    },
  };
  server = new TabServer(
    host as unknown as LocalHost,
    tabChannel as unknown as TabChannel,
    leadership as unknown as Leadership,
    TERM,
    ['own/'],
    () => {},
  );
});

const deliver = (message: Partial<ToLeader>) => server.receive({ tab: 1, term: TERM, ...message } as ToLeader);
const join = (prefixes: readonly string[], joinId = 1) =>
  deliver({ type: 'join', joinId, watched: prefixes, wantsLead: true });
const ping = (received: number, resend = false) =>
  deliver({ type: 'ping', wantsLead: true, sent: sentCount, received, resend });

/** The number of messages that the tab has sent with a number. */
let sentCount: number;

/**
 * Sends a message that is kept until it is acknowledged. Returns a function that sends it again.
 */
function send(message: Partial<ToLeader>): () => void {
  sentCount += 1;
  const number = sentCount;
  const post = () => deliver({ ...message, number } as Partial<ToLeader>);
  post();
  return post;
}

const has = (key: string): Partial<ToLeader> => ({ type: 'call', id: 10 + sentCount, request: { call: 'has', key } });

function changed(key: string, value: number | undefined, previous?: number): ChangedEvent {
  const maybe = (n: number | undefined) => (n === undefined ? undefined : bytes(n));
  const columns = { keys: [key], values: [maybe(value)], previous: [maybe(previous)] };
  const writers = { origins: ['remote'], by: [''], at: [0], versions: [1], hasDeferred: false } as const;
  return { event: 'changed', ...columns, ...writers, collections: [], revision: 0, conflicts: [], size: 5 };
}

/** Returns the events that were sent, and removes them. */
function events(): HostEvent[] {
  return sent.splice(0).flatMap(({ message }) => (message.type === 'event' ? [message.event] : []));
}

it('watches the prefixes of all tabs, and sends each tab only its own changes', () => {
  join(['a/']);
  expect(watched).toEqual(['a/', 'own/']);
  events();
  emit(changed('a/1', 1));
  emit(changed('own/1', 1));
  expect(events()).toMatchObject([{ keys: ['a/1'] }, { keys: [], size: 5 }]);
  send({ type: 'watch', prefixes: [''] });
  expect(watched).toEqual(['']);
  killTab();
  expect(watched).toEqual(['own/']);
  expect(server.followerCount).toBe(0);
});

it('answers only calls of tabs that have joined in this term', async () => {
  deliver({ ...has('before it joined'), number: 1 } as Partial<ToLeader>);
  join([]);
  sent.length = 0;
  send(has('k'));
  deliver({ ...has('of another term'), number: 2, term: TERM + 1 } as Partial<ToLeader>);
  await reply();
  expect(calls).toEqual(['has k']);
  expect(sent.map(({ message }) => message)).toEqual([{ type: 'reply', term: TERM, id: 10, number: 1, reply: 'has' }]);
});

it('aborts the unanswered reads of chunks when their tab is gone', async () => {
  join([]);
  const read = { call: 'readChunk', reference: bytes(0), chunk: 0, waits: true } as const;
  for (const readId of [1, 2]) send({ type: 'call', id: readId, request: { ...read, readId } });
  await reply();
  killTab();
  expect(calls).toEqual(['readChunk 1', 'readChunk 2', 'abortRead 2']);
});

it('publishes the presence of a tab until the tab is gone', () => {
  join([]);
  send({ type: 'present', id: 'ada', value: bytes(1) });
  send({ type: 'present', id: 'ada', value: bytes(2) });
  join([], 2);
  killTab();
  expect(calls).toEqual(['present ada 1', 'present ada 2', 'present ada undefined']);
  // The presence of a tab that has removed it itself is not removed again.
  calls = [];
  sentCount = 0;
  join([], 3);
  send({ type: 'present', id: 'bob', value: bytes(3) });
  send({ type: 'present', id: 'bob', value: undefined });
  deliver({ type: 'leave' });
  expect(calls).toEqual(['present bob 3', 'present bob undefined']);
});

it('keeps the presence of a reloaded tab when its previous page is gone', () => {
  join([]);
  send({ type: 'present', id: 'ada', value: bytes(1) });
  const leave = killTab;
  deliver({ type: 'join', tab: 2, joinId: 1, watched: [], wantsLead: true });
  deliver({ type: 'present', tab: 2, id: 'ada', value: bytes(2), number: 1 } as Partial<ToLeader>);
  leave();
  expect(calls).toEqual(['present ada 1', 'present ada 2']);
  killTab();
  expect(calls.at(-1)).toBe('present ada undefined');
});

/** The last pong. */
const pong = () => sent.findLast(({ message }) => message.type === 'pong')?.message;

it('runs calls once and in order, even if messages are lost', async () => {
  join([]);
  send(has('a'));
  // This message is lost.
  sentCount += 1;
  const b = { ...has('b'), number: 2 } as Partial<ToLeader>;
  const resendC = send(has('c'));
  ping(0);
  expect(pong()).toMatchObject({ received: 1, resend: true });
  deliver(b);
  resendC();
  // The replies were not acknowledged yet, so the tab sends its calls again.
  deliver(b);
  resendC();
  ping(0);
  expect(pong()).toMatchObject({ received: 3, resend: false });
  expect(calls).toEqual(['has a', 'has b', 'has c']);
});

it('sends lost replies and events again in order, but no acknowledged ones', async () => {
  join(['']);
  send(has('a'));
  send(has('b'));
  await reply();
  emit(changed('k', 1));
  await reply();
  const [, ...messages] = sent.splice(0);
  expect(messages.map(({ message }) => message.type)).toEqual(['reply', 'event', 'reply']);
  ping(1);
  expect(sent.splice(0).map(({ message }) => message)).toEqual([
    { type: 'pong', term: TERM, sent: 3, received: 2, resend: false },
  ]);
  ping(1, true);
  expect(sent.splice(0, 2)).toEqual(messages.slice(1));
  expect(calls).toHaveLength(2);
});

it('continues with a tab that repeats its request to join, and starts again with one that returns', async () => {
  join(['']);
  emit(changed('k', 1));
  join(['']);
  ping(0);
  expect(pong()).toMatchObject({ sent: 1 });
  send(has('a'));
  join([''], 2);
  sentCount = 0;
  sent.length = 0;
  // This reply is for a page that is gone.
  await reply();
  expect(sent).toEqual([]);
  ping(0);
  expect(pong()).toMatchObject({ sent: 0, received: 0 });
});

it('keeps only the newest change of each key for an unresponsive tab, and sends it when the tab responds', () => {
  join(['']);
  events();
  for (let n = 0; n < 10_000; n += 1) emit(changed(`k${n % 3}`, n % 250, n < 3 ? undefined : (n - 3) % 250));
  emit({ event: 'status', status: { pending: 1 } as Status });
  emit({ event: 'status', status: { pending: 0 } as Status });
  const first = events();
  expect(first).toHaveLength(256);
  ping(0);
  expect(events()).toEqual([]);
  ping(200);
  const [late, status, ...none] = events() as [ChangedEvent, HostEvent];
  expect(none).toEqual([]);
  expect(status).toEqual({ event: 'status', status: { pending: 0 } });
  expect([...late.keys].sort()).toEqual(['k0', 'k1', 'k2']);
  for (const [i, key] of late.keys.entries()) {
    // The previous value is the last one that the tab received, and the value is the current one.
    const lastSent = (first as ChangedEvent[]).filter(({ keys }) => keys[0] === key).at(-1);
    expect(late.previous[i]).toEqual(lastSent?.values[0]);
  }
  emit(changed('after', 1));
  expect(events()).toHaveLength(1);
});

it.each([
  [0, true, false],
  [10_000, false, true],
])('tells a tab that is behind of a key that came and went before %i others', (others, hasDelete, mustRead) => {
  join(['']);
  for (let n = 0; n < 300; n += 1) emit(changed('k', 1));
  // A reply may have shown the key to the tab in between.
  for (let n = 0; n <= others; n += 1) {
    emit(changed(`job/${n}`, 1));
    emit(changed(`job/${n}`, undefined, 1));
  }
  events();
  ping(256);
  const [{ keys, hasDeferred }] = events() as [ChangedEvent];
  expect([keys.includes('job/0'), hasDeferred]).toEqual([hasDelete, mustRead]);
});

it('keeps the last error of each code for a tab that is behind', () => {
  join(['']);
  for (let n = 0; n < 256; n += 1) emit(changed('k', 1));
  const error = (message: string) => ({ event: 'error', failure: { code: 'NotDurable', message } }) as const;
  for (const message of ['first', 'last']) emit(error(message));
  events();
  ping(256);
  expect(events()).toEqual([error('last')]);
});

it('sends a tab that is behind the last size, members and status before a reply, and only once', async () => {
  join(['']);
  for (let n = 0; n < 300; n += 1) emit(changed('k', 1));
  const size = { event: 'size', size: 6 } as const;
  const status = { event: 'status', status: { pending: 1 } as Status } as const;
  const members = { event: 'members', list: { members: [] } } as unknown as HostEvent;
  for (const event of [size, members, status]) emit(event);
  sent = [];
  for (const key of ['a', 'b']) {
    send(has(key));
    await reply();
  }
  const expected = [{ event: size }, { event: members }, { event: status }, { type: 'reply' }, { type: 'reply' }];
  expect(sent.map(({ message }) => message)).toMatchObject(expected);
});

it('while closing, answers earlier calls but no pings or new calls', async () => {
  join(['']);
  send({ type: 'call', id: 1, request: { call: 'has', key: 'before' } });
  sent = [];
  server.close();
  expect(server.isClosing).toBe(true);
  ping(0);
  send({ type: 'call', id: 2, request: { call: 'has', key: 'after' } });
  expect(sent).toEqual([]);
  await reply();
  expect(sent).toMatchObject([{ message: { type: 'reply', id: 1 } }]);
  expect(calls).toEqual(['has before']);
});

it('asks a tab to join again if it was considered gone', () => {
  join([]);
  killTab();
  sent.length = 0;
  deliver(has('asked for once more when it has joined'));
  expect(sent).toEqual([]);
  ping(0);
  expect(sent).toEqual([{ tab: 1, message: { type: 'unknown', term: TERM } }]);
  server.close();
  ping(0);
  expect(sent).toHaveLength(1);
});
