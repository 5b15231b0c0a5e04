/** A TCP forwarder that counts bytes, and can have the speed of a real line. */

import { once } from 'node:events';
import { connect, createServer } from 'node:net';

/** How far a line may run ahead of its speed. Timers cannot pause it for each packet. */
const BURST_MS = 20;

/**
 * Forwards a free port to another. Returns the line: its `port`, the bytes that went `up` and
 * `down`, and `bitsPerSecond`, which may be changed and applies to each direction.
 */
export async function openLine(harness, target, bitsPerSecond = Number.POSITIVE_INFINITY) {
  const line = { port: 0, up: 0, down: 0, bitsPerSecond };
  const busyUntil = { up: 0, down: 0 };
  const sockets = new Set();
  const forward = (from, to, direction) => {
    sockets.add(from);
    from.on('data', (chunk) => {
      line[direction] += chunk.length;
      const now = performance.now();
      busyUntil[direction] = Math.max(now, busyUntil[direction]) + (chunk.length * 8_000) / line.bitsPerSecond;
      const wait = busyUntil[direction] - now - BURST_MS;
      if (wait <= 0) return to.write(chunk);
      from.pause();
      setTimeout(() => to.write(chunk, () => from.resume()), wait);
    });
    // `close` follows, which closes the other end.
    from.on('error', () => {});
    from.on('close', () => sockets.delete(from) && to.destroySoon());
  };
  const server = createServer({ noDelay: true }, (client) => {
    const upstream = connect({ port: target, host: '127.0.0.1', noDelay: true });
    forward(client, upstream, 'up');
    forward(upstream, client, 'down');
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  harness.defer(() => {
    for (const socket of sockets) socket.destroy();
    server.close();
  });
  line.port = server.address().port;
  return line;
}
