/** Making and reading invitations. */
import { classOf } from '../built-in.js';
import { checkOptions, checkText, invalidOptions } from '../check.js';
import { toError, toFailure } from '../engine/failure.js';
import { loadWasm } from '../engine/load.js';
import { loadRecoveryInvitation } from '../engine/recovery-invitation.js';
import { locateWasm } from '../engine/wasm-source.js';
import { GossipStoreError } from '../errors.js';
import type { DecodedInvitation } from '../gossipstore.js';
import { type CheckedOptions, checkOpen, type EngineOptions, type OpenOptions } from '../options.js';

/** The highest number of relays of a store. */
const RELAYS_MAX = 16;

/** How many names `join` tries, as in `list (2)`, before the caller has to pass a free one. */
const SAME_NAME_MAX = 100;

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
  /** The store's name in this browser. Default: its name in the invitation. */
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

function checkInvitation(method: string, invitation: unknown): string {
  const text = checkText(method, 'invitation', invitation);
  if (text === undefined)
    throw invalidOptions(method, 'the invitation is missing; pass the text that `invite` returned');
  return text;
}

function checkJoin(options: JoinOptions | undefined): JoinOptions {
  const { name, wasm } = checkOptions('join', options, [
    'name',
    'relays',
    'ice',
    'storage',
    'cache',
    'mailbox',
    'wasm',
  ]);
  locateWasm('join', wasm);
  checkText('join', 'name', name);
  return options ?? {};
}

/** Returns the readable contents of an invitation, for `GossipStore.readInvitation`. */
export async function readInvitation(invitation: string, options: EngineOptions | undefined): Promise<Invitation> {
  locateWasm('readInvitation', checkOptions('readInvitation', options, ['wasm']).wasm);
  const { name, relays, expires } = await decode(checkInvitation('readInvitation', invitation));
  return { name, relays, ...(expires !== undefined && { expires: new Date(expires * 1_000) }) };
}

/** Parses an invitation. Rejects if it is malformed or has expired. */
async function decode(text: string): Promise<DecodedInvitation> {
  try {
    const engine = await loadWasm();
    return engine.readInvitation(text, Date.now() / 1_000);
  } catch (error) {
    throw toError(toFailure(error));
  }
}

/**
 * Opens the store of an invitation under the name of the options, or else under the store's own. If
 * another store has that name, a number is added, except to a requested name if `isNameExact`.
 */
export async function join<S>(
  invitation: string,
  options: JoinOptions | undefined,
  isNameExact: boolean,
  open: (options: CheckedOptions) => Promise<S>,
): Promise<S> {
  const { name: requestedName, ...rest } = checkJoin(options);
  const decoded = await decode(checkInvitation('join', invitation));
  const name = requestedName ?? decoded.name;
  for (let nth = 1; ; nth += 1) {
    const localName = nth === 1 ? name : `${name} (${nth})`;
    const relays = rest.relays ?? (await relaysToJoin(localName, decoded));
    try {
      return await open(checkOpen(localName, { ...rest, relays, secret: decoded.secret }));
    } catch (error) {
      const isTaken = error instanceof GossipStoreError && error.code === 'NameTaken';
      if (!isTaken || (isNameExact && requestedName !== undefined) || nth === SAME_NAME_MAX) throw error;
    }
  }
}

/**
 * Returns the relays to join with: those that the store has in this browser, then those of the
 * invitation. An old invitation must not replace relays that were chosen later.
 */
async function relaysToJoin(name: string, decoded: DecodedInvitation): Promise<readonly string[]> {
  const recovery = loadRecoveryInvitation(name);
  const existing = recovery === undefined ? undefined : await decode(recovery).catch(() => undefined);
  if (String(existing?.secret) !== String(decoded.secret)) return decoded.relays;
  return [...new Set([...(existing?.relays ?? []), ...decoded.relays])].slice(0, RELAYS_MAX);
}
