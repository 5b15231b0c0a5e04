/** One person with three devices, a friend and a thief. The model is a list of resolved writes. */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { GossipStore, type GossipStoreError } from '@gossipstore/core';
import type { Account } from '@gossipstore/core/account';
import { expect } from 'vitest';
import type { DeviceOptions, Relay } from '../accounts.js';
import { arm, copyDevice, hasCrashed } from './crashes.js';

export const ACTIONS = ['signIn', 'write', 'writeOffline', 'join', 'adopt', 'steal', 'lockOut', 'signOut'] as const;

export interface Step {
  readonly action: (typeof ACTIONS)[number];
  readonly device: number;
  /** After how many steps of the call the device crashes. */
  readonly crashesAfter?: number | undefined;
}

interface Device {
  options: DeviceOptions;
  account?: Account | undefined;
}

const CANARY = 'canary';

export class World {
  readonly #Account: typeof Account;
  readonly #relay: Relay;
  readonly #secret = crypto.getRandomValues(new Uint8Array(32));
  readonly #devices: Device[];
  readonly #closing: { close(): Promise<void> }[] = [];
  /** The resolved writes: the id of the store, its member and its role, and the key. */
  readonly #writes: { id: string; me: string; access: string; key: string }[] = [];
  /** The copies of stolen devices, and whether a lock-out has ended after the theft. */
  readonly #thieves: { options: DeviceOptions; isLockedOut: boolean }[] = [];
  #count = 0;

  constructor(AccountClass: typeof Account, relay: Relay) {
    this.#Account = AccountClass;
    this.#relay = relay;
    this.#devices = [0, 1, 2].map(() => ({ options: relay.device() }));
  }

