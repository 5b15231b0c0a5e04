/**
 * Joins the store of an invitation. The invitation may be a stranger's, who can read everything in
 * that store. So the store never gets a name under which the application would open its own.
 */

import { GossipStoreError } from '../../basics/errors.js';
import { engineChoice } from '../../basics/platform/engine-choice.js';
import { type CheckedOptions, checkOpen, type StorageOption } from '../../data/options.js';
import { placeOf } from '../../hosts/directory/place.js';
import { preconnect } from '../../hosts/relays/preconnect.js';
import { toError, toFailure } from '../../hosts/requests/failure.js';
import { findStores, storeIdOf } from '../on-device/inventory.js';
import { checkInvitation, checkJoin, decode, type JoinOptions, nameSuffix } from './invitation.js';
import { peekInvitation } from './invitation-peek.js';
import { peekLink } from './link-peek.js';

/** How many characters of an invitation's name are kept, so that the longer name fits another. */
const NAME_CHARS_MAX = 60;

/** The store that this device has under a name. */
interface Resident {
  /** Its id; `undefined` if it cannot be read. */
  readonly store: string | undefined;
}

/**
 * Opens the store of an invitation.
 * @param isNameExact whether the store must get the name of the options, if they have one
 */
export async function join<S>(
  invitation: string,
  options: JoinOptions | undefined,
  isNameExact: boolean,
  open: (options: CheckedOptions) => Promise<S>,
): Promise<S> {
  const { name: requested, ...rest } = checkJoin('join', options);
  const text = checkInvitation('join', invitation);
  const peeked = peekLink(text);
  const given = checkOpen(requested ?? 'unnamed', rest);
  const hint = peeked && peekInvitation(peeked.digits);
  if (hint && !engineChoice().hasStarted) preconnect({ ...given, ...hint, relays: given.relays ?? hint.relays });
  const isNameFixed = isNameExact && requested !== undefined;
  // A link can give any name to a store that is here. A second replica would trust its relays.
  // The list of those is read while the engine loads.
  const others = isNameFixed || given.account || given.storage === 'memory' ? [] : findStores('join', given.storage);
  // It is awaited below, unless the invitation is refused first.
  Promise.resolve(others).catch(() => {});
  const decoded = await decode(text);
  const checked = checkOpen(requested ?? decoded.name, rest);
  const base = requested ?? [...decoded.name].slice(0, NAME_CHARS_MAX).join('');
  // The device that has made the store has it under the plain name. A stranger can choose a store
  // with the same first digits as another one, but not with the same id.
  const joinedNames = [base + nameSuffix(decoded.store), `${base} (${decoded.store})`];
  const freeNames = isNameFixed ? [requested] : joinedNames;
  if (checked.account) {
    const isTaken = await checked.account.has(freeNames[0] as string);
    const name = freeNames.at(isTaken ? -1 : 0) as string;
    return open({ ...checked, name, invitation: text, store: decoded.store, title: peeked?.preview.title });
  }
  for (const name of new Set([checked.name, ...(await others).map(({ name }) => name), ...freeNames])) {
    const resident = await residentOf(name, checked.storage).catch((error) => {
      // Another process may have an unrelated store open.
      if (name === checked.name || freeNames.includes(name) || typeof checked.storage === 'string') throw error;
      return undefined;
    });
    const isMember = resident?.store === decoded.store;
    // Opening a store that cannot be read reports why.
    const isFree = freeNames.includes(name) && resident?.store === undefined;
    if (!isMember && !isFree) continue;

    // Anybody who knows the id of a store can make a link to it that names other relays.
    const relays = checked.relays ?? (resident ? undefined : decoded.relays);
    return open({ ...checked, name, invitation: text, store: decoded.store, relays });
  }
  const reason = `this device has a store named \`${checked.name}\`, and it is not the store of the invitation`;
  throw new GossipStoreError('NameTaken', `${reason}; give this one another name`);
}

async function residentOf(name: string, storage: StorageOption): Promise<Resident | undefined> {
  try {
    const store = await storeIdOf(name, await placeOf(name, storage));
    return store === undefined ? undefined : { store };
  } catch (error) {
    const failure = toFailure(error);
    if (failure.code !== 'StorageUnreadable') throw toError(failure);
    return { store: undefined };
  }
}
