// After `signOutOthers`, a stolen profile is of no use, even with a modified client.
//
// An honest client stops when it learns that it was signed out, which would prove nothing.
// So the thief's client takes its answers from a copy of the relay from before the lock-out, and
// believes that it is still the owner. It sends each request to the real relay, too.
import { cpSync } from 'node:fs';
import { join } from 'node:path';
import { freePort } from '../../../scripts/relay.mjs';
import type { AccountTab } from '../account-tab.ts';
import { expect, test } from '../devices.ts';
import { chromiumOnly, Relay } from '../world.ts';

const STORE = 'diary';

/** The actions of requests, and the flag of a denied list; see section 7 of `core/PROTOCOL.md`. */
const ACTIONS = { list: 1, put: 3, read: 7 };
const DENIED = 2;

/** A request of the modified client, with the answer of the real relay. */
interface Attempt {
  action: number;
  status: number;
  /** The first byte of the answer. */
  flags: number;
}

declare global {
  interface Window {
    attempts: Attempt[];
  }
}

/** Makes the page send each request to this port first, and record the answer. */
function sendCopies(port: number): void {
  /** After the version, the access key, the store, the signer, and a time of five bytes. */
  const actionOffset = 1 + 32 + 16 + 16 + 5;
  const { fetch } = window;
  window.attempts = [];
  window.fetch = async (input, options) => {
    if (options?.method === 'POST') {
      const answer = await fetch(`http://127.0.0.1:${port}/mailbox`, { method: 'POST', body: options.body ?? null });
      const [flags = 0] = new Uint8Array(await answer.arrayBuffer());
      const action = new Uint8Array(options.body as ArrayBuffer)[actionOffset] as number;
      window.attempts.push({ action, status: answer.status, flags });
    }
    return fetch(input, options);
  };
}

/** Returns the real relay's answers to the requests of one kind that some work causes. */
async function answersTo(thief: AccountTab, action: number, work: () => Promise<unknown>): Promise<string[]> {
  await thief.page.evaluate(() => window.attempts.splice(0));
  await work();
  await thief.saved(STORE);
  const attempts = (await thief.page.evaluate(() => window.attempts)).filter((attempt) => attempt.action === action);
  const isDenied = ({ status, flags }: Attempt) => status === 403 || (action === ACTIONS.list && flags & DENIED);
  return [...new Set(attempts.map((attempt) => (isDenied(attempt) ? 'denied' : `status ${attempt.status}`)))];
}

async function signOutOthers(tab: AccountTab, phrase: string): Promise<void> {
  expect(await tab.page.evaluate((phrase) => window.account.signOutOthers({ phrase }), phrase)).toMatchObject({
    failed: [],
  });
}

