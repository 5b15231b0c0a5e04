/** A TCP forwarder that counts bytes, and can have the speed and the latency of a real line. */

import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';

/** How far a line may run ahead of its speed. Timers cannot pause it for each packet. */
const BURST_MS = 20;

/**
 * Forwards a free port to another. Returns the line: its `port`, the bytes that went `up` and
 * `down`, and `addPort(target)`, which resolves to another port on the same line. `bitsPerSecond`
 * may be changed, and applies to each direction. So may `roundTripMs`; a new connection takes two.
 */
export async function openLine(harness, target, bitsPerSecond = Number.POSITIVE_INFINITY) {
  const line = { port: 0, up: 0, down: 0, bitsPerSecond, roundTripMs: 0, addPort };
  const busyUntil = { up: 0, down: 0 };
  const sockets = new Set();
  const deliver = (action) => (line.roundTripMs ? setTimeout(action, line.roundTripMs / 2) : action());

  async function forward(from, to, direction) {
    if (line.roundTripMs) await sleep(2 * line.roundTripMs);
    for await (let rest of from) {
      // In pieces, so that connections share the line.
      while (rest.length > 0 && !to.destroyed) {
        const piece = rest.subarray(0, Math.ceil((line.bitsPerSecond * BURST_MS) / 8_000));
        const now = performance.now();
        rest = rest.subarray(piece.length);
        line[direction] += piece.length;
        busyUntil[direction] = Math.max(now, busyUntil[direction]) + (piece.length * 8_000) / line.bitsPerSecond;
        if (busyUntil[direction] > now + BURST_MS) await sleep(busyUntil[direction] - now - BURST_MS);
        deliver(() => to.write(piece));
      }
    }
  }

  function link(from, to, direction) {
    sockets.add(from);
    // An error ends `forward`, and so closes the other end.
    from.on('error', () => {});
    const close = () => sockets.delete(from) && deliver(() => to.destroySoon());
    forward(from, to, direction).then(close, close);
  }

  async function addPort(port) {
    const server = createServer({ noDelay: true }, (client) => {
      const upstream = connect({ port, host: '127.0.0.1', noDelay: true });
      link(client, upstream, 'up');
      link(upstream, client, 'down');
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    harness.defer(() => {
      for (const socket of sockets) socket.destroy();
      server.close();
    });
    return server.address().port;
  }

  line.port = await addPort(target);
  return line;
}
