/** The root of an account from a passkey, by the PRF extension of WebAuthn (Level 3, 10.1.4). */
import { unlessAborted } from '../../basics/abort.js';
import { classOf } from '../../basics/built-in.js';
import { checkOptions, checkText, invalidOptions } from '../../basics/check.js';
import { GossipStoreError } from '../../basics/errors.js';
import { isPlainlyNotRandom } from '../../data/values/randomness.js';
import { randomBytes } from './calls.js';
import { ROOT_BYTES } from './phrase.js';

/** The options for creating or using a passkey. */
export interface PasskeyOptions {
  /** The label of a new passkey in the password manager. Default: the person's name. */
  name?: string | undefined;
  /** The domain that the passkey belongs to, such as `example.org`. Default: that of the page. */
  rpId?: string | undefined;
}

/** Ed25519, ES256 and RS256. No signature is ever checked, so any will do. */
const ALGORITHMS = [-8, -7, -257];

const PURPOSE = 'gossipstore 1 passkey';

/** The length of a PRF's output. */
const OUTPUT_BYTES = 32;

/**
 * The errors of a prompt that say nothing about the passkey: it was declined, or another is open.
 */
const REFUSALS = ['NotAllowedError', 'OperationError', 'AbortError', 'InvalidStateError'];

type Signal = AbortSignal | undefined;

export function checkPasskey(method: string, passkey: unknown): PasskeyOptions | undefined {
  if (passkey === undefined || typeof passkey === 'boolean') return passkey ? {} : undefined;
  if (typeof passkey !== 'object') throw invalidOptions(method, '`passkey` must be true, or `{ name, rpId }`');
  const { name, rpId } = checkOptions(method, passkey as PasskeyOptions, ['name', 'rpId']);
  return { name: checkText(method, 'name', name), rpId: checkText(method, 'rpId', rpId) };
}

/** Creates a passkey, and returns its root. */
export async function createPasskey(options: PasskeyOptions, signal: Signal): Promise<Uint8Array> {
  const site = options.rpId ?? globalThis.location?.hostname;
  const name = options.name ?? `${site}, ${new Date().toLocaleDateString()}`;
  const created = await ask(signal, (credentials) =>
    credentials.create({
      ...(signal && { signal }),
      publicKey: {
        ...request(),
        rp: { name: site, id: site },
        // An id that was used before would replace that passkey, and so destroy its account.
        user: { id: randomBytes(32), name, displayName: name },
        pubKeyCredParams: ALGORITHMS.map((alg) => ({ type: 'public-key', alg })),
        authenticatorSelection: { residentKey: 'required', userVerification: 'required' },
      },
    }),
  );
  const { results } = created.getClientExtensionResults().prf ?? {};
  // Some platforms report no PRF at creation, or another output than at sign-in. So the root is
  // read with a second prompt, as a later sign-in will read it, and the two outputs are compared.
  const root = await readPasskey(options, signal, created.rawId);
  if (results && String(await toRoot(results.first)) !== String(root)) {
    throw unsupported('this passkey derives another key each time');
  }
  return root;
}

/** Asks for a passkey, and returns its root. */
export async function readPasskey({ rpId }: PasskeyOptions, signal: Signal, id?: ArrayBuffer): Promise<Uint8Array> {
  const credential = await ask(signal, (credentials) =>
    credentials.get({
      ...(signal && { signal }),
      publicKey: {
        ...request(),
        ...(rpId && { rpId }),
        allowCredentials: id ? [{ type: 'public-key', id }] : [],
        // An authenticator uses a different PRF secret without user verification. Requiring it
        // always keeps the output, and so the root, the same.
        userVerification: 'required',
      },
    }),
  );
  const output = credential.getClientExtensionResults().prf?.results?.first;
  if (!output) throw unsupported('this passkey cannot derive keys in this browser');
  return toRoot(output);
}

function request() {
  return { challenge: randomBytes(32), extensions: { prf: { eval: { first: new TextEncoder().encode(PURPOSE) } } } };
}

async function ask(
  signal: Signal,
  prompt: (credentials: CredentialsContainer) => Promise<unknown>,
): Promise<PublicKeyCredential> {
  const credentials = globalThis.navigator?.credentials;
  if (!credentials || !globalThis.PublicKeyCredential) throw unsupported('there are no passkeys here');
  signal?.throwIfAborted();
  // A password manager that replaces these functions may ignore the signal.
  const credential = await unlessAborted(prompt(credentials), signal).catch((cause: Error) => {
    signal?.throwIfAborted();
    if (!REFUSALS.includes(cause.name)) throw unsupported(`the browser has refused (${cause.message})`, cause);
  });
  if (credential) return credential as PublicKeyCredential;
  const problem = 'no passkey was confirmed, or another prompt is still open';
  throw new GossipStoreError('NotAllowed', `${problem}; try again, or use the phrase`);
}

async function toRoot(output: unknown): Promise<Uint8Array> {
  const bytes = toBytes(output);
  // A faulty password manager may return a constant, such as zeros. All its users would then derive
  // the same root, and share one account.
  if (bytes?.length !== OUTPUT_BYTES || isPlainlyNotRandom(bytes))
    throw unsupported('this passkey derives no valid key');
  const key = await crypto.subtle.importKey('raw', bytes, 'HKDF', false, ['deriveBits']);
  const hkdf = { name: 'HKDF', hash: 'SHA-256', salt: new Uint8Array(), info: new TextEncoder().encode(PURPOSE) };
  return new Uint8Array(await crypto.subtle.deriveBits(hkdf, key, ROOT_BYTES * 8));
}

/** Some password managers answer with a plain array in place of a buffer. */
function toBytes(output: unknown): Uint8Array<ArrayBuffer> | undefined {
  if (Array.isArray(output)) {
    return output.every((byte) => byte === (byte & 0xff)) ? Uint8Array.from(output) : undefined;
  }
  if (ArrayBuffer.isView(output)) return new Uint8Array(output.buffer, output.byteOffset, output.byteLength).slice();
  return classOf(output) === 'ArrayBuffer' ? new Uint8Array(output as ArrayBuffer) : undefined;
}

function unsupported(problem: string, cause?: unknown): GossipStoreError {
  return new GossipStoreError('PasskeyUnsupported', `${problem}; use the phrase instead`, { cause });
}
