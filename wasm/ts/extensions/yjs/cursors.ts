/** Shares the awareness of a Yjs document, such as cursors, as the presence of a store. */
import {
  Awareness,
  applyAwarenessUpdate,
  encodeAwarenessUpdate,
  modifyAwarenessUpdate,
  removeAwarenessStates,
} from 'y-protocols/awareness';
import type { Doc } from 'yjs';
import type { Failure } from '../../basics/errors.js';
import type { DocumentSource } from '../../documents/document-format.js';
import type { PresenceChannel } from '../../presence/presence-channel.js';

/** The awareness state of one tab, as Yjs encodes it. */
interface Cursor {
  readonly update: Uint8Array;
}

/** A CSS colour: a name, hexadecimal digits, or a function of numbers. */
const COLOUR = /^(#?\w+|(rgba?|hsla?|hwb|(ok)?l(ab|ch))\([\w\s.,%/-]*\))$/i;

export class Cursors {
  readonly awareness: Awareness;
  readonly #channel: PresenceChannel<Cursor>;
  readonly #source: DocumentSource;
  readonly #unsubscribe: () => void;
  /** The tabs whose cursors are shown, each with its client in this awareness. */
  #clients = new Map<string, number>();
  /** The tabs whose cursors cannot be read. Each is reported once. */
  #unreadable = new Set<string>();

  constructor(doc: Doc, source: DocumentSource) {
    this.awareness = new Awareness(doc);
    this.#channel = source.channel as PresenceChannel<Cursor>;
    this.#source = source;
    this.awareness.on('update', this.#publish);
    this.#unsubscribe = source.channel.others.subscribe(() => this.#show());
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
        this.#channel.set({ update: encodeAwarenessUpdate(this.awareness, [client]) });
      }
    } catch (error) {
      // Yjs also renews the state from a timer, where nobody could catch this.
      this.#source.reportError(error);
    }
  };

  /** Shows the cursors of others, and removes those of tabs that have left. */
  #show(): void {
    const clients = new Map<string, number>();
    const unreadable = new Set<string>();
    for (const { id, by, value } of this.#channel.others.current) {
      try {
        // This encodes the update anew, so the next line reads the same bytes as Yjs will.
        const update = modifyAwarenessUpdate(value.update, (state) => sanitize(state, this.#source.nameOf(by)));
        // Any member can name any client. So a tab whose client is taken gets another one here.
        const [named, rest] = splitClient(update);
        const taken = [this.awareness.clientID, ...this.#clients.values(), ...clients.values()];
        // A tab that opens the document again names a new client, whose clock begins anew.
        const key = `${id} ${named}`;
        const client = this.#clients.get(key) ?? (taken.includes(named) ? Math.floor(Math.random() * 2 ** 32) : named);
        applyAwarenessUpdate(this.awareness, withClient(client, rest), this);
        clients.set(key, client);
      } catch (cause) {
        unreadable.add(id);
        const message = `the cursor of the tab ${id} cannot be shown and is skipped; that tab may need an update`;
        if (!this.#unreadable.has(id))
          this.#source.reportError({ code: 'ValueCorrupt', message, cause } satisfies Failure);
      }
    }
    const departed = [...this.#clients].filter(([id]) => !clients.has(id)).map(([, client]) => client);
    removeAwarenessStates(this.awareness, departed, this);
    // Yjs remembers the last clock of a removed client, and ignores states that are not newer. A
    // tab that reconnects sends the same state again, so its clock has to be forgotten.
    for (const client of departed) this.awareness.meta.delete(client);
    this.#clients = clients;
    this.#unreadable = unreadable;
  }
}

/**
 * Returns the client of an update, and the bytes after it. An update begins with two varints: the
 * number of states, and the first client.
 */
function splitClient(update: Uint8Array): [client: number, rest: Uint8Array] {
  if (update[0] !== 1) throw new RangeError('a cursor has exactly one state');
  const end = 2 + update.subarray(1).findIndex((byte) => byte < 128);
  return [update.subarray(1, end).reduceRight((client, byte) => client * 128 + (byte % 128), 0), update.subarray(end)];
}

function withClient(client: number, rest: Uint8Array): Uint8Array {
  const digits = [];
  for (; client >= 128; client = Math.floor(client / 128)) digits.push(128 + (client % 128));
  return Uint8Array.of(1, ...digits, client, ...rest);
}

/**
 * Makes the state of another tab safe to show. Editors copy the colours of `user` into a `style`
 * attribute, so any member, even a reader, could inject CSS. Hence invalid colours are dropped.
 * The name is replaced by the one in the list of members, if there is one.
 */
function sanitize(state: { user?: object } | null, name: string | undefined): unknown {
  if (!state?.user || typeof state.user !== 'object') return state;
  const isSafe = ([key, value]: [string, unknown]) =>
    !/^color(Light)?$/.test(key) || (typeof value === 'string' && COLOUR.test(value));
  return {
    ...state,
    user: { ...Object.fromEntries(Object.entries(state.user).filter(isSafe)), ...(name && { name }) },
  };
}
