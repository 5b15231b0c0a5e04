/**
 * Presence: the open tabs of a store, and the values that each publishes.
 */

import { GossipStoreError } from '../basics/errors.js';
import { fromBytes, toBytes } from '../data/codec/payload.js';
import type { Limits, PresenceEntry, Published } from '../gossipstore.js';
import type { Calls, StoreHost } from '../hosts/requests/host.js';
import { PresenceTable } from '../hosts/requests/presence-table.js';

import { type EncodedPresence, PresenceChannel } from './presence-channel.js';

/** The encoded values of a tab by the names of their channels, and its member. */
type Message = [by: string, values: Record<string, Uint8Array>];

/** The channels of a page, which all its openings of a store share. */
export class Presences {
  /** This tab's id, as others see it. */
  readonly id: string;

  readonly #limits: Limits;
  readonly #host: StoreHost;
  readonly #table = new PresenceTable<Message>();
  readonly #channels = new Map<string, Pick<PresenceChannel, 'update'>>();
  /** This tab's values. */
  #values: Readonly<Record<string, Uint8Array>> = {};

  /** @param host an opened host, with its reply to `open` */
  constructor(host: StoreHost, { limits, presences }: Calls['open']['reply'], id: string) {
    this.id = id;

    this.#host = host;
    this.#limits = limits;
    this.#applyChanges(
      presences.map(([id]) => id),
      presences,
    );
    host.subscribe((event) => {
      if (event.event === 'presence') this.#applyChanges(event.present, event.changed);
    });
  }

  channel<C>(name: string): PresenceChannel<C> {
    let channel = this.#channels.get(name);
    if (!channel) {
      channel = new PresenceChannel<C>((bytes) => this.#publish(name, bytes));
      this.#channels.set(name, channel);
      channel.update(this.#publishedIn(name));
    }
    return channel as PresenceChannel<C>;
  }

  #publish(name: string, bytes: Uint8Array | undefined): void {
    const { [name]: _, ...others } = this.#values;
    const values = bytes ? { ...others, [name]: bytes } : others;
    const message = Object.keys(values).length > 0 ? toBytes(values) : undefined;
    const max = this.#limits.presenceBytes;
    if (message && message.length > max) {
      const remedy = 'store large data under a key and share the key';
      const text = `the presence value takes ${message.length} bytes; at most ${max} are allowed: ${remedy}`;
      throw new GossipStoreError('TooLarge', text);
    }
    this.#values = values;
    void this.#host.call({ call: 'present', id: this.id, value: message });
  }

  #applyChanges(present: readonly string[], changed: readonly PresenceEntry[]): void {
    const others = changed.filter(([id]) => id !== this.id);
    const hasChanged = this.#table.update(
      present,
      others.map(([id, published]) => [id, readMessage(published)]),
    );
    if (!hasChanged) return;
    for (const [name, channel] of this.#channels) channel.update(this.#publishedIn(name));
  }

  #publishedIn(name: string): EncodedPresence[] {
    return [...this.#table].flatMap(([id, [by, values]]) => {
      const bytes = Object.hasOwn(values, name) ? values[name] : undefined;
      return bytes ? [{ id, by, bytes }] : [];
    });
  }
}

/** Reads the state that a tab publishes. Other members may send anything. */
function readMessage({ by, bytes }: Published): Message {
  const values = fromBytes<unknown>(bytes);
  const entries = Object.entries(typeof values === 'object' && values !== null ? values : {});
  const valid = entries.filter((entry): entry is [string, Uint8Array] => entry[1] instanceof Uint8Array);
  return [by, Object.fromEntries(valid)];
}
