// An account brings a person's stores back when all devices are gone: by its phrase or its passkey.
import { readdirSync } from 'node:fs';
import type { AccountTab } from '../account-tab.ts';
import { expect, test } from '../devices.ts';
import { chromiumOnly } from '../world.ts';

/** The stores of the person, each with the person's role. */
const ROLES = { own: 'admin', adopted: 'admin', read: 'reader', written: 'writer', managed: 'admin' } as const;
const NAMES = Object.keys(ROLES) as (keyof typeof ROLES)[];
const JOINED = ['read', 'written', 'managed'] as const;

/** A valid phrase from the test vectors of BIP 39. */
const UNUSED_PHRASE = 'legal winner thank year wave sausage worth useful legal winner thank yellow';

const fileOf = (name: string) => `the file of ${name}. `.repeat(5_000);

async function fill(tab: AccountTab, name: string): Promise<void> {
  await tab.open(name);
  await tab.set(name, 'title', name);
  await tab.setFile(name, 'file', fileOf(name));
}

/** Returns the ids of a store and of the person's member in it. */
function idsOf(tab: AccountTab, name: string): Promise<string[]> {
  return tab.page.evaluate((name) => [window.storeOf(name).id, window.storeOf(name).me], name);
}

/** Gives the person the stores of `ROLES`. Then both devices are offline for good. */
async function createStores(tab: AccountTab, friend: AccountTab, options: { passkey?: boolean }) {
  await fill(tab, 'adopted');
  const ids: Record<string, string[]> = { adopted: await idsOf(tab, 'adopted') };
  const phrase = await tab.create({ name: 'Ada', ...options });
  await tab.page.evaluate(() => window.account.adopt('adopted'));
  await fill(tab, 'own');
  ids.own = await idsOf(tab, 'own');
  const join = async (name: (typeof JOINED)[number]) => {
    await fill(friend, name);
    await tab.join(name, await friend.invite(name, name === 'read' ? 'reader' : 'writer'));
    await tab.saved(name);
    ids[name] = await idsOf(tab, name);
  };
  await Promise.all(JOINED.map(join));
  const member = ids.managed?.[1] as string;
  await friend.page.waitForFunction((id) => window.storeOf('managed').members.get(id), member);
  await friend.page.evaluate((id) => window.storeOf('managed').members.setRole(id, 'admin'), member);
  for (const name of JOINED) await friend.saved(name);
  await tab.upload();
  await friend.device.context.close();
  return { phrase, ids };
}

async function expectStores(tab: AccountTab, ids: Record<string, string[]>): Promise<void> {
  expect(await tab.storeNames()).toEqual([...NAMES].sort());
  expect(await tab.page.evaluate(() => window.account.name)).toBe('Ada');
  const check = async (name: keyof typeof ROLES) => {
    await tab.open(name);
    await tab.saved(name);
    expect(await idsOf(tab, name), name).toEqual(ids[name]);
    expect((await tab.storeStatus(name)).access, name).toBe(ROLES[name]);
    expect(await tab.get(name, 'title')).toBe(name);
    expect(await tab.getFile(name, 'file')).toBe(fileOf(name));
    // The relay takes a write only if the keys have come back, too.
    expect(await tab.set(name, 'later', 'value'), name).toMatch(name === 'read' ? /^NotAllowed/ : 'done');
    await tab.saved(name);
  };
  await Promise.all(NAMES.map(check));
}

/** Gives a tab a virtual authenticator, which confirms each request. */
async function addAuthenticator({ page }: AccountTab, { hasPrf }: { hasPrf: boolean }) {
  const cdp = await page.context().newCDPSession(page);
  await cdp.send('WebAuthn.enable');
  const verifies = { hasResidentKey: true, hasUserVerification: true, isUserVerified: true };
  await cdp.send('WebAuthn.addVirtualAuthenticator', {
    options: { protocol: 'ctap2', ctap2Version: 'ctap2_1', transport: 'internal', hasPrf, ...verifies },
  });
  return cdp;
}

test('the phrase alone brings back every store, member, role and file @quick', async ({ newDevice }) => {
  const lost = await newDevice();
  const { phrase, ids } = await createStores(lost, await newDevice(), {});
  await lost.device.context.close();

  const tab = await newDevice();
  expect(await tab.signIn({ phrase })).toBe('done');
  await expectStores(tab, ids);
});

test('the passkey alone brings back every store, member, role and file', async ({ browsers, newDevice }) => {
  chromiumOnly(browsers);
  const tab = await newDevice();
  const cdp = await addAuthenticator(tab, { hasPrf: true });
  const { phrase, ids } = await createStores(tab, await newDevice(), { passkey: true });
  const id = await tab.page.evaluate(() => window.account.id);
  // A virtual passkey loses its PRF when it is copied. So the tab stays, and all else is deleted.
  await tab.page.goto('about:blank');
  await cdp.send('Storage.clearDataForOrigin', { origin: new URL(tab.device.address).origin, storageTypes: 'all' });
  await tab.load();
  expect(await tab.stored()).toEqual([]);

  expect(await tab.signIn({ passkey: true })).toBe('done');
  await expectStores(tab, ids);
  expect(await tab.signIn({ phrase }), 'the phrase is for the same account').toBe('done');
  expect(await tab.page.evaluate(() => window.account.id)).toBe(id);
});

test('a passkey without PRF is refused, and the error names the phrase', async ({ browsers, newDevice }) => {
  chromiumOnly(browsers);
  const tab = await newDevice();
  await addAuthenticator(tab, { hasPrf: false });
  const create = () => window.outcomeOf(() => window.Account.create({ relays: window.relays, passkey: true }));
  expect(await tab.page.evaluate(create)).toMatch(/^PasskeyUnsupported: .*use the phrase/);
  // The authenticator has kept the passkey of that attempt.
  expect(await tab.signIn({ passkey: true })).toMatch(/^PasskeyUnsupported: .*use the phrase/);
  expect(await tab.stored()).toEqual([]);
});

test('a wrong phrase is refused, and creates nothing in the browser or at the relay', async ({ newDevice, relay }) => {
  const relayFiles = () => readdirSync(relay.folder, { recursive: true }).sort();
  const before = relayFiles();
  const tab = await newDevice();
  for (const phrase of [UNUSED_PHRASE, UNUSED_PHRASE.replace('yellow', 'year'), 'legal winner']) {
    expect(await tab.signIn({ phrase })).toMatch(/^NoSuchAccount: /);
  }
  expect(await tab.stored()).toEqual([]);
  expect(relayFiles()).toEqual(before);

  await tab.create();
  expect(await tab.stored(), 'an account shows in the browser').not.toEqual([]);
  expect(relayFiles(), 'an account shows at the relay').not.toEqual(before);
});

test('a page downloads the code of accounts only when it imports it', async ({ join }) => {
  /** Texts from the passkeys, the tabs and the word list. */
  const markers = ['gossipstore 1 passkey', 'gossipstore:account/turn', 'sausage'];
  const scripts: Promise<string>[] = [];
  const downloaded = async () => {
    const code = (await Promise.all(scripts)).join();
    return markers.filter((marker) => code.includes(marker));
  };
  const ada = await join('Ada', {
    setUp: async (page) => {
      page.on('response', (response) => response.url().endsWith('.js') && scripts.push(response.text()));
    },
  });
  await ada.add('milk');
  expect(await downloaded()).toEqual([]);
  await ada.page.evaluate(async () => void (await window.loadAccount()));
  await expect.poll(downloaded).toEqual(markers);
});
