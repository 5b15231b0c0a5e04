// Tests a shared list and the offline board in Safari's engine. The list syncs through the relay,
// because WebKitGTK has no WebRTC.
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { DEMO_DIST, relayBinary, TEST_PAGE_DIST } from '../../../scripts/paths.mjs';
import { freePort, startRelay } from '../../../scripts/relay.mjs';
import { serve } from '../../../scripts/serve.mjs';
import { asOwner, invitationToList, newSecret } from '../invitation.mjs';
import { WebKit } from './browser.mjs';
import { newFolder, newProfile } from './page.mjs';

const TIMEOUT = { timeout: 120_000 };
const ENTER = '\uE007';

/** A relay that can be stopped and started again with the same address. */
class Relay {
  #options;
  #running;

  static async start(t) {
    const relay = new Relay();
    const binary = process.env.GOSSIPSTORE_RELAY ?? relayBinary('dev');
    relay.#options = { binary, port: await freePort(), identity: join(newFolder(), 'relay.key') };
    t.after(() => relay.stop());
    await relay.restart();
    return relay;
  }

  async restart() {
    this.#running = await startRelay(this.#options);
  }

  get address() {
    return this.#running.address;
  }

  async stop() {
    await this.#running?.stop();
  }
}

/** A user with one page in a separate browser. */
class Person {
  #browser;

  constructor(browser) {
    this.#browser = browser;
  }

  static async join(t, url, name) {
    const browser = await WebKit.start(newProfile());
    t.after(() => browser.close());
    const person = new Person(browser);
    await browser.goto(url);
    await person.waitUntil('the store is open', () => window.gossipstore !== undefined);
    if (name !== undefined) await browser.type('#own-name', name + ENTER);
    return person;
  }

  /** Waits until a condition holds in the page. */
  async waitUntil(description, condition, ...args) {
    const isMet = await this.#browser.run(
      `async (args) => {
        const deadline = Date.now() + 40_000;
        while (!(await (${condition})(...args))) {
          if (Date.now() > deadline) return false;
          await new Promise((resolve) => setTimeout(resolve, 50));
        }
        return true;
      }`,
      args,
    );
    if (!isMet) assert.fail(`timed out while waiting until ${description}: ${JSON.stringify(await this.#diagnose())}`);
  }

  /** Returns how far the page has come. WebKit's driver has no console log. */
  #diagnose() {
    return this.#browser.run(async () => {
      const noAnswer = new Promise((resolve) => setTimeout(resolve, 2_000, 'no answer'));
      return {
        text: document.querySelector('main').textContent,
        loaded: performance.getEntriesByType('resource').map(({ name }) => name),
        locks: await Promise.race([navigator.locks.query(), noAnswer]),
        databases: await Promise.race([indexedDB.databases(), noAnswer]),
        status: window.gossipstore?.store.status,
      };
    });
  }

  async add(text) {
    await this.#browser.type('#new-text', text + ENTER);
    await this.waitForTexts(text);
  }

  async edit(text) {
    await this.#browser.click('#list .row .text');
    await this.#browser.run(() => document.querySelector('.row .editor').select());
    await this.#browser.type('.row .editor', text + ENTER);
    await this.waitForTexts(text);
  }

  waitForTexts(...texts) {
    const showsAll = (expected) => {
      const shown = Array.from(document.querySelectorAll('#list .row .text'), ({ textContent }) => textContent);
      return expected.every((text) => shown.includes(text));
    };
    return this.waitUntil(`${texts} are in the list`, showsAll, texts);
  }

  waitForSync(others) {
    const isInSync = (others) => {
      const { peers, inSync } = document.querySelector('#badge').dataset;
      return peers === String(others) && inSync === 'true';
    };
    return this.waitUntil(`${others} others are in sync`, isInSync, others);
  }

  /** Likes the first card of the board, and waits until this is its number of likes, and saved. */
  async like(likes) {
    await this.waitUntil('the board is shown', () => document.querySelector('main button.like') !== null);
    await this.#browser.click('main button.like');
    const isSaved = (likes) =>
      Number(document.querySelector('main .like').textContent) === likes &&
      !window.gossipstore.store.status.storage.unsaved;
    await this.waitUntil(`the card has ${likes} likes`, isSaved, likes);
  }

  leave() {
    return this.#browser.goto('about:blank');
  }

  async reload() {
    await this.#browser.reload();
    await this.waitUntil('it is open', () => window.gossipstore);
  }
}

/**
 * Starts a relay and serves the test page. Returns the relay, a link to a new list, and one for its
 * owner.
 */
async function newList(t) {
  const relay = await Relay.start(t);
  const server = await serve(TEST_PAGE_DIST);
  t.after(() => server.close());
  const secret = newSecret();
  const url = `${server.origin}/#join=${await invitationToList(secret, [relay.address])}`;
  return { relay, url, ownersUrl: url + asOwner(secret) };
}

test('somebody who comes alone finds the last write of a page that was left', TIMEOUT, async (t) => {
  const { url, ownersUrl } = await newList(t);
  const ann = await Person.join(t, ownersUrl, 'Ann');
  await ann.waitUntil('the mailbox is read', () => window.gossipstore.store.status.mailboxes[0]?.state === 'saved');
  await ann.add('milk');
  await ann.leave();
  const ben = await Person.join(t, url, 'Ben');
  await ben.waitForTexts('milk');
});

test('two people share a list through the relay, also after they were apart', TIMEOUT, async (t) => {
  const { relay, url, ownersUrl } = await newList(t);
  const ann = await Person.join(t, ownersUrl, 'Ann');
  await ann.add('milk');
  const ben = await Person.join(t, url, 'Ben');
  await ben.waitForTexts('milk');
  await ben.add('bread');
  await ann.waitForTexts('milk', 'bread');
  for (const person of [ann, ben]) await person.waitForSync(1);
  await ben.waitUntil('Ann is there', () => document.querySelector('#people').textContent.includes('Ann'));

  await relay.stop();
  for (const person of [ann, ben]) {
    await person.waitUntil('they are offline', () => document.querySelector('#badge').dataset.network === 'offline');
  }
  await ann.edit('oat milk');
  await ben.edit('soy milk');
  await relay.restart();
  for (const person of [ann, ben]) {
    await person.waitUntil('there is a conflict', () => document.querySelector('#list .version') !== null);
    await person.waitForSync(1);
  }
});

test('the board starts and takes changes without a network', TIMEOUT, async (t) => {
  const server = await serve(DEMO_DIST);
  t.after(() => server.close().catch(() => {}));
  const ann = await Person.join(t, server.origin);
  await ann.like(6);
  await ann.waitUntil('the page is cached', async () => {
    await navigator.serviceWorker.ready;
    return navigator.serviceWorker.controller !== null;
  });
  await server.close();
  await ann.reload();
  await ann.like(7);
  await ann.reload();
  await ann.like(8);
});
