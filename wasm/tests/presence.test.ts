/**
 * Presence within one page: publishing a value, and the list of others. The tests in `tests/e2e/`
 * cover presence between browsers.
 */
import type { Present } from '@gossipstore/core';
import { beforeEach, expect, it, vi } from 'vitest';
import { z } from 'zod';
import { encodeValue } from '../ts/data/codec/codec.js';
import { UnreadableValue } from '../ts/data/codec/payload.js';
import type { PresenceEntry } from '../ts/gossipstore.js';
import type { HostEvent, Request, StoreHost } from '../ts/hosts/requests/host.js';
import { type Presence, presenceOf } from '../ts/presence/presence.js';
import { Presences } from '../ts/presence/presences.js';
import { open } from './store.js';

let requests: Request[];
let emit: (present: readonly string[], changed: Record<string, unknown>) => void;
let emitEncoded: (present: readonly string[], changed: readonly PresenceEntry[]) => void;
let presences: Presences;
let presence: Presence;

const encodePresences = (values: Record<string, unknown>) =>
  Object.entries(values).map(
    ([id, value]) => [id, { by: `${id}'s`, bytes: encodeValue({ '': encodeValue(value) }) }] as PresenceEntry,
  );

beforeEach(() => {
  requests = [];
  let listener: (event: HostEvent) => void = () => {};
  const host: StoreHost = {
    endedBy: undefined,
    call: (request) => {
      requests.push(request);
      return Promise.resolve(undefined) as never;
    },
    subscribe: (subscriber) => {
      listener = subscriber;
      return () => {};
    },
  };
  emitEncoded = (present, changed) => listener({ event: 'presence', present, changed });
  emit = (present, changed) => emitEncoded(present, encodePresences(changed));
  const limits = { keyBytes: 1_024, transactionWrites: 65_536, presenceBytes: 4_096 };
  const opened = {
    store: '',
    hasAppSecret: false,
    areSettingsKnown: true,
    me: 'me',
    limits,
    size: 0,
    revision: 0,
    status: {} as never,
    members: { members: [], waiting: [], invitations: [], hasOwnerConflict: false, hasRemovals: false },
    presences: encodePresences({ ada: { name: 'Ada' } }),
  };
  presences = new Presences(host, opened, 'tab');
  presence = presenceOf(presences, undefined);
});

it('shows tabs that are present, and reports when tabs arrive, change or leave', () => {
  const ada: Present = { id: 'ada', by: "ada's", value: { name: 'Ada' } };
  expect(presence.others.current).toEqual([ada]);
  let calls = 0;
  const count = () => {
    calls += 1;
  };
  const stops = [presence.others.subscribe(count), presence.others.subscribe(count)];
  emit(['ada', 'ben'], { ben: 1 });
  expect(presence.others.current).toEqual([ada, { id: 'ben', by: "ben's", value: 1 }]);
  const before = presence.others.current;
  emit(['ada', 'ben'], { ada: { name: 'Ada L.' } });
  expect(presence.others.current).toEqual([
    { id: 'ada', by: "ada's", value: { name: 'Ada L.' } },
    { id: 'ben', by: "ben's", value: 1 },
  ]);
  expect(presence.others.current[1], 'an unchanged value is the same object').toBe(before[1]);
  expect(calls).toBe(6);
  stops[0]?.();
  emit(['ben'], {});
  expect(presence.others.current).toEqual([{ id: 'ben', by: "ben's", value: 1 }]);
  expect(calls).toBe(7);
});

it('works as an external store of a framework, such as `useSyncExternalStore` of React', () => {
  const {
    others: { subscribe },
    set,
  } = presence;
  let calls = 0;
  const stop = subscribe(() => {
    calls += 1;
  });
  const snapshot = presence.others.current;
  expect(presence.others.current, 'the same until something changes').toBe(snapshot);
  emit(['ada', 'ben'], { ben: 1 });
  expect(calls).toBe(2);
  expect(presence.others.current).not.toBe(snapshot);
  stop();
  set({ name: 'Cy' });
  expect(presence.value).toEqual({ name: 'Cy' });
});

it('does not list this tab, and reports only changes', () => {
  let calls = 0;
  presence.others.subscribe(() => {
    calls += 1;
  });
  const before = presence.others.current;
  emit(['ada', presence.id], { [presence.id]: 'this one' });
  emit(['ada', presence.id], {});
  expect(presence.others.current).toBe(before);
  expect(calls).toBe(1);
});

