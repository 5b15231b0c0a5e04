/** Gets tokens from the application, and renews them before they expire or after a refusal. */

import { onNetworkChange } from '../../basics/platform/network-changes.js';
import { setTimeout } from '../../basics/platform/timers.js';
import { fromBase64Url } from '../../data/codec/base64url.js';
import type { TokenProvider } from '../../data/options.js';
import type { WasmStore } from '../../gossipstore.js';

/** A token is renewed after this part of its remaining time. */
const RENEWAL_POINT = 0.75;

/** The first and the longest pause after a failure or a refusal, in milliseconds. */
const RETRY_DELAY_MIN_MS = 1_000;
const RETRY_DELAY_MAX_MS = 60_000;

/** The longest time between two calls, in milliseconds. Timers cannot wait for a month. */
const RENEWAL_DELAY_MAX_MS = 24 * 3_600_000;

/** For so many milliseconds, further stores get the last token without a call. */
const REUSE_MS = 2_000;

/** How long the application may take for a token before it is asked again, in milliseconds. */
const CALL_TIMEOUT_MS = 30_000;

export interface TokenSubscription {
  readonly provider: TokenProvider;
  /** Renews the token if a relay refuses it, or if it has become old while the device slept. */
  check(): void;
  /** Asks for a token now, unless that has just been done. The user may have signed in. */
  refresh(): void;
  end(): void;
}

type Receiver = Pick<WasmStore, 'setToken' | 'setTokenProblem'>;

interface Token {
  readonly text: string;
  /** Its issuer, audience and subject. */
  readonly user: string;
  /** In milliseconds since 1970. */
  readonly expiresAt: number;
  /** In milliseconds; infinite if the token does not say when it was issued. */
  readonly lifetime: number;
}

const renewers = new Map<TokenProvider, Renewer>();

/** Gives a store the tokens of `provider`. All stores with the same provider share its calls. */
export function subscribeToTokens(
  provider: TokenProvider,
  store: Receiver,
  isRefused: () => boolean | undefined,
): TokenSubscription {
  const renewer = renewers.get(provider) ?? new Renewer(provider);
  renewers.set(provider, renewer);
  renewer.add(store, isRefused);
  const end = () => {
    // The token goes with the last store, because the next one may be another user's.
    if (!renewer.stores.delete(store) || renewer.stores.size > 0) return;
    renewer.end();
    renewers.delete(provider);
  };
  return { provider, check: () => renewer.check(), refresh: () => renewer.refresh(), end };
}

class Renewer {
  /** For each store, whether a relay refuses it. */
  readonly stores = new Map<Receiver, () => boolean | undefined>();
  readonly #provider: TokenProvider;
  #token: Token | undefined;
  /** Why the last call has failed. */
  #problem: string | undefined;
  /** When the next call is due, and when a refusal justifies one, in milliseconds since 1970. */
  #renewAt = 0;
  #retryAt = 0;
  #answeredAt = Number.NEGATIVE_INFINITY;
  #retryDelay = RETRY_DELAY_MIN_MS;
  #timer: unknown;
  readonly #unsubscribeNetwork = onNetworkChange(() => this.#problem !== undefined && this.refresh());

  constructor(provider: TokenProvider) {
    this.#provider = provider;
  }

  add(store: Receiver, isRefused: () => boolean | undefined): void {
    this.stores.set(store, isRefused);
    // An older token may be that of the previous user.
    if (!this.refresh()) this.#deliver(store);
  }

  /** Returns whether a call is in progress afterwards. */
  refresh(): boolean {
    const isRecent = this.#problem === undefined && Math.abs(Date.now() - this.#answeredAt) < REUSE_MS;
    if (Number.isFinite(this.#renewAt) && !isRecent) void this.#renew();
    return !Number.isFinite(this.#renewAt);
  }

  check(): void {
    // A call is in progress.
    if (this.#renewAt === Number.POSITIVE_INFINITY) return;
    clearTimeout(this.#timer as number);
    const isRefused = [...this.stores.values()].some((isRefused) => isRefused());
    const delay = Math.min(this.#renewAt, isRefused ? this.#retryAt : this.#renewAt) - Date.now();
    if (this.stores.size === 0) return;
    // After the clock was set back, the times would be reached too late.
    if (delay > 0 && Date.now() >= this.#answeredAt) this.#timer = setTimeout(() => this.check(), delay);
    else void this.#renew();
  }

  end(): void {
    clearTimeout(this.#timer as number);
    this.#unsubscribeNetwork();
  }

  async #renew(): Promise<void> {
    this.#renewAt = this.#retryAt = Number.POSITIVE_INFINITY;
    clearTimeout(this.#timer as number);
    const timeout = new Promise((_, reject) => {
      this.#timer = setTimeout(() => reject(new Error('it does not answer')), CALL_TIMEOUT_MS);
    });
    const previous = this.#token;
    try {
      // Not called synchronously, because the engine's event may still be on the stack.
      this.#token = parse(await Promise.race([Promise.resolve().then(this.#provider), timeout]));
      this.#problem = undefined;
    } catch (error) {
      this.#problem = `the function \`token\` has failed: ${(error as Error | undefined)?.message ?? error}`;
    }
    const token = this.#problem === undefined ? this.#token : undefined;
    const remaining = token ? remainingTime(token, previous) : 0;
    const isTrouble = remaining <= 0 || [...this.stores.values()].some((isRefused) => isRefused());
    this.#retryDelay = isTrouble ? Math.min(2 * this.#retryDelay, RETRY_DELAY_MAX_MS) : RETRY_DELAY_MIN_MS;
    const delay = Math.min(Math.max(remaining * RENEWAL_POINT, this.#retryDelay), RENEWAL_DELAY_MAX_MS);
    this.#answeredAt = Date.now();
    this.#retryAt = Date.now() + this.#retryDelay;
    this.#renewAt = Date.now() + delay;
    for (const store of this.stores.keys()) this.#deliver(store);
    this.check();
  }

  #deliver(store: Receiver): void {
    if (this.#problem !== undefined) store.setTokenProblem(this.#problem);
    else if (this.#token) store.setToken(this.#token.text, this.#token.user);
  }
}

/** Returns how long a token is still valid, in milliseconds. */
function remainingTime({ text, expiresAt, lifetime }: Token, previous: Token | undefined): number {
  // This device's clock may be wrong. A token that differs from the last one was issued just now.
  const isFresh = previous !== undefined && text !== previous.text;
  return isFresh && Number.isFinite(lifetime) ? lifetime : Math.min(expiresAt - Date.now(), lifetime);
}

/** Reads the claims of a token. Only relays verify it. Errors contain no part of it. */
function parse(text: unknown): Token {
  try {
    const payload = /^[\w-]+\.([\w-]+)\.[\w-]*$/.exec(text as string)?.[1] ?? '';
    const { iss, aud, sub, exp, iat } = JSON.parse(fromBase64Url(payload));
    const lifetime = (exp - iat) * 1_000 || Number.POSITIVE_INFINITY;
    return { text: String(text), user: JSON.stringify([iss, aud, sub]), expiresAt: exp * 1_000 || 0, lifetime };
  } catch {
    throw new Error('it must return a JSON Web Token: three parts with dots between them, without `Bearer`');
  }
}
