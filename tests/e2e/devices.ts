// The fixtures for tests of accounts: devices, each a browser profile with tabs of the test page.
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Browser } from '@playwright/test';
import { type AccountTab, Device, prepareTab } from './account-tab.ts';
import { type BrowserName, launchProfile, setStallFactor } from './browsers.ts';
import { Line } from './line.ts';
import { test as base, expect } from './world.ts';

/** The page's own list stays in memory, so all that is stored belongs to the test. */
const FRAGMENT = '#list=unused&storage=memory';

export interface DeviceOptions {
  /** The folder of a profile on the disk. By default, the profile is in memory. */
  profile?: string;
  /** The port to which the device's requests for the relay go. Default: the relay's. */
  port?: number;
  /** Runs before the first tab is opened. */
  setUp?: (device: Device) => Promise<unknown>;
}

interface DeviceFixtures {
  /** Starts a device, and returns its first tab. */
  newDevice: (options?: DeviceOptions) => Promise<AccountTab>;
  /** Returns an empty folder, which is removed after the test. */
  newFolder: () => string;
}

export const test = base.extend<DeviceFixtures>({
  // biome-ignore lint/correctness/noEmptyPattern: Playwright reads a fixture's needs from its pattern.
  newFolder: async ({}, use) => {
    const parent = mkdtempSync(join(tmpdir(), 'gossipstore-devices-'));
    await use(() => mkdtempSync(join(parent, 'folder-')));
    // Some of a browser's processes may still be writing after it has ended.
    rmSync(parent, { recursive: true, force: true, maxRetries: 5 });
  },

  // It needs `newFolder`, so that the browsers end before their profiles are removed.
  newDevice: async ({ browsers, launched, newFolder: _, origin, playwright, relay, stallFactor }, use) => {
    const kind = browsers[0] as BrowserName;
    const devices: Device[] = [];
    await use(async ({ profile, port = relay.port, setUp } = {}) => {
      const context = await (profile
        ? launchProfile(playwright, kind, profile)
        : (launched.get(kind) as Browser).newContext());
      await setStallFactor(context, stallFactor);
      // A passkey needs a domain.
      const address = `${origin.replace('127.0.0.1', 'localhost')}/${FRAGMENT}`;
      const device = new Device(context, await Line.open(port), address);
      devices.push(device);
      await setUp?.(device);
      await context.addInitScript(prepareTab, relay.address());
      await context.addInitScript(redirect, [relay.port, device.line.port] as const);
      return device.newTab();
    });
    for (const { context, line } of devices) await context.close().then(() => line.close());
    expect(devices.flatMap(({ errors }) => errors)).toEqual([]);
  },
});

/**
 * Sends the page's connections for one port to another. An account carries the addresses of relays
 * to its other devices, so these cannot name the line of one device.
 */
function redirect([from, to]: readonly [number, number]): void {
  const rewrite = (url: string | URL) => String(url).replace(`:${from}`, `:${to}`);
  const { fetch } = window;
  window.fetch = async (input, options) => {
    const request = new Request(input, options);
    if (request.method !== 'POST') return fetch(request);
    const { method, signal, keepalive } = request;
    return fetch(rewrite(request.url), { method, signal, keepalive, body: await request.arrayBuffer() });
  };
  window.WebSocket = class extends WebSocket {
    constructor(url: string | URL, protocols?: string | string[]) {
      super(rewrite(url), protocols);
    }
  };
}

export { expect };
