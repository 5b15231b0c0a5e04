/** Compares lists of relays as sets: order, repeats and surrounding spaces do not count. */

type Relays = readonly string[];

/** Returns whether all of `relays` are among `others`. */
export function areAmong(relays: Relays, others: Relays): boolean {
  return relays.every((relay) => others.some((other) => other.trim() === relay.trim()));
}

export function areSameRelays(a: Relays, b: Relays): boolean {
  return areAmong(a, b) && areAmong(b, a);
}

/** Returns the relays that a store uses. */
export function relaysOf(status: { readonly relays: readonly { readonly address: string }[] }): string[] {
  return status.relays.map(({ address }) => address);
}
