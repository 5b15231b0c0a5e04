// The fixtures of all tests: the page of `page/` on a web server, the real relay as a process, and
// people, each with their own browser profile. Everything is created for each test and removed
// after it.
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import type { GossipStore, Status } from '@gossipstore/core';
import {
  type Browser,
  type BrowserContext,
  type BrowserContextOptions,
  test as base,
  expect,
  type Locator,
  type Page,
} from '@playwright/test';
import { relayBinary, TEST_PAGE_DIST } from '../../scripts/paths.mjs';
import { freePort, startRelay } from '../../scripts/relay.mjs';
import { serve } from '../../scripts/serve.mjs';
import { type BrowserName, launch, PERMISSIONS, setStallFactor } from './browsers.ts';
import { asOwner, invitationToList, newSecret } from './invitation.mjs';
import { Line } from './line.ts';
import { role, status } from './store.ts';

declare global {
  interface Window {
    gossipstore?: { store: GossipStore };
    GossipStore: typeof GossipStore;
    /** The page's WebRTC connections. */
    directConnections?: RTCPeerConnection[];
  }
}

/**
 * Records the page's WebRTC connections, so that a test can close them. They run from browser to
 * browser, so no `Line` can cut them.
 */
function trackDirectConnections(): void {
  if (!('RTCPeerConnection' in window)) return;
  const connections: RTCPeerConnection[] = [];
  window.directConnections = connections;
  window.RTCPeerConnection = class extends RTCPeerConnection {
    constructor(...args: ConstructorParameters<typeof RTCPeerConnection>) {
      super(...args);
      connections.push(this);
    }
  };
}

/** The relay. It can be stopped, and started again under the same address. */
export class Relay {
  #running: Awaited<ReturnType<typeof startRelay>> | undefined;
  #log = '';

  constructor(
    readonly port: number,
    private readonly identity: string,
    private readonly options: string[],
  ) {}

  async start(env: Record<string, string> = {}): Promise<void> {
    const binary = process.env.GOSSIPSTORE_RELAY ?? relayBinary('dev');
    this.#running = await startRelay({ binary, port: this.port, identity: this.identity, options: this.options, env });
  }

