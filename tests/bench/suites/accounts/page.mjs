/** A device of an account. All times are in milliseconds. */

import { GossipStore } from '@gossipstore/core';
import { Account } from '@gossipstore/core/account';
import { keyFor, valueFor } from '../durable/entries.mjs';

const relays = new URLSearchParams(location.search).getAll('relay');

let account;
let store;

/** Creates an account whose stores are all in their mailboxes. Returns its phrase. */
export async function createWithStores(count) {
  const { account, phrase } = await Account.create({ relays });
  for (let n = 0; n < count; n++) {
    const store = await GossipStore.open(`store ${n}`, { account });
    await store.set('key', 'value');
    await store.close();
  }
  await account.upload();
  return phrase;
}

export function timeToSignIn(phrase, count) {
  return timeOf(async () => {
    account = await Account.signIn({ relays, phrase });
    expectCount('listed stores', account.stores.current.length, count);
  });
}

export function timeToSignOutOthers(phrase, count) {
  return timeOf(async () => {
    let secured = 0;
    const { failed } = await account.signOutOthers({ phrase, onProgress: (done) => (secured = done) });
    expectCount('secured stores', secured - failed.length, count);
  });
}

/** Creates an account with one store, which is disconnected. Returns its phrase. */
export async function createWithStore(encrypt) {
  const { account, phrase } = await Account.create({ relays, encrypt });
  store = await GossipStore.open('bench', { account });
  if (store.status.storage.kind !== 'indexeddb') throw new Error('the store is not durable');
  await account.upload();
  await store.disconnect();
  return phrase;
}

export function timeToWriteEach(count) {
  return timeOf(async () => {
    for (let n = 0; n < count; n++) await store.set(keyFor(n), valueFor(n, 1));
  });
}

export function timeToWriteAll(count) {
  const entries = Array.from({ length: count }, (_, n) => [keyFor(n), valueFor(n)]);
  return timeOf(() => store.setMany(entries));
}

/** Opens the store of `createWithStore`. Returns the times until one value and all are read. */
export async function timesToRead(phrase, count) {
  const first = await timeOf(async () => {
    account = await Account.current({ relays });
    if (account.encrypted) await account.unlock({ phrase });
    store = await GossipStore.open('bench', { account });
    if ((await store.get(keyFor(count >> 1))).text !== valueFor(count >> 1).text) throw new Error('a value is wrong');
  });
  const rest = await timeOf(async () => {
    await store.disconnect();
    let found = 0;
    for await (const _ of store.entries()) found += 1;
    expectCount('entries', found, count);
  });
  return { first, all: first + rest };
}

async function timeOf(work) {
  const startedAt = performance.now();
  await work();
  return performance.now() - startedAt;
}

function expectCount(what, found, expected) {
  if (found !== expected) throw new Error(`found ${found} of ${expected} ${what}`);
}
