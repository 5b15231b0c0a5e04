// A device and its tabs, with the calls of the account and of its stores.
import type { GossipStore, GossipStoreError, StoredFile } from '@gossipstore/core';
import type { Account, CreateOptions, Credentials, SignInOptions } from '@gossipstore/core/account';
import type { BrowserContext, Page } from '@playwright/test';
import { isAboutLostConnection } from './browsers.ts';
import type { Line } from './line.ts';

declare global {
  interface Window {
    loadAccount(): Promise<{ Account: typeof Account }>;
    Account: typeof Account;
    /** The account of the device, once it is signed in. */
    account: Account;
    relays: string[];
    /** Returns a store that the test has opened in this tab. */
    storeOf(name: string): GossipStore;
    /** Keeps a store for `storeOf`. */
    keep(store: GossipStore): GossipStore;
    /** Returns the code and the message of a call's error, or `done`. */
    outcomeOf(call: () => unknown): Promise<string>;
  }
}

/** Runs in each page before its scripts. */
export function prepareTab(relay: string): void {
  const stores = new Map<string, GossipStore>();
  window.relays = [relay];
  window.storeOf = (name) => stores.get(name) as GossipStore;
  window.keep = (store) => {
    // Without a listener, the errors that tests cause would go to the console.
    store.addEventListener('error', () => {});
    stores.set(store.name, store);
    return store;
  };
  window.outcomeOf = async (call) => {
    try {
      await call();
      return 'done';
    } catch (error) {
      return `${(error as GossipStoreError).code}: ${(error as GossipStoreError).message}`;
    }
  };
}

/** A browser with its own line to the relay. */
export class Device {
  readonly errors: string[] = [];

  constructor(
    readonly context: BrowserContext,
    readonly line: Line,
    readonly address: string,
  ) {
    context.on('weberror', (error) => this.#recordError(String(error.error().stack)));
    context.on('console', (message) => message.type() === 'error' && this.#recordError(message.text()));
  }

  async newTab(): Promise<AccountTab> {
    const tab = new AccountTab(await this.context.newPage(), this);
    await tab.load();
    return tab;
  }

  #recordError(text: string): void {
    // A relay answers a device that was signed out with 403.
    if (!isAboutLostConnection(text) && !text.includes('status of 403')) this.errors.push(text);
  }
}

/** A tab of the test page. Stores are named as in `GossipStore.open`. */
export class AccountTab {
  constructor(
    readonly page: Page,
    readonly device: Device,
  ) {}

  /** Loads the page anew, with the account that the device has. */
  async load(): Promise<void> {
    await this.page.goto('about:blank');
    await this.page.goto(this.device.address);
    await this.page.waitForFunction(() => window.gossipstore !== undefined);
    await this.page.evaluate(async () => {
      window.Account = (await window.loadAccount()).Account;
      window.account = (await window.Account.current({ relays: window.relays })) as Account;
    });
  }

  /** Cuts the device's line. Loading the page anew ends its direct connections. */
  async goOffline(): Promise<void> {
    this.device.line.cut();
    await this.load();
  }

  /** Creates an account, and returns its phrase. */
  create(options: Pick<CreateOptions, 'name' | 'passkey' | 'encrypt'> = {}): Promise<string> {
    return this.page.evaluate(async (options) => {
      const { account, phrase } = await window.Account.create({ relays: window.relays, ...options });
      window.account = account;
      return phrase;
    }, options);
  }

  /** Returns the outcome. */
  signIn(options: Pick<SignInOptions, 'phrase' | 'passkey'>): Promise<string> {
    const signIn = (given: typeof options) =>
      window.outcomeOf(async () => {
        window.account = await window.Account.signIn({ relays: window.relays, ...given });
      });
    return this.page.evaluate(signIn, options);
  }

  /** Returns the outcome. */
  unlock(credentials: Pick<Credentials, 'phrase'>): Promise<string> {
    return this.page.evaluate((given) => window.outcomeOf(() => window.account.unlock(given)), credentials);
  }

