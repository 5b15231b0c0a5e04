/** A tab with a bare data channel, which shows the speed of the browser itself. */

import { measureLatency } from './latency.mjs';

const MESSAGE = new Uint8Array(16 * 1024);
const BUFFER_BYTES = 1024 * 1024;

const connection = new RTCPeerConnection();
const channel = connection.createDataChannel('bench', { negotiated: true, id: 0 });
channel.binaryType = 'arraybuffer';
channel.bufferedAmountLowThreshold = BUFFER_BYTES / 2;

const once = (target, type) => new Promise((resolve) => target.addEventListener(type, resolve, { once: true }));
const opened = once(channel, 'open');

/** Returns an offer, returns the answer to an offer, or accepts an answer. */
export async function negotiate(remote) {
  if (remote) await connection.setRemoteDescription(remote);
  if (remote?.type === 'answer') return undefined;
  await connection.setLocalDescription();
  while (connection.iceGatheringState !== 'complete') await once(connection, 'icegatheringstatechange');
  return connection.localDescription.toJSON();
}

export const connected = async () => void (await opened);

export const echo = () => channel.addEventListener('message', ({ data }) => channel.send(data));

export function ping(count) {
  const send = (n) => channel.send(String(n));
  return measureLatency(count, send, (handler) => channel.addEventListener('message', handler));
}

/** Sends an acknowledgement when this many bytes have arrived. */
export function expectBytes(bytes) {
  let received = 0;
  channel.addEventListener('message', ({ data }) => {
    received += data.byteLength;
    if (received >= bytes) channel.send('done');
  });
}

/** Sends bytes with a full buffer. Returns the milliseconds until the acknowledgement. */
export async function sendBytes(bytes) {
  const start = performance.now();
  for (let sent = 0; sent < bytes; sent += MESSAGE.length) {
    if (channel.bufferedAmount >= BUFFER_BYTES) await once(channel, 'bufferedamountlow');
    channel.send(MESSAGE);
  }
  await once(channel, 'message');
  return performance.now() - start;
}
