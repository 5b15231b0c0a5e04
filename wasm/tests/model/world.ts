/**
 * Three members in one page. The first is stored in IndexedDB and has two tabs: this page, which
 * leads, and a frame. The others are in memory. In Node, two openings stand for the two tabs.
 */

import type * as Core from '@gossipstore/core';
import type { GossipStore } from '@gossipstore/core';
import type * as Testing from '@gossipstore/core/testing';
import { z } from 'zod';
import type { Dice } from '../../../scripts/random.mjs';
import { DEFAULTS, type Fields } from './model.js';

export interface Tab {
  readonly core: typeof Core;
  readonly store: GossipStore;
  /** The collections that have a validator in this tab. */
  readonly validated: ReadonlySet<string>;
}

export const PAGE = 0;
export const FRAME = 1;

/** The validator of an older app, which knows only some fields. */
const VALIDATOR = z.object({ title: z.string().trim().optional(), likes: z.number(), style: z.object({}).optional() });

/** The defaults of the collection `laws`. Each differs from the start that its operator implies. */
const LAW_DEFAULTS = { stock: 7, style: { color: 'black', font: 'serif' }, labels: new Set(['new']) };

const OPTIONS = { secret: Uint8Array.from({ length: 32 }, (_, at) => at ** 3 + 7), relays: [] };

/** The clock of all tabs. It moves only by `skipTime`, so that undo steps are known. */
let now = Date.now();

/**
 * The engines' clocks also run by themselves. This is longer than any run, so a skip moves them,
 * too.
 */
export const LONG_SKIP_MS = 600_000;

export async function skipTime(ms = 1_000): Promise<void> {
  now += ms;
  // All calls of a turn have one time.
  await undefined;
}

/** Runs the garbage collector of the page and its frames. The test provides it. */
export const collectGarbage = () => (globalThis as unknown as { collectGarbage(): Promise<void> }).collectGarbage();

/** The option `storage` of the first member. Only the test in Node sets it. */
const storage = () => (globalThis as { storageOfModel?: Core.OpenOptions['storage'] }).storageOfModel;

const window = globalThis as unknown as Window;

export class World {
  readonly hasFrame = 'document' in globalThis;
  /** The page, the frame, and the two other members. */
  readonly tabs: Tab[] = [];
  /** The errors that belong to no call. */
  readonly errors: unknown[] = [];
  readonly #testing: typeof Testing;
  readonly #name: string;
  readonly #schedules: readonly string[];
  readonly #dice: Dice;
  /** How many values the first member keeps in memory. */
  readonly #cacheItems: number;
  #frame: HTMLIFrameElement | undefined;
  #invitation = '';
  #links: (() => void)[] = [];

  /** @param schedules the names of all schedules */
  constructor(testing: typeof Testing, name: string, schedules: readonly string[], dice: Dice) {
    this.#schedules = schedules;
    this.#dice = dice;
    this.#testing = testing;
    this.#name = name;
    this.#cacheItems = dice.pick([10, 100_000]);
  }

  async open(): Promise<void> {
    await this.openPage();
    this.#invitation = await (this.tabs[PAGE] as Tab).store.link({ withoutRelays: true });
    await this.openFrame();
    for (const n of [2, 3]) this.tabs.push(await this.#open(window, `${this.#name} ${n}`, { storage: 'memory' }));
  }

  async openPage(): Promise<void> {
    this.tabs[PAGE] = await this.#open(window, this.#name, { cache: { maxItems: this.#cacheItems } });
  }

  async openFrame(): Promise<void> {
    if (!this.hasFrame) {
      this.tabs[FRAME] = await this.#open(window, this.#name, {});
      return;
    }
    const frame = document.body.appendChild(Object.assign(document.createElement('iframe'), { src: '/tab' }));
    await new Promise((resolve) => frame.addEventListener('load', resolve));
    this.#frame = frame;
    this.tabs[FRAME] = await this.#open(frame.contentWindow as Window, this.#name, {
      cache: { maxItems: this.#cacheItems },
    });
  }

  /** Ends the frame at once, without closing its store. */
  crashFrame(): void {
    this.#frame?.remove();
  }

  /** Loses all messages of the frame from its reply to a restore on, as if it had crashed then. */
  withholdRestoreReply(): void {
    const realm = this.#frame?.contentWindow as unknown as typeof globalThis;
    const { prototype } = realm.BroadcastChannel;
    const post = prototype.postMessage;
    let isLost = false;
    prototype.postMessage = function (message) {
      isLost ||= message.reply?.deleted !== undefined;
      if (!isLost) post.call(this, message);
    };
  }

  /** Links all members. The page must lead. */
  async connect(): Promise<void> {
    if (this.#links.length > 0) return;
    const [ada, , ben, cy] = this.tabs.map(({ store }) => store) as [GossipStore, unknown, GossipStore, GossipStore];
    const { connect } = this.#testing;
    this.#links = await Promise.all([connect(ada, ben), connect(ben, cy), connect(cy, ada)]);
  }

  /** Links two members alone until they are in sync. */
  async meet(one: number, other: number): Promise<void> {
    const stores = [one, other].map((tab) => (this.tabs[tab] as Tab).store) as [GossipStore, GossipStore];
    const separate = await this.#testing.connect(...stores);
    await Promise.all(stores.map((store) => store.synced()));
    separate();
  }

  separate(): void {
    for (const separate of this.#links.splice(0)) separate();
  }

  async close(): Promise<void> {
    this.crashFrame();
    await Promise.all(this.tabs.map(({ store }, n) => n !== FRAME && store.forget({ discard: true })));
  }

  async #open(realm: Window, name: string, options: Core.OpenOptions): Promise<Tab> {
    const { core, Date: clock } = realm as unknown as typeof globalThis;
    clock.now = () => now;
    const validated = new Set(this.#schedules.filter(() => this.#dice.chance(0.3)));
    const unchecked = core.typed<Fields>();
    const plain = ['barrier', 'undo steps', 'counted', ...this.#schedules.map((name) => `${name} transfers`)];
    const collections = Object.fromEntries([
      ...plain.map((name) => [name, core.defineCollection(unchecked)]),
      ['laws', core.defineCollection<Fields, Fields, string>(unchecked, { defaults: LAW_DEFAULTS })],
      ...this.#schedules.map((name) => [
        name,
        core.defineCollection<Fields, Fields, string>(validated.has(name) ? VALIDATOR : unchecked, {
          defaults: DEFAULTS,
        }),
      ]),
    ]);
    const schema: Core.Schema = core.defineSchema({ collections });
    const store = await (name === this.#name
      ? core.GossipStore.open(name, { ...OPTIONS, storage: storage(), ...options, schema })
      : core.GossipStore.join(this.#invitation, { ...OPTIONS, name, ...options, schema }));
    store.addEventListener('error', ({ error }) => this.errors.push(error));
    for (const type of ['error', 'unhandledrejection'] as const) {
      realm[`on${type}`] = (event: unknown) => void this.errors.push((event as PromiseRejectionEvent).reason ?? event);
    }
    return { core, store, validated };
  }
}