test('a stolen profile with a modified client can neither write, nor invite, nor read anything new', async ({
  browsers,
  newDevice,
  newFolder,
  relay,
}) => {
  chromiumOnly(browsers);
  const laptop = await newDevice();
  const phrase = await laptop.create();
  await laptop.open(STORE);
  await laptop.set(STORE, 'old', 'known');
  for (const key of ['first file', 'second file']) await laptop.setFile(STORE, key, key.repeat(20_000));
  await laptop.upload();
  await laptop.load();

  const profile = newFolder();
  const phone = await newDevice({ profile });
  expect(await phone.signIn({ phrase })).toBe('done');
  await phone.open(STORE);
  await phone.saved(STORE);
  await phone.device.context.close();

  const stolen = newFolder();
  cpSync(profile, stolen, { recursive: true });
  const relayFolder = newFolder();
  cpSync(relay.folder, relayFolder, { recursive: true });
  const formerRelay = new Relay(await freePort(), join(relayFolder, 'relay.key'), []);
  await formerRelay.start();
  try {
    const thief = await newDevice({
      profile: stolen,
      port: formerRelay.port,
      setUp: ({ context }) => context.addInitScript(sendCopies, relay.port),
    });
    await thief.open(STORE);
    await thief.saved(STORE);

    await test.step('before the lock-out, the relay obeys the modified client', async () => {
      expect(await answersTo(thief, ACTIONS.put, () => thief.set(STORE, 'early', 'forged'))).toEqual(['status 200']);
      expect(await answersTo(thief, ACTIONS.read, () => thief.getFile(STORE, 'first file'))).toEqual(['status 200']);
    });

    await signOutOthers(laptop, phrase);
    await laptop.open(STORE);
    await laptop.set(STORE, 'new', 'secret');
    await laptop.saved(STORE);

    let invitation = '';
    await test.step('after it, the relay denies all', async () => {
      expect(await answersTo(thief, ACTIONS.put, () => thief.set(STORE, 'late', 'forged'))).toEqual(['denied']);
      expect(await answersTo(thief, ACTIONS.read, () => thief.getFile(STORE, 'second file'))).toEqual(['denied']);
      const invite = async () => {
        invitation = await thief.invite(STORE, 'writer');
        await thief.set(STORE, 'after inviting', 'forged');
      };
      expect(await answersTo(thief, ACTIONS.list, invite)).toEqual(['denied']);
      expect((await thief.storeStatus(STORE)).access, 'the client has noticed nothing').toBe('admin');
    });
    await thief.device.context.close();

    await test.step('the invitation lets nobody in', async () => {
      const accomplice = await newDevice();
      await accomplice.join(STORE, invitation);
      const problem = async () => JSON.stringify((await accomplice.storeStatus(STORE)).mailboxes);
      await expect.poll(problem).toMatch(/does not know the invitation|has ended|has yet to accept/);
      expect(await accomplice.get(STORE, 'old')).toBeUndefined();
    });
  } finally {
    await formerRelay.stop();
  }

  await test.step('with the real answers and the owner online, the profile gets nothing new', async () => {
    const thief = await newDevice({ profile: stolen });
    await thief.open(STORE);
    await expect.poll(async () => (await thief.storeStatus(STORE)).access).toBe('signed-out');
    await laptop.set(STORE, 'newer', 'secret');
    await laptop.saved(STORE);
    const read = (tab: AccountTab, keys: string[]) => Promise.all(keys.map((key) => tab.get(STORE, key)));
    expect(await read(thief, ['old', 'late', 'new', 'newer'])).toEqual(['known', 'forged', undefined, undefined]);
    expect(await read(laptop, ['early', 'late', 'after inviting'])).toEqual(['forged', undefined, undefined]);
    const counts = await laptop.page.evaluate((name) => {
      const { current, invitations } = window.storeOf(name).members;
      return { members: current.length, invitations: invitations.length };
    }, STORE);
    expect(counts).toEqual({ members: 1, invitations: 0 });
  });
});

test('an honest device that was offline signs in again, and its writes arrive', async ({ newDevice }) => {
  const laptop = await newDevice();
  const phrase = await laptop.create();
  await laptop.open(STORE);
  await laptop.upload();
  const tablet = await newDevice();
  expect(await tablet.signIn({ phrase })).toBe('done');
  await tablet.open(STORE);
  await tablet.saved(STORE);
  await tablet.goOffline();
  await tablet.open(STORE);
  await tablet.set(STORE, 'offline', 'written');
  await tablet.setFile(STORE, 'file', 'written'.repeat(20_000));

  await signOutOthers(laptop, phrase);
  await laptop.set(STORE, 'new', 'secret');
  await laptop.saved(STORE);
  tablet.device.line.restore();
  await tablet.load();
  await tablet.open(STORE);
  await expect.poll(() => tablet.status()).toBe('signed-out');
  await expect.poll(async () => (await tablet.storeStatus(STORE)).access).toBe('signed-out');
  expect(await tablet.get(STORE, 'new')).toBeUndefined();
  expect(await laptop.get(STORE, 'offline')).toBeUndefined();

  expect(await tablet.signIn({ phrase })).toBe('done');
  await expect.poll(() => laptop.get(STORE, 'offline')).toBe('written');
  expect(await laptop.getFile(STORE, 'file')).toBe('written'.repeat(20_000));
  await expect.poll(() => tablet.get(STORE, 'new')).toBe('secret');
  expect([await laptop.status(), await tablet.status()]).toEqual(['signed-in', 'signed-in']);
});