  async stop(): Promise<void> {
    if (this.#running === undefined) return;
    await this.#running.stop();
    this.#log += this.#running.log();
  }

  signal(name: NodeJS.Signals): void {
    this.#running?.signal(name);
  }

  async kill(): Promise<void> {
    this.signal('SIGKILL');
    await this.#running?.exited;
  }

  /** The folder with its identity and its mailboxes. */
  get folder(): string {
    return dirname(this.identity);
  }

  /** The multiaddress that the relay printed, optionally with another port. */
  address(port: number = this.port): string {
    if (this.#running === undefined) throw new Error('the relay was not started');
    return this.#running.address.replace(/\/tcp\/\d+\//, `/tcp/${port}/`);
  }

  get log(): string {
    return this.#log;
  }
}

/** A person with their own browser profile, who has the list open. */
export class Person {
  /** Console errors that the test causes on purpose. */
  readonly expectedErrors: RegExp[] = [];
  readonly #unexpected: string[] = [];

  constructor(
    readonly name: string,
    readonly page: Page,
    /** This person's connection to the relay. Cutting it leaves the others connected. */
    readonly line: Line,
  ) {
    page.on('pageerror', (error) => this.recordError(`page error: ${error.stack ?? error.message}`));
    page.on('console', (message) => {
      if (message.type() === 'error') this.recordError(`console error: ${message.text()}`);
    });
    page.on('crash', () => this.recordError('the tab crashed'));
  }

  /** Records an error. The test fails because of it, unless it is expected. */
  recordError(text: string): void {
    if (!this.expectedErrors.some((pattern) => pattern.test(text))) this.#unexpected.push(`${this.name}: ${text}`);
  }

  get unexpected(): readonly string[] {
    return this.#unexpected;
  }

  /** Opens the list in another tab of the same browser. */
  async newTab(): Promise<Page> {
    const page = await this.page.context().newPage();
    page.on('pageerror', (error) => this.recordError(`page error: ${error.stack ?? error.message}`));
    await page.goto(this.page.url());
    await page.waitForFunction(() => window.gossipstore !== undefined);
    return page;
  }

  get badge(): Locator {
    return this.page.locator('#badge');
  }

  get rows(): Locator {
    return this.page.locator('#list .row');
  }

  /** Returns the row with exactly this text. */
  row(text: string): Locator {
    return this.rows.filter({ has: this.page.locator('.text', { hasText: exactPattern(text) }) });
  }

  get newText(): Locator {
    return this.page.locator('#new-text');
  }

  async add(text: string): Promise<void> {
    await this.newText.fill(text);
    await this.newText.press('Enter');
    await expect(this.row(text)).toBeVisible();
  }

  async edit(text: string, to: string): Promise<void> {
    await this.row(text).locator('.text').click();
    const editor = this.page.locator('.row .editor');
    await editor.fill(to);
    await editor.press('Enter');
    await expect(this.row(to)).toBeVisible();
  }

  async delete(text: string): Promise<void> {
    await this.row(text)
      .getByRole('button', { name: /^Delete/ })
      .click();
    await expect(this.row(text)).toHaveCount(0);
  }

  /** Closes one WebRTC connection, and waits until a peer is missing. */
  async dropOneConnection(): Promise<void> {
    await this.page.evaluate(async () => {
      const store = window.gossipstore?.store as GossipStore;
      const before = store.status.peers.length;
      const peerLost = new Promise<void>((resolve) => {
        store.addEventListener('status', () => {
          if (store.status.peers.length < before) resolve();
        });
      });
      const isConnected = (connection: RTCPeerConnection) => connection.connectionState === 'connected';
      window.directConnections?.find(isConnected)?.close();
      await peerLost;
    });
  }

  /** Disconnects this person from the network. */
  async goOffline(): Promise<void> {
    this.line.cut();
    await this.page.evaluate(() => {
      for (const connection of window.directConnections?.splice(0) ?? []) connection.close();
    });
    await expect(this.badge).toHaveAttribute('data-network', 'offline');
  }

  /** Connects this person to the network again. */
  goOnline(): void {
    this.line.restore();
  }

  /** Waits until the badge shows this number of other people, all of them in sync. */
  async waitForSync(others: number): Promise<void> {
    await expect(this.badge).toHaveAttribute('data-peers', String(others), { timeout: 45_000 });
    await expect(this.badge).toHaveAttribute('data-in-sync', 'true');
  }

  /** The status of the store. */
  get status(): Promise<Status> {
    return status(this.page);
  }

  /** Waits until this number of other people are connected, all of them directly. */
  async waitForDirect(others: number): Promise<void> {
    const paths = async () => (await this.status).peers.map(({ path }) => path);
    await expect.poll(paths, { timeout: 45_000 }).toEqual(Array(others).fill('direct'));
  }

  /** Returns all keys and values under a prefix, from this person's store. */
  entries(prefix = ''): Promise<[string, unknown][]> {
    return this.page.evaluate(async (prefix) => {
      const store = window.gossipstore?.store as GossipStore;
      const found: [string, unknown][] = [];
      for await (const [key, value] of store.entries({ prefix })) found.push([key, value]);
      return found;
    }, prefix);
  }

  /** Returns the siblings that the page offers for an entry in conflict, sorted. */
  async versions(row: Locator): Promise<string[]> {
    await expect(row.locator('.version').first()).toBeVisible({ timeout: 45_000 });
    return (await row.locator('.version').allTextContents()).sort();
  }
}

/** Waits until exactly one of these tabs is the leader, and returns its name. */
export async function leaderOf(tabs: Map<string, Page>): Promise<string> {
  let leader: string | undefined;
  const leaders = async () => {
    const roles = await Promise.all([...tabs].map(async ([name, page]) => [name, await role(page)]));
    const leaders = roles.filter(([, role]) => role === 'leader').map(([name]) => name);
    leader = leaders[0];
    return leaders.length;
  };
  // A tab that was slowed down must process many messages before it answers.
  await expect.poll(leaders, { timeout: 60_000 }).toBe(1);
  return leader as string;
}

/** Returns a pattern that matches exactly this text. */
function exactPattern(text: string): RegExp {
  return new RegExp(`^${text.replace(/[.*+?^${}()|[\]\\]/g, '\\$&')}$`);
}

export interface JoinOptions {
  /** The fragment to open. The default is an invitation to the test's list. */
  fragment?: string;
  expectedErrors?: RegExp[];
  /** Runs in the page before any other script. */
  initScript?: () => void;
  /** Runs before the page is opened. `origin` is the page's origin. */
  setUp?: (page: Page, origin: string) => Promise<void>;
  /** The browser to use. By default, people share the browsers of the settings. */
  browser?: Browser;
}

export interface TestFixtures {
  /** Opens the test's list as a new person. People find each other through the relay. */
  join: (name: string, options?: JoinOptions) => Promise<Person>;
  /** Returns the fragment of an invitation to the test's list, with these relays. */
  invite: (...relays: string[]) => Promise<string>;
  /** The secret of the list's owner, who is the first person to join. */
  secret: Uint8Array;
  relay: Relay;
  /**
   * Options of the relay, with spaces between. Tests of paths between members pass
   * `--no-mailboxes`.
   */
  relayOption: string | undefined;
  /**
   * The factor for the timeouts of a ping and of the leading tab. The default keeps a busy machine
   * from causing a second socket or a failover. Tests of those two pass 1.
   */
  stallFactor: number;
  /** Makes a browser profile with the `stallFactor`. The caller closes it. */
  newContext: (options?: BrowserContextOptions, browser?: Browser) => Promise<BrowserContext>;
}

export interface Settings {
  /**
   * The browsers that people use, in the order in which they join. After the last, the first is
   * used again.
   */
  browsers: BrowserName[];
}

interface WorkerFixtures {
  /** The origin of the page. */
  origin: string;
  /** The browsers of the settings, launched once for all tests. */
  launched: Map<BrowserName, Browser>;
}

export const test = base.extend<TestFixtures, Settings & WorkerFixtures>({
  browsers: [['chromium'], { option: true, scope: 'worker' }],

  launched: [
    async ({ browsers, playwright }, use) => {
      const launched = new Map<BrowserName, Browser>();
      for (const name of new Set(browsers)) launched.set(name, await launch(playwright, name));
      await use(launched);
      for (const browser of launched.values()) await browser.close();
    },
    { scope: 'worker' },
  ],

  origin: [
    // biome-ignore lint/correctness/noEmptyPattern: Playwright reads a fixture's needs from its pattern.
    async ({}, use) => {
      const site = await serve(TEST_PAGE_DIST);
      await use(site.origin);
      await site.close();
    },
    { scope: 'worker' },
  ],

  relayOption: [undefined, { option: true }],

  stallFactor: [10, { option: true }],

  newContext: ({ launched, stallFactor }, use) =>
    use(async (options, browser = [...launched.values()][0] as Browser) => {
      const context = await browser.newContext(options);
      await setStallFactor(context, stallFactor);
      return context;
    }),

  relay: async ({ relayOption }, use, info) => {
    const folder = mkdtempSync(join(tmpdir(), 'gossipstore-relay-'));
    const relay = new Relay(await freePort(), join(folder, 'relay.key'), relayOption?.split(' ') ?? []);
    await relay.start();
    await use(relay);
    await relay.stop();
    if (info.status !== info.expectedStatus)
      await info.attach('relay.log', { body: relay.log, contentType: 'text/plain' });
    rmSync(folder, { recursive: true, force: true });
  },

  // biome-ignore lint/correctness/noEmptyPattern: Playwright reads a fixture's needs from its pattern.
  secret: ({}, use) => use(newSecret()),

  invite: async ({ secret }, use) => {
    await use(async (...relays) => `#join=${await invitationToList(secret, relays)}`);
  },

  join: async ({ browsers, invite, launched, newContext, origin, relay, secret }, use) => {
    const people: Person[] = [];
    const contexts: BrowserContext[] = [];
    await use(async (name, { fragment, expectedErrors = [], initScript, setUp, browser } = {}) => {
      const kind = browsers[people.length % browsers.length] as BrowserName;
      const context = await newContext({ permissions: PERMISSIONS[kind] }, browser ?? launched.get(kind));
      contexts.push(context);
      if (initScript) await context.addInitScript(initScript);
      await context.addInitScript(trackDirectConnections);
      const line = await Line.open(relay.port);
      const person = new Person(name, await context.newPage(), line);
      person.expectedErrors.push(...expectedErrors);
      people.push(person);
      await setUp?.(person.page, origin);
      const address = `${origin}/${fragment ?? (await invite(relay.address(line.port)))}`;
      const isOwner = people.length === 1 && address.includes('#join=');
      await person.page.goto(isOwner ? address + asOwner(secret) : address);
      await person.page.waitForFunction(() => window.gossipstore !== undefined);
      return person;
    });
    for (const context of contexts) await context.close();
    for (const { line } of people) await line.close();
    // Every test also checks that no page raised an unexpected error.
    expect(people.flatMap(({ unexpected }) => unexpected)).toEqual([]);
  },
});

/** Skips a test that needs Chromium's DevTools protocol. */
export function chromiumOnly(browsers: readonly BrowserName[]): void {
  test.skip(browsers[0] !== 'chromium', 'needs the DevTools protocol');
}

export { PEER_LEFT_EARLY, RELAY_NOT_REACHED } from './browsers.ts';
export { expect };