  lock(): Promise<void> {
    return this.page.evaluate(() => window.account.lock());
  }

  /** Returns the outcome. */
  signOut(): Promise<string> {
    return this.page.evaluate(() => window.outcomeOf(() => window.account.signOut()));
  }

  /** Returns the status of the account, or `undefined` if the device has none. */
  status(): Promise<string | undefined> {
    return this.page.evaluate(() => window.account?.status);
  }

  /** Returns the names in the account's list, sorted. */
  storeNames(): Promise<string[]> {
    return this.page.evaluate(() => window.account.stores.current.map(({ name }) => name).sort());
  }

  /** Opens a store: in the account, if the device has one. */
  open(name: string): Promise<void> {
    return this.page.evaluate(async (name) => {
      const { GossipStore, account, relays } = window;
      window.keep(await GossipStore.open(name, account ? { account } : { relays }));
    }, name);
  }

  /** Joins a store: with the account, if the device has one. */
  join(name: string, invitation: string): Promise<void> {
    const join = async ([name, invitation]: readonly [string, string]) => {
      window.keep(await window.GossipStore.join(invitation, { name, account: window.account }));
    };
    return this.page.evaluate(join, [name, invitation] as const);
  }

  /** Returns an invitation that the relay has been offered. */
  invite(name: string, role: 'reader' | 'writer'): Promise<string> {
    const invite = async ([name, role]: readonly [string, 'reader' | 'writer']) => {
      const link = await window.storeOf(name).link({ role });
      await window.storeOf(name).synced();
      return new URLSearchParams(new URL(link).hash.slice(1)).get('join') as string;
    };
    return this.page.evaluate(invite, [name, role] as const);
  }

  /** Writes a value, and returns the outcome. */
  set(name: string, key: string, value: string): Promise<string> {
    const set = ([name, key, value]: readonly [string, string, string]) =>
      window.outcomeOf(() => window.storeOf(name).set(key, value));
    return this.page.evaluate(set, [name, key, value] as const);
  }

  /** Writes a text as a file. */
  setFile(name: string, key: string, text: string): Promise<void> {
    const set = async ([name, key, text]: readonly [string, string, string]) => {
      await window.storeOf(name).set(key, new Blob([text]));
    };
    return this.page.evaluate(set, [name, key, text] as const);
  }

  get(name: string, key: string): Promise<unknown> {
    return this.page.evaluate(async ([name, key]) => await window.storeOf(name).get(key), [name, key] as const);
  }

  /** Returns the text of a file. */
  getFile(name: string, key: string): Promise<string> {
    const get = async ([name, key]: readonly [string, string]) =>
      new Response(((await window.storeOf(name).get(key)) as StoredFile).stream()).text();
    return this.page.evaluate(get, [name, key] as const);
  }

  /** Waits until a store has arrived, and a mailbox has all of its writes. */
  async saved(name: string): Promise<void> {
    await this.page.evaluate((name) => window.storeOf(name).synced(), name);
    await this.page.waitForFunction(
      (name) => {
        const { pending, mailboxes, access } = window.storeOf(name).status;
        return access === 'reader' || (pending === 0 && mailboxes.some(({ state }) => state === 'saved'));
      },
      name,
      { polling: 20 },
    );
  }

  /** Waits until the mailboxes have the account's list and all of its stores. */
  upload(): Promise<void> {
    return this.page.evaluate(() => window.account.upload());
  }

  storeStatus(name: string): Promise<GossipStore['status']> {
    return this.page.evaluate((name) => window.storeOf(name).status, name);
  }

  /**
   * Returns the names of the origin's databases, storage keys and caches. It leaves out the
   * database `gossipstore`, which all stores share: `log-rotation.ts` keeps random marks there.
   */
  stored(): Promise<string[]> {
    return this.page.evaluate(async () => {
      const names = (await indexedDB.databases())
        .map(({ name }) => String(name))
        .filter((name) => name !== 'gossipstore');
      return [...names, ...Object.keys(localStorage), ...Object.keys(sessionStorage), ...(await caches.keys())];
    });
  }
}
