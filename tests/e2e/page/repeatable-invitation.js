/**
 * Opens the same invitation on each device of an owner, by fixing its 16 random bytes.
 * @param {import('@gossipstore/core').GossipStore} store
 */
export async function inviteRepeatably(store) {
  const random = crypto.getRandomValues.bind(crypto);
  /** @param {Uint8Array<ArrayBuffer>} bytes */
  const fixed = (bytes) => (bytes.length === 16 ? bytes.fill(1) : random(bytes));
  Object.assign(crypto, { getRandomValues: fixed });
  const invitation = store.link({ uses: 1_000, ttl: Number.POSITIVE_INFINITY, withoutRelays: true });
  const link = await invitation.finally(() => Reflect.deleteProperty(crypto, 'getRandomValues'));
  return link.replace(/.*join=/, '');
}
