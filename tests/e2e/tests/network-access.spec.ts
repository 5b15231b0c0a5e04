// What a page needs to reach others: TURN credentials that expire, and the local network.
import type { Page } from '@playwright/test';
import { CHROMIUM_FLAGS } from '../../../scripts/chromium.mjs';
import { findChromium } from '../../../scripts/paths.mjs';
import { loadPackage, servePage } from '../webkit/page.mjs';
import { expect, test } from '../world.ts';

declare const GossipStore: typeof import('@gossipstore/core').GossipStore;
declare const relays: string[];

interface Seen {
  store: import('@gossipstore/core').GossipStore;
  /** The user names of TURN that new connections have got. */
  users: (string | undefined)[];
}

const serve = (cleanups: AsyncDisposableStack) =>
  servePage({ after: (cleanup: () => Promise<void>) => cleanups.defer(cleanup) });

const load = (page: Page, origin: string, port: number) =>
  loadPackage({ goto: page.goto.bind(page), run: page.evaluate.bind(page) }, origin, `ws://127.0.0.1:${port}`);

/** Opens a store whose function `ice` gives other credentials at each call. */
const open = (page: Page, name: string, invitation?: string) =>
  page.evaluateHandle(
    async ([name, invitation]) => {
      const seen = { users: [] } as unknown as Seen;
      window.RTCPeerConnection = class extends RTCPeerConnection {
        constructor(configuration?: RTCConfiguration) {
          super(configuration);
          seen.users.push(configuration?.iceServers?.[0]?.username);
        }
      };
      let calls = 0;
      const ice = async () => [{ urls: 'turn:127.0.0.1:9', username: `${name} ${++calls}`, credential: 'secret' }];
      const options = { relays, ice };
      seen.store = await (invitation ? GossipStore.join(invitation, options) : GossipStore.open('notes', options));
      return seen;
    },
    [name, invitation],
  );

test('a function renews TURN credentials, and a tab with others reopens nothing', async ({ newContext, relay }) => {
  await using cleanups = new AsyncDisposableStack();
  const origin = await serve(cleanups);
  const newPage = async (context?: Awaited<ReturnType<typeof newContext>>) => {
    const page = await (context ?? (await newContext({}))).newPage();
    await load(page, origin, relay.port);
    return page;
  };
  const page = await newPage();
  let sockets = 0;
  page.on('websocket', () => (sockets += 1));
  const ada = await open(page, 'Ada');
  const invitation = await ada.evaluate(({ store }) => store.link({ uses: 5 }));
  const usersAfterJoin = async (name: string) => {
    const guest = await open(await newPage(), name, invitation);
    await expect.poll(() => guest.evaluate(({ store }) => store.status.network), { timeout: 30_000 }).toBe('direct');
    await guest.evaluate(({ store }) => store.close());
    return ada.evaluate(({ users }) => [...new Set(users.splice(0))]);
  };
  expect(await usersAfterJoin('Ben')).toEqual(['Ada 1']);

  const before = sockets;
  const tab = await open(await newPage(page.context()), 'second tab');
  await tab.evaluate(({ store }) => store.set('key', 1).then(() => store.close()));
  expect(sockets).toBe(before);
});

test('a refused local network is named in the error of the relay', async ({ playwright, relay }) => {
  await using cleanups = new AsyncDisposableStack();
  const origin = await serve(cleanups);
  const asPublic = `--ip-address-space-overrides=127.0.0.1:${new URL(origin).port}=public`;
  const browser = await playwright.chromium.launch({
    executablePath: findChromium(),
    args: [...CHROMIUM_FLAGS, asPublic],
  });
  cleanups.defer(() => browser.close());
  const context = await browser.newContext();
  // This refuses all other permissions.
  await context.grantPermissions([]);
  const page = await context.newPage();
  await load(page, origin.replace('localhost', '127.0.0.1'), relay.port);
  const store = await page.evaluateHandle(() => GossipStore.open('notes', { relays }));
  await expect
    .poll(() => store.evaluate(({ status }) => status.relays[0]?.error))
    .toMatch(/may not reach the local network/);
});
