/** Shares the awareness of a Yjs document, such as cursors, as the presence of a store. */
import { Awareness, applyAwarenessUpdate, encodeAwarenessUpdate, removeAwarenessStates } from 'y-protocols/awareness';
import type { Doc } from 'yjs';
import type { Failure } from '../engine/host.js';
import type { PresenceChannel } from '../replicated-store.js';

/** The state of one editor. */
export interface Cursor {
  readonly client: number;
  readonly update: Uint8Array;
}

export class Cursors {
  readonly awareness: Awareness;
  readonly #channel: PresenceChannel<Cursor>;
  readonly #origin: unknown;
  readonly #reportError: (error: unknown) => void;
  readonly #unsubscribe: () => void;
  /** The clients whose cursors are shown. */
  #clients = new Set<number>();
  /** The tabs whose cursors cannot be read. Each is reported once. */
  #unreadable = new Set<string>();

  constructor(doc: Doc, channel: PresenceChannel<Cursor>, origin: unknown, reportError: (error: unknown) => void) {
    this.awareness = new Awareness(doc);
    this.#channel = channel;
    this.#origin = origin;
    this.#reportError = reportError;
    this.awareness.on('update', this.#publish);
    this.#unsubscribe = channel.subscribe(() => this.#show());
    this.#show();
  }

  close(): void {
    this.#unsubscribe();
    this.awareness.destroy();
    this.#channel.set(undefined);
  }

  readonly #publish = ({ added, updated, removed }: Record<'added' | 'updated' | 'removed', number[]>): void => {
    const client = this.awareness.clientID;
    try {
      if (removed.includes(client)) this.#channel.set(undefined);
      else if (added.includes(client) || updated.includes(client)) {
        this.#channel.set({ client, update: encodeAwarenessUpdate(this.awareness, [client]) });
      }
    } catch (error) {
      // Yjs also renews the state from a timer, where nobody could catch this.
      this.#reportError(error);
    }
  };

  /** Shows the cursors of others, and removes those of tabs that have left. */
  #show(): void {
    const clients = new Set<number>();
    const unreadable = new Set<string>();
    for (const { id, value } of this.#channel.others) {
      try {
        applyAwarenessUpdate(this.awareness, value.update, this.#origin);
        if (value.client !== this.awareness.clientID) clients.add(value.client);
      } catch (cause) {
        unreadable.add(id);
        const message = `the cursor of the tab ${id} cannot be shown and is skipped; that tab may need an update`;
        if (!this.#unreadable.has(id)) this.#reportError({ code: 'ValueCorrupt', message, cause } satisfies Failure);
      }
    }
    const departed = [...this.#clients].filter((client) => !clients.has(client));
    removeAwarenessStates(this.awareness, departed, this.#origin);
    // A tab returns with the same clock, and Yjs would ignore a state that it remembers.
    for (const client of departed) this.awareness.meta.delete(client);
    this.#clients = clients;
    this.#unreadable = unreadable;
  }
}
