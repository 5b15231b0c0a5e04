// Two Chromium profiles with three tabs each. Tabs fail while all of them write.
import { join } from 'node:path';
import type { GossipStore, OpenOptions } from '@gossipstore/core';
import { type BrowserContext, chromium, expect, firefox, type Page } from '@playwright/test';
import { CHAOS_PAGE_DIST } from '../../../scripts/paths.mjs';
import { serve } from '../../../scripts/serve.mjs';
import { launchProfile } from '../browsers.ts';
import type { Line } from '../line.ts';
import { killBrowser } from '../processes.ts';
import { injectFault, type TabFault } from '../tab-faults.ts';
import { ADDITIONS_PER_START, type Entry, type WorkloadSettings } from './history.ts';
import { type Run, test } from './run.ts';
import type { schema, Workload } from './workload.mjs';

declare global {
  interface Window {
    openStore(options: OpenOptions): Promise<GossipStore<typeof schema>>;
    startWorkload(options: OpenOptions, settings: WorkloadSettings): Promise<void>;
    workload: Workload;
  }
}

const TABS_PER_PROFILE = 3;

interface Tab {
  readonly slot: number;
  starts: number;
  page: Page;
}

interface World {
  readonly run: Run;
  readonly origin: string;
  readonly history: Entry[];
  /** Without WebRTC, going offline separates the profiles. */
  readonly hasWebRtc: boolean;
}

class Profile {
  readonly tabs: Tab[];
  readonly #folder: string;
  context!: BrowserContext;

  constructor(
    readonly world: World,
    readonly index: number,
    readonly line: Line,
  ) {
    this.#folder = join(world.run.folder, `profile-${index}`);
    this.tabs = Array.from(
      { length: TABS_PER_PROFILE },
      (_, n) => ({ slot: index * TABS_PER_PROFILE + n, starts: 0 }) as Tab,
    );
  }

