/**
 * Opens the same invitation on each device of an owner, by fixing its 16 random bytes.
 * @param {import('@gossipstore/core').GossipStore} store
 */
export async function inviteRepeatably(store) {
  const random = crypto.getRandomValues.bind(crypto);
  /** @param {Uint8Array<ArrayBuffer>} bytes */
  const fixed = (bytes) => {
    if (bytes.length !== 16) return random(bytes);
    // Only these. The ids of the packs that are uploaded during the call have the same length.
    Reflect.deleteProperty(crypto, 'getRandomValues');
    return bytes.fill(1);
  };
  Object.assign(crypto, { getRandomValues: fixed });
  const invitation = store.link({ uses: 1_000, ttl: Number.POSITIVE_INFINITY, withoutRelays: true });
  const link = await invitation.finally(() => Reflect.deleteProperty(crypto, 'getRandomValues'));
  return link.replace(/.*join=/, '');
}
