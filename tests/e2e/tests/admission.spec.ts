// Relays that admit only some sites or users.
import type { GossipStore } from '@gossipstore/core';
import type { Page } from '@playwright/test';
import { issueToken, WITH_TOKENS } from '../token.ts';
import { expect, PEER_LEFT_EARLY, type Person, RELAY_NOT_REACHED, type TestFixtures, test } from '../world.ts';

declare global {
  interface Window {
    getToken(): Promise<string>;
    admitted: GossipStore;
  }
}

/** Opens a store as a person whose backend is `getToken`. */
async function signIn(join: TestFixtures['join'], name: string, getToken: () => string): Promise<Person> {
  const person = await join(name, {
    fragment: '#list=unused',
    expectedErrors: [RELAY_NOT_REACHED, PEER_LEFT_EARLY, /status of 401/],
    setUp: (page) =>
      page
        .context()
        .exposeFunction('getToken', getToken)
        .then(() => {}),
  });
  await open(person.page, person.line.port);
  return person;
}

function open(page: Page, port: number): Promise<void> {
  return page.evaluate(async (port) => {
    const options = {
      relays: [`ws://127.0.0.1:${port}`],
      secret: Uint8Array.from({ length: 32 }, (_, at) => at ** 3),
      token: window.getToken,
    };
    window.admitted = await window.GossipStore.open('notes', options);
  }, port);
}

const relayOf = ({ page }: Person) => page.evaluate(() => window.admitted.status.relays[0]);
const save = (page: Page, key: string) =>
  page.evaluate((key) => window.admitted.set(key, 1).then(() => window.admitted.synced()), key);

test.describe('with tokens', () => {
  test.use({ relayOption: WITH_TOKENS });

  test('a token is renewed on the same connection, also by the next leader', async ({ join }) => {
    const tokens: string[] = [];
    const ada = await signIn(join, 'Ada', () => tokens[tokens.push(issueToken('ada', 8)) - 1] as string);
    await save(ada.page, 'first');
    let sockets = 0;
    ada.page.on('websocket', () => (sockets += 1));
    const invitation = await ada.page.evaluate(() => window.admitted.link());
    const status = JSON.stringify(await ada.page.evaluate(() => window.admitted.status));
    const decoded = Buffer.from(invitation.replace(/^.*?:/, ''), 'base64url').toString('latin1');
    expect(invitation + decoded + status).not.toContain(tokens[0]?.split('.')[2]);

    // The first token has expired by then.
    await expect.poll(() => tokens.length, { timeout: 30_000 }).toBeGreaterThan(2);
    await save(ada.page, 'second');
    expect(sockets).toBe(0);

    const tab = await ada.newTab();
    await open(tab, ada.line.port);
    await ada.page.close();
    await save(tab, 'third');
    const ben = await signIn(join, 'Ben', () => issueToken('ben'));
    await expect.poll(() => ben.page.evaluate(() => window.admitted.size)).toBe(3);
  });

  test('a store works locally and names the remedy until it gets a good token', async ({ join }) => {
    let backend = (): string => {
      throw new Error('the login has ended');
    };
    const ada = await signIn(join, 'Ada', () => backend());
    await ada.page.evaluate(() => window.admitted.set('offline', 1));
    await expect.poll(() => relayOf(ada)).toMatchObject({ error: expect.stringContaining('the login has ended') });
    backend = () => issueToken('ada', 600, 'another service');
    await expect.poll(() => relayOf(ada)).toMatchObject({ refused: true, error: expect.stringContaining('`aud`') });
    expect(await ada.page.evaluate(() => window.admitted.status)).toMatchObject({ sync: 'offline', pending: 1 });
    backend = () => issueToken('ada');
    await save(ada.page, 'online');
    expect(await relayOf(ada)).not.toHaveProperty('refused');
  });

  test('`upload` shows the token only to the named relays, and moves no store', async ({ join }) => {
    const ada = await signIn(join, 'Ada', () => issueToken('ada'));
    const [result, listed] = await ada.page.evaluate(async () => {
      const relays = window.admitted.status.relays.map(({ address }) => address);
      const foreign = relays.map((relay) => relay.replace('127.0.0.1', 'localhost'));
      const stores = [window.admitted, await window.GossipStore.open('foreign', { relays: foreign })];
      for (const store of stores) await store.disconnect().then(() => store.set('key', 1).then(() => store.close()));
      return [await window.GossipStore.upload({ relays, token: window.getToken }), await window.GossipStore.list()];
    });
    const reason = expect.stringContaining('pass `token`');
    expect(result).toEqual({ uploaded: ['notes'], failed: [{ name: 'foreign', reason }] });
    expect(listed[0]).toEqual({ name: 'foreign', pending: 1, relays: [`ws://localhost:${ada.line.port}`] });
  });

  test('another tab cannot send the token to another relay', async ({ join }) => {
    const ada = await signIn(join, 'Ada', () => issueToken('ada'));
    const tab = await ada.newTab();
    await tab.evaluate(async () => {
      window.admitted = await window.GossipStore.open('notes', { relays: ['ws://127.0.0.1:1'] });
    });
    await save(tab, 'key');
    expect(await relayOf(ada)).toMatchObject({ address: `ws://127.0.0.1:${ada.line.port}` });
  });
});

test.describe('with other origins', () => {
  test.use({ relayOption: '--allow-origin=https://app.example.org' });

  test('a page is told the flag that admits it', async ({ join, origin }) => {
    const ada = await join('Ada', { expectedErrors: [RELAY_NOT_REACHED, /status of 401/] });
    const firstError = await ada.page.waitForFunction(() => window.gossipstore?.store.status.relays[0]?.error);
    expect(await firstError.jsonValue()).toContain(`--allow-origin ${origin}`);
  });
});
