/** The status of a store, and its event. */
import type { Status } from '@gossipstore/core';
import { expect, it } from 'vitest';
import { open } from './store.js';

/** A valid address where no relay is listening. */
const UNREACHABLE_RELAY = '/ip4/127.0.0.1/tcp/1/ws/p2p/12D3KooWDpJ7As7BWAwRMfu1VU2WCqNjvq387JEYKDBj4kx6nXTN';

it('reports why a relay is unreachable, and works without it', async () => {
  const store = await open({ relays: [UNREACHABLE_RELAY] });
  await store.set('k', 1);
  await new Promise<void>((resolve) => {
    const check = () => {
      // The socket and the mailbox fail one after the other.
      const { relays, mailboxes } = store.status;
      if (relays[0]?.error !== undefined && mailboxes[0]?.error !== undefined) resolve();
    };
    store.addEventListener('status', check);
    check();
  });
  expect(store.status.network).toBe('offline');
  expect(store.status.relays).toMatchObject([{ address: UNREACHABLE_RELAY, error: expect.stringMatching(/./) }]);
  expect(await store.get('k')).toBe(1);
});

it('reports once that a closed store is offline, and why its relays are not connected', async () => {
  const store = await open({ relays: [UNREACHABLE_RELAY] });
  await store.set('k', 1);
  const before = store.status;
  const statuses: Status[] = [];
  store.addEventListener('status', ({ status }) => statuses.push(status));
  await store.close();
  expect(store.status).not.toBe(before);
  expect(statuses.at(-1)).toBe(store.status);
  expect(store.status).toEqual({
    ...before,
    mailboxes: [],
    network: 'offline',
    peers: [],
    relays: [{ address: UNREACHABLE_RELAY, state: 'waiting', error: expect.stringContaining('closed') }],
    storage: { ...before.storage, usedBytes: 0 },
    pending: 1,
    sync: 'offline',
  });
  const last = statuses.length;
  await store.close();
  expect(statuses).toHaveLength(last);
});

it('counts the stored bytes, and reports each new status with an event', async () => {
  const store = await open();
  const grown = new Promise<number>((resolve) => {
    store.addEventListener('status', ({ status }) => {
      expect(store.status).toBe(status);
      if (status.storage.usedBytes > 1_000) resolve(status.storage.usedBytes);
    });
  });
  await store.set('k', new Uint8Array(1_000));
  expect(await grown).toBeLessThan(1_100);
});

it('supports listener objects, the option `once`, and removing listeners', async () => {
  const store = await open();
  let calls = 0;
  const listener = { handleEvent: () => calls++ };
  store.addEventListener('status', listener, { once: true });
  store.addEventListener('conflict', listener);
  store.removeEventListener('conflict', listener);
  store.dispatchEvent(new Event('status'));
  store.dispatchEvent(new Event('status'));
  store.dispatchEvent(new Event('conflict'));
  expect(calls).toBe(1);
});