  async run({ action, device: number, crashesAfter = Infinity }: Step): Promise<void> {
    const device = this.#devices[number] as Device;
    // The last device is encrypted.
    const signIn = () => this.#signIn(device, number === 2);
    if (action !== 'signIn' && device.account?.status !== 'signed-in' && device.account?.status !== 'signed-out')
      await signIn();
    const copy = this.#relay.device();
    const { directory } = device.options.storage;
    const disarm = arm(directory, crashesAfter, copy.storage.directory);
    const done = action === 'signIn' ? signIn() : this[action](device);
    const error = await done.then(
      () => undefined,
      (error: GossipStoreError) => error,
    );
    disarm();
    if (hasCrashed(directory)) {
      await device.account?.close();
      device.options = copy;
      device.account = await this.#Account.current(copy);
      if (action === 'signOut' && !device.account) expect(filesOf(copy), 'files after signing out').toEqual([]);
    } else if (error && !this.#isExcused(error, device)) throw error;
  }

  async write(device: Device, isOffline = false): Promise<void> {
    const store = await GossipStore.open(`${CANARY} ${this.#count % 2}`, { account: device.account });
    await this.#writeTo(device, store, isOffline);
  }

  writeOffline(device: Device): Promise<void> {
    return this.write(device, true);
  }

  async join(device: Device): Promise<void> {
    const friend = await GossipStore.open('plan', this.#relay.device());
    const link = await friend.link().finally(() => friend.synced().then(() => friend.close()));
    const store = await GossipStore.join(link, { account: device.account });
    await store.synced();
    await this.#writeTo(device, store, false);
  }

  async adopt(device: Device): Promise<void> {
    const name = `old ${this.#count}`;
    await this.#writeTo(device, await GossipStore.open(name, { storage: device.options.storage }), false, 'plain');
    await device.account?.adopt(name);
  }

  async steal(device: Device): Promise<void> {
    const options = this.#relay.device();
    await device.account?.close();
    copyDevice(device.options.storage.directory, options.storage.directory);
    this.#thieves.push({ options, isLockedOut: false });
  }

  async lockOut(device: Device): Promise<void> {
    const { failed } = await (device.account as Account).signOutOthers({ secret: this.#secret });
    if (failed[0]) throw failed[0].error;
    for (const thief of this.#thieves) thief.isLockedOut = true;
  }

  async signOut(device: Device): Promise<void> {
    await this.#adoptAll(device);
    await device.account?.signOut();
    expect(filesOf(device.options), 'files after signing out').toEqual([]);
  }

  /** Lets all devices sign in and out. Then the root alone has to bring everything back. */
  async check(): Promise<void> {
    for (const [number, device] of this.#devices.entries()) {
      if (filesOf(device.options).length === 0) continue;
      await this.#signIn(device, number === 2);
      await this.#adoptAll(device);
      await device.account?.upload();
      await device.account?.close();
      const bytes = Buffer.concat(filesOf(device.options).flatMap((file) => [Buffer.from(file), readFileSync(file)]));
      expect(bytes.includes(Buffer.from(this.#secret)), 'the root is stored').toBe(false);
      if (number === 2) expect(bytes.includes(CANARY), 'a canary is stored').toBe(false);
    }
    const account = await this.#signIn({ options: this.#relay.device() }, false);
    await account.signOutOthers({ secret: this.#secret, resume: true });
    const stores = await this.#openAll(account);
    for (const { id, me, access, key } of this.#writes) {
      const store = stores.find((store) => store.id === id && store.me === me);
      await store?.synced();
      expect([store?.status.access, await store?.get(key)], `the write ${key} is lost`).toEqual([access, key]);
    }
    for (const store of stores) await store.set('news', true);
    await account.upload();
    for (const { options } of this.#thieves.filter(({ isLockedOut }) => isLockedOut)) await this.#checkThief(options);
  }

  async close(): Promise<void> {
    await Promise.allSettled(this.#closing.map((one) => one.close()));
  }

  async #checkThief(options: DeviceOptions): Promise<void> {
    const account = await this.#Account.current(options);
    if (account) this.#closing.push(account);
    if (!account || account.status === 'locked') return;
    for (const store of await this.#openAll(account)) {
      const error = await store.synced().catch(({ code }) => code);
      expect([error, await store.get('news')], 'the thief reads').toEqual(['LockedOut', undefined]);
    }
  }

  async #signIn(device: Device, encrypt: boolean): Promise<Account> {
    device.account = await this.#Account.signIn({ ...device.options, secret: this.#secret, create: true, encrypt });
    this.#closing.push(device.account);
    return device.account;
  }

  #openAll(account: Account): Promise<GossipStore[]> {
    return Promise.all(account.stores.current.map(({ name }) => GossipStore.open(name, { account })));
  }

  /** The docs say to repeat an interrupted adoption. */
  async #adoptAll({ account, options }: Device): Promise<void> {
    for (const { name } of await GossipStore.list({ storage: options.storage })) await account?.adopt(name);
  }

  async #writeTo({ options }: Device, store: GossipStore, isOffline: boolean, text = CANARY): Promise<void> {
    const key = `${text} ${this.#count++}`;
    if (isOffline) await store.disconnect();
    await store.set(key, key);
    const { id, me } = store;
    // A step in the background may have crashed the device. A real one would not have got this far.
    if (!hasCrashed(options.storage.directory))
      this.#writes.push({ id, me, key, access: store.name.startsWith('plan') ? 'writer' : 'admin' });
    await store.close();
  }

  /** A device that is signed out may refuse, and two devices may have added one name. */
  #isExcused({ code }: GossipStoreError, { account }: Device): boolean {
    return code === 'NameTaken' || (account?.status === 'signed-out' && ['LockedOut', 'UnsavedWrites'].includes(code));
  }
}

function filesOf({ storage: { directory } }: DeviceOptions): string[] {
  const entries = existsSync(directory) ? readdirSync(directory, { recursive: true, withFileTypes: true }) : [];
  return entries.filter((entry) => entry.isFile()).map((entry) => join(entry.parentPath, entry.name));
}
