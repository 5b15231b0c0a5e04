/**
 * Presence: the open tabs of a store, and the values that each publishes.
 */

import { fromBytes, toBytes } from '../codec/payload.js';
import type { Calls, Found, StoreHost } from '../engine/host.js';
import type { Limits } from '../engine/limits.js';
import { PresenceTable } from '../engine/presence-table.js';
import { GossipStoreError } from '../errors.js';
import { tabId } from '../tabs/presence-id.js';
import { PresenceChannel, type Published } from './presence-channel.js';

/** The name of the channel that `Presence` itself is. */
const MAIN = '';

/** The encoded values of a tab by the names of their channels, and the identity of its author. */
type Message = [by: string, values: Record<string, Uint8Array>];

/**
 * The presences of a store's open tabs. They are never stored. Connected members see a new value
 * almost at once. It disappears when it is replaced, when the tab is closed, or when the tab has
 * not renewed it for 30 seconds. Presences come from members, but are not authenticated further:
 * one member can impersonate another.
 */
export class Presence<P = unknown> extends PresenceChannel<P> {
  /** This tab's id, as others see it. */
  readonly id: string;
  readonly #me: string;
  readonly #limits: Limits;
  readonly #host: StoreHost;
  readonly #table = new PresenceTable<Message>();
  readonly #channels = new Map<string, Pick<PresenceChannel, 'update'>>();
  /** This tab's values. */
  #values: Readonly<Record<string, Uint8Array>> = {};

  /** @param host an opened host, with its reply to `open` */
  constructor(host: StoreHost, { limits, presences, store, me }: Calls['open']['reply']) {
    super((bytes) => this.#publish(MAIN, bytes));
    this.id = tabId(store);
    this.#me = me;
    this.#host = host;
    this.#limits = limits;
    this.#channels.set(MAIN, this);
    this.#note(
      presences.map(([id]) => id),
      presences,
    );
    host.subscribe((event) => {
      if (event.event === 'presence') this.#note(event.present, event.changed);
    });
  }

  /**
   * Returns another value of each tab, beside the one of the application. For libraries, and for
   * values that change at their own pace.
   */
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
    const message = Object.keys(values).length > 0 ? toBytes([this.#me, values] satisfies Message) : undefined;
    const max = this.#limits.presenceBytes;
    if (message && message.length > max) {
      const remedy = 'store large data under a key and share the key';
      const text = `the presence value takes ${message.length} bytes; at most ${max} are allowed: ${remedy}`;
      throw new GossipStoreError('ValueTooLarge', text);
    }
    this.#values = values;
    // Fails only if the store is closed or the engine has stopped. Nobody can be notified then.
    this.#host.call({ call: 'present', id: this.id, value: message }).catch(() => {});
  }

  #note(present: readonly string[], changed: readonly (readonly [id: string, bytes: Found])[]): void {
    const others = changed.filter(([id]) => id !== this.id);
    const isNews = this.#table.update(
      present,
      others.map(([id, bytes]) => [id, readMessage(bytes)]),
    );
    if (!isNews) return;
    for (const [name, channel] of this.#channels) channel.update(this.#publishedIn(name));
  }

  #publishedIn(name: string): Published[] {
    return [...this.#table].flatMap(([id, [by, values]]) => {
      const bytes = Object.hasOwn(values, name) ? values[name] : undefined;
      return bytes ? [{ id, by, bytes }] : [];
    });
  }
}

/** Reads what a tab publishes. Other members may send anything. */
function readMessage(bytes: Found): Message {
  const read = fromBytes<unknown>(bytes);
  const [by, values] = Array.isArray(read) ? read : [];
  const all = Object.entries(typeof values === 'object' && values !== null ? values : {});
  const valid = all.filter((entry): entry is [string, Uint8Array] => entry[1] instanceof Uint8Array);
  return [typeof by === 'string' ? by : '', Object.fromEntries(valid)];
}
