// A tab in the laboratory that writes, and records when the writes of others arrive. All hosts
// share one clock.
import { PACKAGE_DIST } from '../../../scripts/paths.mjs';
import { openBrowser } from './browser.mjs';

/** How long a tab waits for anything, in milliseconds. Only a failure takes so long. */
const TIMEOUT_MS = 60_000;

export class Tab {
  /** @param {import('@playwright/test').Page} page */
  constructor(page) {
    this.page = page;
  }

  /**
   * Starts a browser on a computer, and imports `index.js` of `site`.
   * @param {{ site?: string, browser?: 'chromium' | 'firefox' }} options
   */
  static async launch(network, computer, { site = PACKAGE_DIST, browser } = {}) {
    const page = await openBrowser(network, computer, site, browser);
    const tab = new Tab(page);
    await tab.#load();
    return tab;
  }

  /** Uses the library once and loads the page again, so that the browser's caches are filled. */
  async warmUp() {
    await this.page.evaluate(async () => void (await window.library.GossipStore.open('earlier', { relays: [] })));
    await this.#load();
  }

  /** Opens the store, or joins it if there is an invitation. Returns the time of the call. */
  open(options) {
    return this.page.evaluate(async ({ invitation, ...options }) => {
      const { GossipStore } = window.library;
      const calledAt = Date.now();
      const store = await (invitation
        ? GossipStore.join(invitation, options)
        : GossipStore.open('list', { secret: Uint8Array.from({ length: 32 }, (_, at) => at ** 3), ...options }));
      Object.assign(window, { gossipstore: { store }, arrivals: [], statuses: [] });
      void (async () => {
        for await (const { origin } of store.changes({ prefix: 'beat/' })) {
          if (origin === 'remote') window.arrivals.push(Date.now());
        }
      })();
      store.addEventListener('status', () => window.statuses.push({ at: Date.now(), ...store.status }));
      return calledAt;
    }, options);
  }

  /** Writes a small value at intervals, for as long as the tab lives. */
  keepWriting(intervalMs) {
    return this.page.evaluate((intervalMs) => {
      const key = `beat/${crypto.randomUUID()}`;
      setInterval(() => window.gossipstore.store.set(key, Date.now()), intervalMs);
    }, intervalMs);
  }

  /** Writes random values of 10,000 bytes each. */
  fill(count) {
    return this.page.evaluate((count) => {
      const entry = (_, n) => [`value/${n}`, crypto.getRandomValues(new Uint8Array(10_000))];
      return window.gossipstore.store.setMany(Array.from({ length: count }, entry));
    }, count);
  }

  /** @returns {Promise<import('@gossipstore/core').Status>} */
  status() {
    return this.page.evaluate(() => window.gossipstore.store.status);
  }

  /**
   * Returns all states since the store was opened.
   * @returns {Promise<(import('@gossipstore/core').Status & { at: number })[]>}
   */
  statuses() {
    return this.page.evaluate(() => window.statuses);
  }

  /** Returns the time of the first arrival after a time. */
  waitForArrival(time, timeout = TIMEOUT_MS) {
    return this.#waitFor((time) => window.arrivals.find((at) => at > time), time, timeout);
  }

  /** Returns the longest time between two arrivals that ended after a time, in milliseconds. */
  async longestSilence(after = 0) {
    const arrivals = await this.page.evaluate(() => window.arrivals);
    return Math.max(0, ...arrivals.slice(1).map((at, before) => (at > after ? at - arrivals[before] : 0)));
  }

  /** Returns the time at which the store has all values of so many entries. */
  waitForEntries(count, timeout = TIMEOUT_MS) {
    const isComplete = (count) => {
      const { size, status } = window.gossipstore.store;
      return size >= count && !status.storage.missing && Date.now();
    };
    return this.#waitFor(isComplete, count, timeout);
  }

  /**
   * Waits until an attempt to connect directly has ended for each of so many peers.
   * @returns {Promise<import('@gossipstore/core').PeerStatus[]>}
   */
  waitForPaths(count = 1, timeout = TIMEOUT_MS) {
    const settled = (count) => {
      const { peers } = window.gossipstore.store.status;
      const isTrying = (peer) => peer.unresponsive || /being tried|waiting for/.test(peer.relayedBecause);
      return peers.length === count && !peers.some(isTrying) && peers;
    };
    return this.#waitFor(settled, count, timeout);
  }

  async #load() {
    await this.page.goto('http://localhost/index.js');
    await this.page.evaluate(async () => {
      window.library = await import(`${location.origin}/index.js`);
    });
  }

  async #waitFor(condition, argument, timeout) {
    const result = await this.page
      .waitForFunction(condition, argument, { polling: 10, timeout })
      .catch(async (error) => {
        error.message += `\n${JSON.stringify(await this.status())}`;
        throw error;
      });
    return result.jsonValue();
  }
}
