// A TCP forwarder between one person and the relay. A test can cut and restore it without affecting
// the other people. It carries real bytes on real sockets.
import { connect, createServer, type Server, type Socket } from 'node:net';

export class Line {
  readonly #sockets = new Set<Socket>();
  #isCut = false;
  #opened = 0;
  #bytes = 0;

  private constructor(
    private readonly server: Server,
    readonly port: number,
  ) {}

  /** Forwards a port that the system chooses to `target` on this machine. */
  static open(target: number): Promise<Line> {
    return new Promise((resolve, reject) => {
      const server = createServer((client) => {
        if (line.#isCut) {
          client.destroy();
          return;
        }
        line.#opened += 1;
        const upstream = connect(target, '127.0.0.1');
        for (const [socket, other] of [
          [client, upstream],
          [upstream, client],
        ] as const) {
          line.#sockets.add(socket);
          socket.setNoDelay(true);
          // An error at one end closes the other end.
          socket.on('error', () => other.destroy());
          socket.on('close', () => {
            line.#sockets.delete(socket);
            other.destroy();
          });
          socket.on('data', (chunk) => {
            line.#bytes += chunk.length;
          });
          socket.pipe(other);
        }
      });
      let line: Line;
      server.once('error', reject);
      server.listen(0, '127.0.0.1', () => {
        line = new Line(server, (server.address() as { port: number }).port);
        resolve(line);
      });
    });
  }

  /** How many connections were opened. */
  get opened(): number {
    return this.#opened;
  }

  /** How many bytes were forwarded, in both directions together. */
  get bytes(): number {
    return this.#bytes;
  }

  /** Closes all connections and refuses new ones, until `restore` is called. */
  cut(): void {
    this.#isCut = true;
    for (const socket of this.#sockets) socket.destroy();
  }

  restore(): void {
    this.#isCut = false;
  }

  close(): Promise<void> {
    this.cut();
    return new Promise((resolve) => this.server.close(() => resolve()));
  }
}
