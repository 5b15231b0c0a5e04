/**
 * The browser's `online` event: the engine is notified while its store is open.
 *
 * Method: the host runs a fake engine that counts the notifications. The tests in `net/` check how
 * the engine reacts.
 */
import { expect, it, vi } from 'vitest';
import type { Bindings } from '../ts/hosts/engine/load.js';
import { LocalHost } from '../ts/hosts/engine/local-host.js';

it('notifies the engine that the network is back until the store is closed', async () => {
  const page = new EventTarget();
  vi.stubGlobal('addEventListener', page.addEventListener.bind(page));
  vi.stubGlobal('removeEventListener', page.removeEventListener.bind(page));
  let notifications = 0;
  const store = {
    size: 0,
    members: () => ({ members: [], invitations: [] }),
    status: () => ({ peers: [], relays: [], storage: {} }),
    networkChanged: () => {
      notifications += 1;
    },
    close: () => Promise.resolve(undefined),
    lastEvent: () => undefined,
    free: () => {},
  };
  const bindings = { WasmStore: { open: () => store }, limits: () => ({}) } as unknown as Bindings;
  const host = new LocalHost(() => Promise.resolve(bindings));
  await host.call({ call: 'open', name: 'x', relays: [], ice: [], storage: 'memory' });
  expect(notifications).toBe(0);
  page.dispatchEvent(new Event('online'));
  page.dispatchEvent(new Event('online'));
  expect(notifications).toBe(2);

  await host.call({ call: 'close' });
  page.dispatchEvent(new Event('online'));
  expect(notifications).toBe(2);
});
