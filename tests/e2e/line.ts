// A TCP forwarder between one person and the relay. A test can make it fail without affecting the
// other people. It carries real bytes on real sockets.
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import type { Dice } from '../../scripts/random.mjs';

/**
 * - `cut`: closes all connections and refuses new ones.
 * - `stall`: holds all bytes back, and delivers them later.
 * - `blackHole`: the present connections are silent for ever, as after a router has forgotten them.
 * - `halfClose`: closes one direction of the present connections.
 * - `flipBits`: flips one bit in some of the chunks.
 */
export type LineFault = 'cut' | 'stall' | 'blackHole' | 'halfClose' | 'flipBits';

const FLIP_PROBABILITY = 0.2;

interface Connection {
  readonly sockets: readonly [client: Socket, upstream: Socket];
  isSilent: boolean;
}

export class Line {
  readonly #server = createServer({ allowHalfOpen: true, noDelay: true }, (client) => this.#accept(client));
  readonly #connections = new Set<Connection>();
  #fault: { readonly kind: LineFault; readonly dice?: Dice | undefined } | undefined;
  #webSockets = 0;
  #bytes = 0;
  #stallAt = Number.POSITIVE_INFINITY;

  private constructor(private readonly target: number) {}

  /** Forwards a port that the system chooses to `target` on this machine. */
  static async open(target: number): Promise<Line> {
    const line = new Line(target);
    await once(line.#server.listen(0, '127.0.0.1'), 'listening');
    return line;
  }

  get port(): number {
    return (this.#server.address() as AddressInfo).port;
  }

  /** How many WebSockets were opened. The first requests to a mailbox use plain HTTP. */
  get webSockets(): number {
    return this.#webSockets;
  }

  /** How many bytes were forwarded, in both directions together. */
  get bytes(): number {
    return this.#bytes;
  }

  /** Makes the line fail until `restore` is called. `dice` chooses bits and directions. */
  inject(kind: LineFault, dice?: Dice): void {
    this.#fault = { kind, dice };
    for (const connection of this.#connections) {
      const { sockets } = connection;
      if (kind === 'blackHole') connection.isSilent = true;
      if (kind === 'halfClose') dice?.pick(sockets).end();
      if (kind === 'stall') for (const socket of sockets) socket.pause();
      if (kind === 'cut') for (const socket of sockets) socket.destroy();
    }
  }

  cut(): void {
    this.inject('cut');
  }

  /** Restores the line, until it has forwarded so many `bytes` in all. Then it stalls. */
  stallAt(bytes: number): void {
    this.restore();
    this.#stallAt = bytes;
  }

  restore(): void {
    this.#stallAt = Number.POSITIVE_INFINITY;
    this.#fault = undefined;
    for (const { sockets } of this.#connections) for (const socket of sockets) socket.resume();
  }

  close(): Promise<void> {
    this.cut();
    return new Promise((resolve) => this.#server.close(() => resolve()));
  }

  #accept(client: Socket): void {
    if (this.#fault?.kind === 'cut') {
      client.destroy();
      return;
    }
    client.once('data', (request) => {
      if (/^upgrade: websocket/im.test(String(request))) this.#webSockets += 1;
    });
    const upstream = connect({ port: this.target, host: '127.0.0.1', allowHalfOpen: true, noDelay: true });
    const connection: Connection = { sockets: [client, upstream], isSilent: false };
    this.#connections.add(connection);
    this.#forward(connection, client, upstream);
    this.#forward(connection, upstream, client);
  }

  #forward(connection: Connection, from: Socket, to: Socket): void {
    from.on('data', (chunk: Buffer) => {
      if (connection.isSilent || !to.writable) return;
      const { kind, dice } = this.#fault ?? {};
      if (kind === 'flipBits' && dice?.chance(FLIP_PROBABILITY)) {
        const at = dice.below(chunk.length);
        chunk.writeUInt8(chunk.readUInt8(at) ^ (1 << dice.below(8)), at);
      }
      this.#bytes += chunk.length;
      to.write(chunk);
      if (this.#bytes > this.#stallAt) this.inject('stall');
    });
    from.on('end', () => connection.isSilent || to.end());
    // `close` follows, which closes the other end.
    from.on('error', () => {});
    from.on('close', () => {
      if (!connection.isSilent) to.destroySoon();
      if (to.destroyed) this.#connections.delete(connection);
    });
    if (this.#fault?.kind === 'stall') from.pause();
  }
}
