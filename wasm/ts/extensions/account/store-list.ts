/** The stores of an account under the names that one device gives them. */
import { unlessAborted } from '../../basics/abort.js';
import { Listeners } from '../../basics/platform/listeners.js';
import type { AccountEntry } from '../../gossipstore.js';
import type { View } from '../../views/view.js';

/** A store that the person has created or joined, on any device. */
export interface AccountStore {
  /** As in `store.id`. */
  readonly id: string;
  /** The name for `GossipStore.open`. Of two stores with one name, one has a suffix. */
  readonly name: string;
  /** As in `store.title`, when any device of the account has last had the store open. */
  readonly title: string | undefined;
  /** Whether `hide` or `leave` was called for it. It can still be opened. */
  readonly hidden: boolean;
  /** Whether `store.leave` was called for it. Joining it again ends that, and `hidden`. */
  readonly left: boolean;
  /**
   * Whether it is `left`, and this device still has its data. That may hold work which the leaving
   * device has not seen, so show the store until the person lets it go, and then `forget` it.
   */
  readonly remains: boolean;
  /** Whether the last `signOutOthers` has yet to reach it, so that a stolen device still has it. */
  readonly exposed: boolean;
}

/** A title, and when it was set, in milliseconds since 1970. That of a link has the time 0. */
export type ListedTitle = readonly [text: string, at: number];

/** An entry with its name and its place on this device. */
export interface Listed extends AccountEntry {
  /** The name without a suffix. */
  readonly addedName: string;
  /** The names that open it. They stay valid, because an app may have stored one. */
  readonly names: readonly string[];
  readonly isHidden: boolean;
  readonly hasLeft?: boolean;
  readonly isOnDevice?: boolean;
  readonly title?: ListedTitle | undefined;
  /** See `Device`. */
  readonly part: string;
}

/** The facts that decide on the names of the entries. */
export interface Naming {
  /** The present generation of the account, in hexadecimal. */
  readonly generation: string;
  /** Returns the generation in which the entry with a slot was hidden, if it was. */
  readonly hiddenIn: (slot: string) => string | undefined;
  /** The parts that this device has. */
  readonly parts: ReadonlySet<string>;
}

/**
 * Appended to the database name of a store that this device first opens while another entry has the
 * same name. Opening a thief's store to look at it then does not make it `own` in `holderOf`.
 */
const CONTESTED = '-contested';
const SUFFIX_DIGITS = 8;

/** Gives each entry a name of its own. */
export function nameEntries(entries: readonly AccountEntry[], naming: Naming): Listed[] {
  const groups = new Map<string, AccountEntry[]>();
  for (const entry of entries) {
    for (const name of claimsOf(entry.name, entry.slot)) groups.set(name, [...(groups.get(name) ?? []), entry]);
  }
  const holders = new Map(Array.from(groups, ([name, group]) => [name, holderOf(name, group, naming)]));
  return entries.map((entry) => {
    const { name, slot } = entry;
    const stored = [slot, slot + CONTESTED].find((part) => naming.parts.has(part));
    const names = claimsOf(name, slot).filter((name) => holders.get(name) === entry);
    return {
      ...entry,
      name: names[0] as string,
      addedName: name,
      names,
      isHidden: naming.hiddenIn(slot) !== undefined,
      part: stored ?? (groups.get(name)?.length === 1 ? slot : slot + CONTESTED),
    };
  });
}

/**
 * Returns the names by which an app may open an entry, the shortest first. It always holds the
 * last.
 */
export function claimsOf(name: string, slot: string): [string, string, string] {
  return [name, withSuffix(name, slot), `${name} (${slot})`];
}

export function withSuffix(name: string, id: string): string {
  return `${name} (${id.slice(0, SUFFIX_DIGITS)})`;
}

/**
 * Of the entries with one name, returns the one that gets it without a suffix. The candidates are
 * the entries that were not hidden in the present generation, or all if that leaves none. The
 * result is the first of these that exists:
 *
 * 1. the candidate that this device has opened while no other entry had the name;
 * 2. the only candidate;
 * 3. the oldest candidate, if there has been no lock-out (generation 0).
 *
 * A thief can add an entry with any name and age, and hide the real one. So after a lock-out,
 * neither the age nor an earlier `hide` counts.
 */
function holderOf(
  name: string,
  group: AccountEntry[],
  { generation, hiddenIn, parts }: Naming,
): AccountEntry | undefined {
  // Nobody can make a second entry with the same whole slot.
  const named = group.find((entry) => claimsOf(entry.name, entry.slot)[2] === name);
  if (named) return named;
  const shown = group.filter(({ slot }) => hiddenIn(slot) !== generation);
  const candidates = shown.length > 0 ? shown : group;
  // A thief can copy a name with a suffix, or try slots until one begins alike. So only an entry
  // that was added under this very name can get it by an earlier opening or by its age.
  const isAdded = (entry: AccountEntry) => entry.name === name;
  const own = candidates.find((entry) => isAdded(entry) && parts.has(entry.slot));
  const isFirstTaken = candidates.length === 1 || (generation === '0' && candidates.every(isAdded));
  return own ?? (isFirstTaken ? candidates[0] : undefined);
}

export function toAccountStore({ id, name, title, isHidden, hasLeft, isOnDevice, isExposed }: Listed): AccountStore {
  const left = hasLeft === true;
  const remains = left && isOnDevice === true;
  return { id, name, title: title?.[0], hidden: isHidden, left, remains, exposed: isExposed };
}

/** The view `account.stores`. */
export class StoreList implements View<readonly AccountStore[]> {
  readonly initial: readonly AccountStore[] = Object.freeze([]);
  readonly #listeners = new Listeners();
  #current = this.initial;
  readonly #ended = new AbortController();
  readonly ended = this.#ended.signal;

  get current(): readonly AccountStore[] {
    return this.#current;
  }

  get loaded(): boolean {
    return this.#current !== this.initial;
  }

  get ready(): Promise<readonly AccountStore[]> {
    const loaded = new Promise<readonly AccountStore[]>((resolve) => {
      if (this.loaded) return resolve(this.#current);
      const stop = this.#listeners.add(() => {
        if (!this.loaded) return;
        stop();
        resolve(this.#current);
      });
    });
    return unlessAborted(loaded, this.ended);
  }

  readonly subscribe = (listener: (current: readonly AccountStore[]) => void): (() => void) => {
    return this.#listeners.subscribe(() => listener(this.#current));
  };

  /** Keeps Vue from wrapping this in a proxy, which could not reach private fields. */
  get [Symbol.toStringTag](): string {
    return 'StoreList';
  }

  /** Rejects `ready`, because the account has ended. */
  end(reason: unknown): void {
    this.#ended.abort(reason);
  }

  /** @param entries `undefined` while the account is locked or closed */
  update(entries: readonly Listed[] | undefined): void {
    const next = entries?.map(toAccountStore) ?? this.initial;
    if (this.loaded === (entries !== undefined) && JSON.stringify(next) === JSON.stringify(this.#current)) return;
    this.#current = next;
    this.#listeners.notify();
  }
}
