/** Making and reading invitations. */

import { checkFlag, checkOptions, checkText, checkTtl, invalidOptions } from '../../basics/check.js';
import { GossipStoreError } from '../../basics/errors.js';
import { locateWasm } from '../../basics/platform/wasm-source.js';
import { type EngineOptions, OPEN_OPTIONS, type OpenOptions } from '../../data/options.js';
import type { Schema } from '../../data/values/schema-types.js';
import type { DecodedInvitation, MemberChange, MemberRole } from '../../gossipstore.js';
import { loadWasm } from '../../hosts/engine/load.js';
import { toError, toFailure } from '../../hosts/requests/failure.js';
import type { Status } from '../../hosts/requests/status.js';
import { peekLink } from './link-peek.js';
import type { LinkPreview } from './link-preview.js';

/** How many digits of its id the name of a joined store has. */
const SUFFIX_DIGITS = 8;

export interface InviteOptions {
  /** The role that it gives. Default: `writer`. The owner appoints admins by `members.setRole`. */
  role?: 'reader' | 'writer' | undefined;
  /**
   * How many may join by it, up to 1,000. Default: 10. Further holders wait for an admin. The
   * removal of any member ends a link with more than one use.
   */
  uses?: number | undefined;
  /**
   * After how many milliseconds it ends, or `Infinity`. Its members stay after that.
   * Default: seven days; for a public one `Infinity`.
   */
  ttl?: number | undefined;
  /**
   * Whether anybody can read with it, without becoming a member. That needs a relay with mailboxes.
   * A visitor is a `'reader'` from the start, so await `synced()` to tell an empty store from one
   * that has not arrived.
   */
  public?: boolean | undefined;
  /**
   * Whether to allow an invitation to a store without relays: because `join` gets the relays by an
   * option, or because a test links the members with `connect`.
   */
  withoutRelays?: boolean | undefined;
}

export interface JoinOptions<S extends Schema = Schema> extends OpenOptions<S> {
  /**
   * The store's name on this device. Default: its name in the invitation and a part of its id, as
   * in `list (5f0c21d7)`, so that an invitation cannot take a name that the application uses.
   */
  name?: string | undefined;
}

/** The readable contents of an invitation. */
export interface Invitation extends LinkPreview {
  /** The id of its store, as in `store.id`. */
  readonly id: string;
  /** The store's name where the invitation was made. */
  readonly name: string;
  /** The relays through which members find each other. */
  readonly relays: readonly string[];
  /** The role that it claims to give. Whether it is still open shows after joining. */
  readonly role: MemberRole;
  /** Whether its holders read without becoming members. */
  readonly public: boolean;
}

export const INVITE_OPTIONS = ['role', 'uses', 'ttl', 'public', 'withoutRelays'] as const;

/** The most uses of an invitation: as many as a store may have members. */
const USES_MAX = 1_000;

/** Checks the options of `link`. `now` is in milliseconds since 1970. */
export function checkInvite(
  options: InviteOptions | undefined,
  { name, status: { relays } }: { name: string; status: Status },
): MemberChange {
  const { role, uses, ttl, public: isPublic, withoutRelays } = checkOptions('link', options, INVITE_OPTIONS);
  if (uses !== undefined && !(Number.isInteger(uses) && uses >= 1 && uses <= USES_MAX)) {
    throw invalidOptions('link', `\`uses\` must be a whole number from 1 to ${USES_MAX}`);
  }
  const checkedRole = role === undefined ? undefined : checkRole('link', role);
  if (checkedRole === 'admin') {
    throw invalidOptions('link', 'no invitation makes an admin; invite a writer, and call `members.setRole`');
  }
  const change: MemberChange = {
    invite: [checkedRole, uses, checkSeconds(ttl), checkFlag('link', 'public', isPublic), name],
  };
  if (checkFlag('link', 'withoutRelays', withoutRelays) || relays.length > 0) return change;
  const remedy = 'open it with `relays`, or pass `withoutRelays: true` if `join` is given them';
  throw new GossipStoreError(
    'InvalidOptions',
    `the store has no relay, so its members could not find each other; ${remedy}`,
  );
}

export function checkRole(method: string, role: unknown): MemberRole {
  if (role === 'reader' || role === 'writer' || role === 'admin') return role;
  throw invalidOptions(method, "the role must be 'reader', 'writer' or 'admin'");
}

/** Returns a time to live in seconds, rounded up. */
function checkSeconds(ttl: number | undefined): number | undefined {
  return ttl === undefined ? undefined : Math.ceil((checkTtl('link', ttl) ?? Number.POSITIVE_INFINITY) / 1_000);
}

/** Returns a link or an invitation as it was pasted. */
export function checkInvitation(method: string, invitation: unknown): string {
  const text = checkText(method, 'invitation', invitation);
  if (text === undefined) throw invalidOptions(method, 'the invitation is missing; pass the text that `link` returned');
  return text;
}

export function checkJoin(method: string, options: JoinOptions | undefined): JoinOptions {
  const { name, wasm } = checkOptions(method, options, ['name', ...OPEN_OPTIONS]);
  locateWasm(method, wasm);
  checkText(method, 'name', name);
  return options ?? {};
}

/** Returns the readable contents of an invitation, for `GossipStore.readInvitation`. */
export async function readInvitation(invitation: string, options: EngineOptions | undefined): Promise<Invitation> {
  locateWasm('readInvitation', checkOptions('readInvitation', options, ['wasm']).wasm);
  const text = checkInvitation('readInvitation', invitation);
  const { store: id, ...readable } = await decode(text);
  return { id, ...readable, ...peekLink(text)?.preview };
}

/** Returns the suffix that `join` adds to the name of a store. */
export function nameSuffix(storeId: string): string {
  return ` (${storeId.slice(0, SUFFIX_DIGITS)})`;
}

/** Parses an invitation. Rejects if it is malformed. */
export async function decode(text: string): Promise<DecodedInvitation> {
  try {
    const decoded = (await loadWasm()).readInvitation(text);
    // A member who has joined passes on the name that the store has there.
    return { ...decoded, name: decoded.name.replace(nameSuffix(decoded.store), '') || decoded.name };
  } catch (error) {
    throw toError(toFailure(error));
  }
}
