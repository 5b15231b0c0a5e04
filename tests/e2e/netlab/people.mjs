// The usual scene of the laboratory: Ada and Ben, each behind a router.
import { Tab } from './tab.mjs';

/** 50 Mbit/s. The round trip is 50 ms to the server and 100 ms between two homes. */
export const LINE = { delayMs: 25 };

/**
 * @typedef {object} Scene
 * @property {import('./router.mjs').RouterOptions[]} [routers] Ada's and Ben's, or one for both.
 * @property {object} [options] For both stores. By default they use a new relay and no mailbox.
 * @property {string} [site] The library; see `Tab.launch`.
 * @property {'chromium' | 'firefox'} [browser] Ben's browser.
 * @property {(ada: Tab, ben: Tab) => Promise<unknown>} [before] Runs before Ben opens the store.
 */

/**
 * Opens the store for Ada, then for Ben. Returns both, and Ben's router, computer and time.
 * @param {import('./network.mjs').Network} network
 * @param {Scene} scene
 */
export async function openPair(network, { routers = [{}, {}], options, site, browser, before } = {}) {
  const storeOptions = { mailbox: false, relays: options?.relays ?? [await network.startRelay()], ...options };
  const adaRouter = network.router({ line: LINE, ...routers[0] });
  const router = routers[1] ? network.router({ line: LINE, ...routers[1] }) : adaRouter;
  const computer = router.computer();
  const [ada, ben] = await Promise.all([
    Tab.launch(network, adaRouter.computer(), { site }),
    Tab.launch(network, computer, { site, browser }),
  ]);
  await ada.open(storeOptions);
  const invitation = await ada.page.evaluate(() => window.gossipstore.store.link());
  await before?.(ada, ben);
  return { ada, ben, router, computer, openedAt: await ben.open({ ...storeOptions, invitation }) };
}
