/** Making and reading invitations. */
import { classOf } from '../built-in.js';
import { checkOptions, checkText, invalidOptions } from '../check.js';
import { toError, toFailure } from '../engine/failure.js';
import { loadWasm } from '../engine/load.js';
import { locateWasm } from '../engine/wasm-source.js';
import { GossipStoreError } from '../errors.js';
import type { DecodedInvitation } from '../gossipstore.js';
import { type EngineOptions, type OpenOptions, SHARED_OPTIONS } from '../options.js';
import { readField } from './url-fields.js';

/** The field of a link's fragment with the invitation. */
export const INVITATION_FIELD = 'join';

/** How many digits of its id the name of a joined store has. */
const SUFFIX_DIGITS = 8;

export interface InviteOptions {
  /**
   * When the invitation expires. This package refuses it afterwards, but that is no access control:
   * anybody who has read the invitation before knows the store secret.
   */
  expires?: Date | undefined;
  /**
   * Whether to allow an invitation to a store without relays: because `join` gets the relays by an
   * option, or because members pass the data on by `export` and `import`.
   */
  withoutRelays?: boolean | undefined;
}

export interface JoinOptions extends Omit<OpenOptions, 'secret'> {
  /**
   * The store's name on this device. Default: its name in the invitation and a part of its id, as
   * in `list (5f0c21d7)`, so that an invitation cannot take a name that the application uses.
   */
  name?: string | undefined;
}

/** The readable contents of an invitation. */
export interface Invitation {
  /** The store's name where the invitation was made. */
  readonly name: string;
  /** The relays through which members find each other. */
  readonly relays: readonly string[];
  /** When the invitation expires; `undefined`: never. */
  readonly expires?: Date;
}

/**
 * Checks the options of `invite` for a store with this number of relays. Returns when the
 * invitation expires, in seconds since 1970, rounded up.
 */
export function checkInvite(options: InviteOptions | undefined, relayCount: number): number | undefined {
  const { expires, withoutRelays = false } = checkOptions('invite', options, ['expires', 'withoutRelays']);
  if (typeof withoutRelays !== 'boolean') throw invalidOptions('invite', '`withoutRelays` must be true or false');
  const checked = checkExpiry(expires);
  if (withoutRelays || relayCount > 0) return checked;
  const remedy = 'open it with `relays`, or pass `withoutRelays: true` if `join` is given them';
  throw new GossipStoreError('NoRelay', `the store has no relay, so its members could not find each other; ${remedy}`);
}

function checkExpiry(expires: Date | undefined): number | undefined {
  if (expires === undefined) return undefined;
  const time = classOf(expires) === 'Date' ? Number(expires) : Number.NaN;
  if (Number.isNaN(time)) throw invalidOptions('invite', '`expires` is not a valid Date');
  if (time <= Date.now()) throw invalidOptions('invite', '`expires` is in the past');
  return Math.ceil(time / 1_000);
}

/** Returns the invitation in a text, which may be a whole link. */
export function checkInvitation(method: string, invitation: unknown): string {
  const text = checkText(method, 'invitation', invitation);
  if (text === undefined)
    throw invalidOptions(method, 'the invitation is missing; pass the text that `invite` returned');
  return readField(text.trim(), INVITATION_FIELD) ?? text;
}

export function checkJoin(method: string, options: JoinOptions | undefined): JoinOptions {
  const { name, wasm } = checkOptions(method, options, ['name', ...SHARED_OPTIONS]);
  locateWasm(method, wasm);
  checkText(method, 'name', name);
  return options ?? {};
}

/** Returns the readable contents of an invitation, for `GossipStore.readInvitation`. */
export async function readInvitation(invitation: string, options: EngineOptions | undefined): Promise<Invitation> {
  locateWasm('readInvitation', checkOptions('readInvitation', options, ['wasm']).wasm);
  const { name, relays, expires } = await decode(checkInvitation('readInvitation', invitation), Date.now());
  return { name, relays, ...(expires !== undefined && { expires: new Date(expires * 1_000) }) };
}

/** Returns what `join` adds to the name of a store. */
export function nameSuffix(storeId: string): string {
  return ` (${storeId.slice(0, SUFFIX_DIGITS)})`;
}

/** Parses an invitation. Rejects if it is malformed, or has expired at `now`, in milliseconds. */
export async function decode(text: string, now: number): Promise<DecodedInvitation & { store: string }> {
  try {
    const engine = await loadWasm();
    const decoded = engine.readInvitation(text, now / 1_000);
    const store = engine.storeOf(decoded.secret);
    // A member who has joined passes on the name that the store has there.
    return { ...decoded, store, name: decoded.name.replace(nameSuffix(store), '') || decoded.name };
  } catch (error) {
    throw toError(toFailure(error));
  }
}
