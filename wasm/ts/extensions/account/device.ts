/**
 * The stores that one device keeps for an account. Their names hold all that has to be readable
 * before unlocking:
 *
 *     gossipstore-account_[<scope>-]<id>_<salt>_<part>
 *
 * The salt is empty for a stored account without encryption. The *part* tells the stores apart:
 * - `list`: the account's own store, which lists the others;
 * - a *slot*: a listed store. The slot is a hash of its entry in the list (see `store-list.ts`);
 * - `leaving`: an empty store that exists while a sign-out deletes the others.
 */

import type { StorageOption } from '../../data/options.js';
import { ACCOUNT_PREFIX } from '../../data/values/account-names.js';
import { core, withStore } from './calls.js';

export const LIST = 'list';
const LEAVING = 'leaving';

/** The place of one account. */
export interface AccountLocation {
  readonly storage: StorageOption;
  /** The result of `checkScope`. */
  readonly scope: string;
}

export class Device implements AccountLocation {
  readonly storage: StorageOption;
  readonly scope: string;
  /** The id of the account. */
  readonly id: string;
  /** Makes the key for the disk differ from that of other devices. */
  readonly salt: string;

  constructor({ storage, scope }: AccountLocation, id: string, salt: string) {
    this.storage = storage;
    this.scope = scope;
    this.id = id;
    this.salt = salt;
  }

  /** Returns the account that is signed in. It first completes an interrupted deletion. */
  static async find(location: AccountLocation): Promise<Device | undefined> {
    for (const device of await Device.#withPart(location, (part) => part === LEAVING)) await device.#erase();
    return (await Device.#withPart(location, (part) => part === LIST))[0];
  }

  /** Returns the device of stores whose list the browser has lost. They may have unsent writes. */
  static async findRemains(location: AccountLocation, id: string): Promise<Device | undefined> {
    return (await Device.#withPart(location, () => true)).find((device) => device.id === id);
  }

  get isEncrypted(): boolean {
    return this.salt !== '' && this.storage !== 'memory';
  }

  nameOf(part: string): string {
    return `${ACCOUNT_PREFIX}${this.scope}${this.id}_${this.salt}_${part}`;
  }

  /** Returns the parts that are stored. */
  async parts(): Promise<string[]> {
    const prefix = this.nameOf('');
    const names = (await core.allNamesIn(this.storage)).filter((name) => name.startsWith(prefix));
    return names.map((name) => name.slice(prefix.length));
  }

  forget(part: string): Promise<void> {
    return core.forget(this.nameOf(part), this.storage, true);
  }

  /** Deletes all stores. After a crash, `find` does the rest. */
  async erase(): Promise<void> {
    const marker = { ...core.checkOpen(LEAVING, { storage: this.storage }), name: this.nameOf(LEAVING) };
    // Creating `leaving` can fail, as on a full disk. Then the list is deleted first. A device
    // without the list is not signed in, so a crash cannot leave it signed in with stores missing.
    await withStore(core.open(marker), async () => {}).catch(() => this.forget(LIST));
    await this.#erase();
  }

  async #erase(): Promise<void> {
    for (const part of await this.parts()) if (part !== LEAVING) await this.forget(part);
    await this.forget(LEAVING);
  }

  static async #withPart(location: AccountLocation, accepts: (part: string) => boolean): Promise<Device[]> {
    const prefix = ACCOUNT_PREFIX + location.scope;
    const names = (await core.allNamesIn(location.storage)).filter((name) => name.startsWith(prefix));
    return names.flatMap((name) => {
      const [id = '', salt = '', part = ''] = name.slice(prefix.length).split('_');
      // The default scope is empty, so its prefix also matches the names with `<scope>-<id>`.
      const isOtherScope = id.includes('-');
      return !isOtherScope && accepts(part) ? [new Device(location, id, salt)] : [];
    });
  }
}
