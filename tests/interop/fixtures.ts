// The fixtures of all tests: a web server for the page, a real relay process, and two peers in tabs
// of separate browser profiles. Each test gets new peers.
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type BrowserContext, test as base, expect, type Page } from '@playwright/test';
import { INTEROP_DIST, relayBinary } from '../../scripts/paths.mjs';
import { freePort, startRelay } from '../../scripts/relay.mjs';
import { serve } from '../../scripts/serve.mjs';
import { launch } from '../e2e/browsers.ts';
import type { Kind, Options, Peer } from './page/peer.ts';

/** Every test runs in both directions: each implementation dials the other. */
export const DIRECTIONS = [
  { dialler: 'rust', listener: 'js' },
  { dialler: 'js', listener: 'rust' },
] as const satisfies { dialler: Kind; listener: Kind }[];

/** A peer in its tab. */
export interface Side {
  readonly kind: Kind;
  readonly page: Page;
  readonly peer: Peer;
  readonly id: string;
}

/** Two peers with a direct connection. */
export interface Pair {
  readonly dialler: Side;
  readonly listener: Side;
}

/** Returns a proxy that forwards method calls to the peer in a page. */
function remote(page: Page): Peer {
  const call =
    (method: string) =>
    (...args: unknown[]) =>
      page.evaluate(
        ([method, args]) => {
          const peer = window.peer as unknown as Record<string, (...args: unknown[]) => unknown>;
          return peer[method]?.(...args);
        },
        [method, args] as const,
      );
  // `await` looks for a method `then`. The proxy must not have one, or the peer could not be
  // awaited.
  return new Proxy({} as Peer, { get: (_, name) => (name === 'then' ? undefined : call(String(name))) });
}

/** Opens a stream from one peer to the other. Returns its number on each side. */
export async function openStream(from: Side, to: Side): Promise<[ours: number, theirs: number]> {
  return Promise.all([from.peer.open(to.id), to.peer.accept()]);
}

/** Waits until no browser has an open stream. Checks that each has had at least `total` streams. */
export async function expectAllStreamsClosed(total: number, ...sides: Side[]): Promise<void> {
  const totals = sides.map(({ page }) => page.evaluate(() => window.monitor.waitForClosedStreams()));
  expect(Math.min(...(await Promise.all(totals)))).toBeGreaterThanOrEqual(total);
}

export interface TestFixtures {
  dialler: Kind;
  listener: Kind;
  start: (kind: Kind, options: Options) => Promise<Side>;
  pair: Pair;
}

interface WorkerFixtures {
  origin: string;
  /** The relay's address. */
  relay: string;
}

export const test = base.extend<TestFixtures, WorkerFixtures>({
  browser: [
    async ({ playwright }, use) => {
      const browser = await launch(playwright, 'chromium');
      await use(browser);
      await browser.close();
    },
    { scope: 'worker' },
  ],

  origin: [
    // biome-ignore lint/correctness/noEmptyPattern: Playwright reads a fixture's needs from its pattern.
    async ({}, use) => {
      const server = await serve(INTEROP_DIST);
      await use(server.origin);
      await server.close();
    },
    { scope: 'worker' },
  ],

  relay: [
    // biome-ignore lint/correctness/noEmptyPattern: Playwright reads a fixture's needs from its pattern.
    async ({}, use) => {
      const folder = mkdtempSync(join(tmpdir(), 'gossipstore-relay-'));
      const binary = process.env.GOSSIPSTORE_RELAY ?? relayBinary('dev');
      const identity = join(folder, 'relay.key');
      // These peers open no store, so they share no namespace at the relay.
      const relay = await startRelay({ binary, port: await freePort(), identity, options: ['--carry-any'] });
      await use(relay.address);
      await relay.stop();
      rmSync(folder, { recursive: true, force: true });
    },
    { scope: 'worker' },
  ],

  dialler: ['rust', { option: true }],
  listener: ['js', { option: true }],

  start: async ({ browser, origin }, use) => {
    const contexts: BrowserContext[] = [];
    const errors: string[] = [];
    await use(async (kind, options) => {
      const context = await browser.newContext();
      contexts.push(context);
      const page = await context.newPage();
      page.on('pageerror', (error) => errors.push(`${kind}: ${error.stack ?? error.message}`));
      page.on('crash', () => errors.push(`${kind}: the tab crashed`));
      await page.goto(origin);
      await page.evaluate(([kind, options]) => window.start(kind, options), [kind, options] as const);
      const peer = remote(page);
      return { kind, page, peer, id: await peer.id() };
    });
    for (const context of contexts) await context.close();
    expect(errors).toEqual([]);
  },

  pair: async ({ start, relay, dialler, listener }, use) => {
    const [listening, dialling] = await Promise.all([start(listener, { relay }), start(dialler, {})]);
    await dialling.peer.dial(await listening.peer.address());
    await Promise.all([dialling.peer.connected(listening.id), listening.peer.connected(dialling.id)]);
    await use({ dialler: dialling, listener: listening });
  },
});

export { expect };
