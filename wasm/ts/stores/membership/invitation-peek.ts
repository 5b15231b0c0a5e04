/**
 * Finds the relays of an invitation while the engine is still being downloaded. The result is only
 * a hint: the engine checks the invitation (core/src/membership/invitation.rs).
 */
import { fromBase64Url } from '../../data/codec/base64url.js';

const VERSION = 3;
const SECRET_AND_STORE_BYTES = 48;
const INVITER_AND_SEED_BYTES = 32;
const HANDOVER_BYTES = 16;
const PUBLIC_LINK = 4;
const RELAYS_MAX = 4;

export function peekInvitation(text: string): { relays: string[]; isPublic: boolean } | undefined {
  if (!/^[\w-]{100,}$/.test(text)) return undefined;
  // The last characters belong to the checksum.
  let rest = fromBase64Url(text.slice(0, text.length & ~3));
  const take = (length: number) => {
    const taken = rest.slice(0, length);
    rest = rest.slice(length);
    return taken;
  };
  const byte = () => take(1).charCodeAt(0) || 0;
  // No number of an invitation takes more than two bytes.
  const varint = (low = byte()) => (low < 128 ? low : low - 128 + 128 * byte());
  if (byte() !== VERSION || varint() > rest.length) return undefined;
  take(SECRET_AND_STORE_BYTES);
  const isPublic = byte() === PUBLIC_LINK;
  take(INVITER_AND_SEED_BYTES);
  take(varint() * HANDOVER_BYTES);
  // The name of the store.
  take(varint());
  return { relays: Array.from({ length: Math.min(varint(), RELAYS_MAX) }, () => take(varint())), isPublic };
}
