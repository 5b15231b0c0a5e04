import type { Status } from '@gossipstore/core';
import { expect, it } from 'vitest';
import { describeError, describeProblem, describeWhereabouts, timeAgo } from './words.js';

const HEALTHY = {
  sync: 'saved',
  storage: { kind: 'indexeddb' },
  peers: [],
  relays: [{ state: 'connected' }],
  mailboxes: [{ state: 'saved' }],
  pending: 0,
  files: { pending: 0 },
};
const DOWN = { relays: [{ state: 'waiting', error: 'refused' }], mailboxes: [{ state: 'waiting' }] };

const statusWith = (changes: object) => ({ ...HEALTHY, ...changes }) as unknown as Status;
const peer = (by: string, changes = {}) => ({ by, inSync: true, path: 'direct', ...changes });

it.each<[object, string]>([
  [{ peers: [peer('Cleo', { path: 'relayed', rttMs: 13.2 })] }, 'with Cleo, by relay, 14 ms'],
  [{ peers: [peer('Cleo', { unresponsive: true })] }, 'going to Cleo'],
  [{ peers: [...'ABCDE'].map((name) => peer(name)) }, 'with C; with 2 more'],
  [{ storage: { kind: 'indexeddb', problem: 'full' } }, 'not saved on this device'],
  [{ files: { pending: 2 } }, 'mailbox; 2 photos still to go out'],
  [{ ...DOWN, sync: 'offline' }, 'on this device; not in the mailbox yet'],
  [{ ...DOWN, peers: [peer('Cleo')] }, 'with Cleo; not in the mailbox yet'],
  [DOWN, 'on this device; saved elsewhere'],
  [{ ...DOWN, inMailbox: true }, 'on this device; in the encrypted mailbox'],
])('says where the changes are: %j', (changes, expected) => {
  const parts = describeWhereabouts(statusWith(changes), [], (by) => by);
  expect(parts.map(([, text]) => text).join('; ')).toContain(expected);
});

it.each<[object, boolean, string | undefined]>([
  [{}, true, undefined],
  [{ relays: [{ state: 'connecting' }] }, true, undefined],
  [DOWN, false, 'Offline. Keep going.'],
  [DOWN, true, 'The relay cannot be reached. Keep going.'],
  [{ ...DOWN, storage: { kind: 'indexeddb', problem: 'full' } }, true, 'This device cannot save at the moment.'],
  [{ sync: 'blocked', files: { problem: 'full' } }, true, 'The mailbox takes no photos at the moment.'],
  [{ ...DOWN, access: 'signed-out' }, true, 'Another device has signed this one out.'],
  [{ sync: 'blocked' }, true, 'The mailbox takes no changes at the moment.'],
  [{ relays: [{ state: 'connected', clockAheadMs: 1e8 }] }, true, 'The clock of this device may be wrong.'],
])('names the worst problem: %j, online: %s', (changes, isOnline, title) => {
  expect(describeProblem(statusWith(changes), isOnline)?.title).toBe(title);
});

it.each(['removed', 'left', 'reader'])('tells a person who is %s of changes that nobody takes', (access) => {
  expect(describeProblem(statusWith({ access, writesRejected: true }), true)?.text).toContain('this device only');
});

it('has words for any error, and for the times of any clock', () => {
  for (const error of [undefined, new Error('x'), { code: 'Internal' }])
    expect(describeError(error)).toContain('reload');
  expect([-1e9, 60_000, 7_200_000, 2e8].map(timeAgo)).toEqual([
    'just now',
    '1 minute ago',
    '2 hours ago',
    '2 days ago',
  ]);
});