it('calls all listeners even if one throws', async () => {
  const uncaught = vi.fn();
  process.once('uncaughtException', uncaught);
  const calls: string[] = [];
  presence.others.subscribe(({ length }) => {
    if (length === 0) throw new Error('of the application');
  });
  presence.others.subscribe(() => calls.push('heard'));
  emit([], {});
  expect(calls).toEqual(['heard', 'heard']);
  await vi.waitFor(() => expect(uncaught).toHaveBeenCalledOnce());
});

it('publishes a value only if it is valid', () => {
  presence.set({ cursor: 3 });
  expect(presence.value).toEqual({ cursor: 3 });
  presence.set(undefined);
  expect(requests).toEqual([
    { call: 'present', id: presence.id, value: encodeValue({ '': encodeValue({ cursor: 3 }) }) },
    { call: 'present', id: presence.id, value: undefined },
  ]);
  const errorWith = (code: string, text: string) =>
    expect.objectContaining({ code, message: expect.stringContaining(text) });
  expect(() => presence.set('x'.repeat(5_000))).toThrow(errorWith('TooLarge', '4096'));
  expect(() => presence.set(() => {})).toThrow(errorWith('ValueNotStorable', 'function'));
  expect(presence.value).toBeUndefined();
  expect(requests).toHaveLength(2);
});

it('works in a store without other members, and is ignored after closing', async () => {
  const store = await open({ storage: 'memory', relays: [] });
  expect(store.presence.others.current).toEqual([]);
  store.presence.set({ name: 'Ada' });
  await store.set('k', 'v');
  expect(store.presence.others.current).toEqual([]);
  expect(store.size).toBe(1);
  const other = await open({ storage: 'memory', relays: [] });
  expect(other.presence.id).not.toBe(store.presence.id);
  await store.close();
  // Pages do this while the user leaves them.
  store.presence.set({ name: 'Ada' });
});

it('shows a value of a newer version as unreadable', () => {
  const bytes = encodeValue({ '': new Uint8Array([255, 255]) });
  const host = { call: () => Promise.resolve(undefined), subscribe: () => () => {} } as unknown as StoreHost;
  const limits = { keyBytes: 1, transactionWrites: 1, presenceBytes: 1 };
  const opened = {
    store: '',
    hasAppSecret: false,
    areSettingsKnown: true,
    me: 'me',
    limits,
    size: 0,
    revision: 0,
    status: {} as never,
    members: { members: [], waiting: [], invitations: [], hasOwnerConflict: false, hasRemovals: false },
    presences: [['eve', { by: 'eve', bytes: bytes as never }]] as const,
  };
  const [eve] = new Presences(host, opened, 'tab').channel('').others.current;
  expect(eve?.value).toBeInstanceOf(UnreadableValue);
});

it('has channels, whose changes do not touch each other', () => {
  const cursors = presence.channel<number>('cursor');
  expect(presence.channel('cursor')).toBe(cursors);
  const before = presence.others.current;
  const calls = vi.fn();
  cursors.others.subscribe(calls);
  const ada = (cursor: number) => ({
    by: "ada's",
    bytes: encodeValue({ '': encodeValue({ name: 'Ada' }), cursor: encodeValue(cursor) }) as never,
  });
  emitEncoded(['ada'], [['ada', ada(1)]]);
  expect(cursors.others.current).toEqual([{ id: 'ada', by: "ada's", value: 1 }]);
  expect(presence.others.current[0]?.value).toBe(before[0]?.value);
  emitEncoded(['ada'], [['ada', ada(2)]]);
  expect(calls).toHaveBeenCalledTimes(3);
  cursors.set(7);
  presence.set({ name: 'Cy' });
  cursors.set(undefined);
  const last = requests.map((request) => request.call === 'present' && request.value);
  const name = encodeValue({ name: 'Cy' });
  expect(last).toEqual([
    encodeValue({ cursor: encodeValue(7) }),
    encodeValue({ cursor: encodeValue(7), '': name }),
    encodeValue({ '': name }),
  ]);
});

it('ignores what is no presence', () => {
  for (const junk of [null, 7, [], ['eve', 7], { '': 7 }]) {
    emitEncoded(['eve'], [['eve', { by: 'eve', bytes: encodeValue(junk) as never }]]);
    expect(presence.others.current).toEqual([]);
  }
});

it('leaves out the values that do not fit the schema', () => {
  const { others, set } = presenceOf(presences, z.object({ name: z.string() }));
  const shown: string[] = [];
  others.subscribe((tabs) => shown.push(tabs.map(({ id }) => id).join()));
  emit(['ada', 'eve'], { eve: { name: 7 } });
  emit(['ada', 'eve'], { eve: { name: 'Eve' } });
  expect(shown).toEqual(['ada', 'ada,eve']);
  expect(() => set({})).toThrow(/name/);
});
