/** The three ways to the root of an account: its phrase, its passkey, or a secret of the app. */
import { bytesOf } from '../../basics/built-in.js';
import { checkSignal, invalidOptions } from '../../basics/check.js';
import { isPlainlyNotRandom } from '../../data/values/randomness.js';
import type { ProgressOptions } from './calls.js';
import { checkPasskey, type PasskeyOptions, readPasskey } from './passkey.js';
import { readPhrase } from './phrase.js';

export const CREDENTIALS = ['phrase', 'passkey', 'secret'] as const;

const SECRET_BYTES = 32;

/** Exactly one of these proves that the caller owns the account. No device stores it. */
export interface Credentials {
  /** The twelve words that `Account.create` has returned. Case and spacing do not matter. */
  phrase?: string | undefined;
  /** Asks the browser for a passkey. Call it after a click. */
  passkey?: boolean | PasskeyOptions | undefined;
  /** 32 random bytes that the backend of your login keeps for this user. A pattern is refused. */
  secret?: Uint8Array | undefined;
}

/** Returns the root. */
export async function rootOf(
  method: string,
  { phrase, passkey, secret, signal }: Credentials & Pick<ProgressOptions, 'signal'>,
): Promise<Uint8Array> {
  const asked = checkPasskey(method, passkey);
  if ([phrase, asked, secret].filter((given) => given !== undefined).length !== 1) {
    throw invalidOptions(method, 'pass exactly one of `phrase`, `passkey` and `secret`');
  }
  if (asked) return readPasskey(asked, checkSignal(method, signal));
  if (phrase !== undefined) return readPhrase(method, phrase);
  const bytes = bytesOf(secret);
  if (bytes?.length !== SECRET_BYTES) {
    throw invalidOptions(method, `\`secret\` must be a Uint8Array of ${SECRET_BYTES} bytes`);
  }
  if (isPlainlyNotRandom(bytes)) {
    throw invalidOptions(method, '`secret` is easy to guess; draw its bytes with `crypto.getRandomValues`');
  }
  return bytes.slice();
}