  async launch(): Promise<void> {
    const { history, hasWebRtc } = this.world;
    this.context = await launchProfile({ chromium, firefox }, 'chromium', this.#folder);
    await this.context.exposeFunction('log', (entries: Entry[]) => void history.push(...entries));
    this.context.on('weberror', (error) => {
      history.push({
        type: 'error',
        actor: `profile ${this.index}`,
        code: 'uncaught',
        message: `${error.error().stack}`,
      });
    });
    if (!hasWebRtc) await this.context.addInitScript(() => Reflect.deleteProperty(window, 'RTCPeerConnection'));
    for (const tab of this.tabs) await this.load(tab, await this.context.newPage());
  }

  /** Loads the page, or loads it again, and starts its operations. */
  async load(tab: Tab, page: Page): Promise<void> {
    const { run, origin } = this.world;
    const { slot } = tab;
    const start = tab.starts++;
    tab.page = page;
    await page.goto(origin);
    const options = { relays: [`ws://127.0.0.1:${this.line.port}`], ice: [] };
    const settings = {
      actor: `t${slot}-${start}`,
      slot,
      list: `profile-${this.index}`,
      firstAddition: start * ADDITIONS_PER_START,
      seed: run.dice.below(2 ** 32),
    };
    await page.evaluate(({ options, settings }) => window.startWorkload(options, settings), { options, settings });
  }

  async kill(): Promise<void> {
    const closed = this.context.waitForEvent('close');
    killBrowser(this.#folder);
    await closed;
  }

  /** Returns the leader in three of four cases. */
  async pickTab(): Promise<Tab> {
    const { dice } = this.world.run;
    const roles = await Promise.all(this.tabs.map(({ page }) => page.evaluate(() => window.workload.status().tab)));
    const anyTab = dice.pick(this.tabs);
    return (dice.chance(0.75) && this.tabs[roles.indexOf('leader')]) || anyTab;
  }
}

type Fault = (profile: Profile, tab: Tab) => Promise<unknown>;

const ofTab =
  (fault: TabFault): Fault =>
  async (profile, tab) => {
    const recover = await injectFault(tab.page, fault);
    if (!recover) return profile.load(tab, await profile.context.newPage());
    await profile.world.run.pause(4_000);
    return recover();
  };

const FAULTS: Record<string, Fault> = {
  closed: ofTab('closed'),
  crashed: ofTab('crashed'),
  frozen: ofTab('frozen'),
  stopped: ofTab('stopped'),
  reloaded: (profile, tab) => profile.load(tab, tab.page),
  // An opening with other options makes the leader close the store and open it again.
  reconfigured: ({ world }, { page }) =>
    page.evaluate(
      (maxItems) => window.openStore({ cache: { maxItems } }).then((store) => store.close()),
      10 + world.run.dice.below(300),
    ),
  // A leader that is hidden for ten seconds hands the store over.
  hidden: (_, { page }) =>
    page.evaluate(() => {
      const setVisibility = (value: string) =>
        Object.defineProperty(document, 'visibilityState', { value, configurable: true }).dispatchEvent(
          new Event('visibilitychange'),
        );
      setVisibility('hidden');
      setTimeout(setVisibility, 13_000, 'visible');
    }),
  async offline({ context, line, world }) {
    line.cut();
    await context.setOffline(true);
    await world.run.pause(3_000);
    line.restore();
    await context.setOffline(false);
  },
  async browserKilled(profile) {
    await profile.kill();
    await profile.launch();
  },
};

test('tabs crash, freeze and hand over @seeded', async ({ run }) => {
  await run.addRelay();
  const world: World = { run, origin: await servePage(run), history: [], hasWebRtc: run.dice.chance(0.5) };
  const profiles: Profile[] = [];
  for (const index of [0, 1]) {
    const [line] = await run.addLines();
    const profile = new Profile(world, index, line as Line);
    run.defer(() => profile.context?.close());
    await profile.launch();
    profiles.push(profile);
  }
  await run.repeat(async () => {
    const profile = run.dice.pick(profiles);
    await run.pickFault(FAULTS)(profile, await profile.pickTab());
    await run.pause(800);
  });
  const pages = profiles.flatMap(({ tabs }) => tabs.map(({ page }) => page));
  await Promise.all(pages.map((page) => page.evaluate(pauseOrExplain)));
  const read = () => Promise.all(pages.map((page) => page.evaluate(() => window.workload.state())));
  const states = await run.agreedStates(read);
  await Promise.all(pages.map((page) => page.evaluate(() => window.workload.readFiles())));
  run.verify(world.history, states);
});

test('a lone tab that is replaced reports its pending edit of a document, and repeats it', async ({ run }) => {
  const origin = await servePage(run);
  const context = await launchProfile({ chromium, firefox }, 'chromium', join(run.folder, 'profile'));
  run.defer(() => context.close());
  const open = async () => {
    const page = await context.newPage();
    await page.goto(origin);
    return page.evaluateHandle(async () => {
      const store = await window.openStore({ relays: [] });
      await store.collection('pages').insert({ id: 'page' }, { ifMissing: true });
      const body = await (await store.collection('pages').get('page'))?.body.open();
      return { store, text: body?.doc.getText() };
    });
  };
  const first = await open();
  const blocked = context.waitForEvent('dialog');
  const reported = first.evaluate(({ store, text }) => {
    const code = new Promise((resolve) => store.addEventListener('error', ({ error }) => resolve(error.code)));
    alert('nothing runs until this is closed');
    // The tab does not know yet that it was replaced.
    text?.insert(0, 'typed');
    return code;
  });
  const dialog = await blocked;
  const second = await open();
  await dialog.accept();
  expect(await reported).toBe('Superseded');
  await expect.poll(() => second.evaluate(({ text }) => `${text}`)).toBe('typed');
});

/** Waits until the operations of a page have ended. If some never do, the error has its locks. */
function pauseOrExplain(): Promise<void> {
  return new Promise((resolve, reject) => {
    window.workload.pause().then(resolve, reject);
    setTimeout(async () => {
      const state = { status: window.workload.status(), locks: await navigator.locks.query() };
      reject(new Error(`operations do not end: ${JSON.stringify(state)}`));
    }, 120_000);
  });
}

/** Serves the page, and returns its origin. */
async function servePage(run: Run): Promise<string> {
  const site = await serve(CHAOS_PAGE_DIST);
  run.defer(site.close);
  return site.origin;
}
