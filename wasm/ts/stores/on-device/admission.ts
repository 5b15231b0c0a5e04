/** The token for a store that the package opens by itself. */
import { invalidOptions } from '../../basics/check.js';
import type { TokenOptions } from '../../data/options.js';
import { areAmong } from '../../data/relay-set.js';

export function checkTokenOptions(method: string, { token, relays }: TokenOptions): void {
  if ((token === undefined) !== (relays === undefined)) {
    throw invalidOptions(method, '`relays` names the relays that may see `token`; pass both, or neither');
  }
}

/** Returns the options for a store with these relays, with the token if all of them may see it. */
export function admissionOf(relays: readonly string[], { token, relays: trusted = [] }: TokenOptions) {
  return areAmong(relays, trusted) ? { token, relays } : { token: undefined, relays: undefined };
}
