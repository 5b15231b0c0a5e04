// Many newcomers in one request to a relay. It is written from PROTOCOL.md, sections 7 and 10,
// because a thousand real stores would take minutes.
import { createPrivateKey, createPublicKey, hkdfSync, randomBytes, sign } from 'node:crypto';
import { blake3 } from '@noble/hashes/blake3.js';

/** The beginning of an Ed25519 key in PKCS #8 (RFC 8410). */
const PKCS8 = Buffer.from('302e020100300506032b657004220420', 'hex');

const [OPERATION, REQUEST, TICKET] = [1, 5, 6];

const concat = (...parts: (Uint8Array | number[] | string)[]) => Buffer.concat(parts.map((part) => Buffer.from(part)));
const hash = (label: string, bytes: Uint8Array) => blake3(bytes, { context: concat(`gossipstore 1 ${label}`) });
const derive = (key: Uint8Array, info: Uint8Array) => Buffer.from(hkdfSync('sha256', key, '', info, 32));
const varint = (n: number): number[] => (n < 128 ? [n] : [(n % 128) + 128, ...varint(Math.floor(n / 128))]);

/** Lets so many strangers join by an invitation, at the relay with this port. */
export async function joinCrowd(invitation: string, count: number, port: number): Promise<void> {
  const bytes = Buffer.from(invitation.replace('#join=', ''), 'base64url');
  const content = bytes.subarray(bytes.readUInt8(1) < 128 ? 2 : 3);
  const store = content.subarray(32, 48);
  const inviter = content.subarray(49, 65);
  const ticket = keyOf(derive(content.subarray(65, 81), concat('gossipstore 1 signing key')), store);
  const id = hash('invitation', concat(inviter, ticket.public)).subarray(0, 16);
  const own = keyOf(randomBytes(32), store);
  const joins = Array.from({ length: count }, () => {
    const [identityKey, encryptionKey] = [randomBytes(32), randomBytes(32)];
    const member = hash('identity', concat(identityKey, own.public, encryptionKey)).subarray(0, 16);
    const join = concat([1], member, own.public, identityKey, encryptionKey, inviter, id);
    return concat(join, own.sign(OPERATION, join), [1], ticket.public, ticket.sign(TICKET, join));
  });
  const list = async (access: Uint8Array, offer: Uint8Array) => {
    const request = concat(
      [8],
      access,
      store,
      randomBytes(16),
      varint(Math.floor(Date.now() / 1_000)),
      [1, 0, 0, 0],
      offer,
    );
    const signature = own.sign(REQUEST, blake3(request));
    const body = concat(request, signature, blake3(signature, { key: blake3(request) }).subarray(0, 16));
    const response = await fetch(`http://127.0.0.1:${port}/mailbox`, { method: 'POST', body });
    if (!response.ok) throw new Error(await response.text());
  };
  const descriptor = await (await fetch(`http://127.0.0.1:${port}/mailbox`)).arrayBuffer();
  const peer = concat([0, 36, 8, 1, 18, 32], new Uint8Array(descriptor, 2));
  const operations = concat(...joins);
  const access = derive(content.subarray(0, 32), concat('gossipstore 1 mailbox at ', peer));
  await list(access, concat([0], varint(operations.length), operations));
}

function keyOf(seed: Uint8Array, store: Uint8Array) {
  const key = createPrivateKey({ key: concat(PKCS8, seed), format: 'der', type: 'pkcs8' });
  return {
    public: createPublicKey(key).export({ format: 'der', type: 'spki' }).subarray(-32),
    sign: (purpose: number, bytes: Uint8Array) => sign(null, hash('signature', concat([purpose], store, bytes)), key),
  };
}
