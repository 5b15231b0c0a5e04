/** The first sign-in of a device. If it fails, the device is as it was before. */
import { unlessAborted } from '../../basics/abort.js';
import { invalidOptions } from '../../basics/check.js';
import { GossipStoreError } from '../../basics/errors.js';
import type { CheckedOptions } from '../../data/options.js';
import { call, core, randomHex, readRoot, withStore } from './calls.js';
import { type AccountLocation, Device, LIST } from './device.js';
import { Replicas } from './replicas.js';
import { Session } from './session.js';

/** The proof with which a device signs in: the root, or the membership from another device. */
export type Proof = { readonly root: Uint8Array; readonly creates: boolean } | { readonly membership: string };

export interface FirstSignIn {
  readonly id: string;
  readonly proof: Proof;
  readonly encrypts: boolean;
  /** The person's name, for a new account. */
  readonly name: string | undefined;
  readonly signal: AbortSignal | undefined;
}

/** Returns the id of the account that a proof is for. */
export async function idOf(proof: Proof): Promise<string> {
  const id =
    'root' in proof ? (await readRoot(proof.root)).id : (await core.loadWasm()).readRecoveryCopy(proof.membership);
  if (id !== undefined) return id;
  throw new GossipStoreError('NoSuchAccount', 'the other device has sent no account; update the app there');
}

/** Returns the key for the disk of a device. */
export async function keyOf(device: Device, proof: Proof): Promise<Uint8Array | undefined> {
  if (!device.isEncrypted) return undefined;
  if ('root' in proof) return (await readRoot(proof.root, device.salt)).storageKey;
  throw invalidOptions(
    'signIn',
    'a link cannot encrypt or unlock a device; pass the phrase, the passkey or the secret',
  );
}

export async function signInFirst(
  location: AccountLocation,
  options: CheckedOptions,
  { id, proof, encrypts, name, signal }: FirstSignIn,
): Promise<Session> {
  const { storage } = options;
  // In memory, the salt keeps the devices of one process apart.
  const salt = encrypts || storage === 'memory' ? randomHex() : '';
  const device = (await Device.findRemains(location, id)) ?? new Device(location, id, salt);
  checkEncryption(device, encrypts);
  const replicas = new Replicas(device, options, await keyOf(device, proof));
  const membership = 'root' in proof ? await find(options, proof.root, proof.creates, signal) : proof.membership;
  try {
    signal?.throwIfAborted();
    const session = await Session.start(replicas, membership);
    if (name !== undefined) await session.setHints(['name', name]);
    const { root, creates } = 'root' in proof ? proof : { root: new Uint8Array(), creates: false };
    await unlessAborted(session.call({ signInFirst: [root, creates] }), signal);
    await session.refresh();
    return session;
  } catch (error) {
    await replicas.end({ code: 'Closed', message: 'signing in has failed' });
    await device.forget(LIST);
    throw error;
  }
}

export function checkEncryption(device: Device, encrypts: boolean): void {
  if (!encrypts || device.salt !== '') return;
  throw invalidOptions(
    'signIn',
    'this device keeps the account without encryption; sign out first, or leave out `encrypt`',
  );
}

/** Reads the account's log as a stranger, so that a wrong phrase creates nothing anywhere. */
async function find(
  options: CheckedOptions,
  root: Uint8Array,
  creates: boolean,
  signal?: AbortSignal,
): Promise<string> {
  const { stranger } = await readRoot(root);
  const opening = core.open({ ...options, name: randomHex(), storage: 'memory', membership: stranger });
  return withStore(opening, (store) => unlessAborted(call(store, { find: [root, creates] }), signal));
}
