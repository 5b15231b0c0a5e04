// The JavaScript peer: js-libp2p in the configuration of a typical application.
import { circuitRelayTransport } from '@libp2p/circuit-relay-v2';
import { identify } from '@libp2p/identify';
import type { Connection, Libp2p, Stream } from '@libp2p/interface';
import { noise } from '@libp2p/noise';
import { webRTC } from '@libp2p/webrtc';
import { webSockets } from '@libp2p/websockets';
import { yamux } from '@libp2p/yamux';
import { multiaddr } from '@multiformats/multiaddr';
import { createLibp2p } from 'libp2p';
import { findMismatch, pattern } from './pattern.ts';
import { ECHO, MANUAL, type Options, type Path, type Peer } from './peer.ts';

/** Size of a single write, in bytes. */
const CHUNK_BYTES = 64 * 1024;

/**
 * Maximum number of concurrent streams, more than any test needs. By default, js-libp2p allows 32
 * for each protocol.
 */
const STREAMS_MAX = 1_024;

/** Replaces timeouts of a few seconds in js-libp2p, because the tests may keep the machine busy. */
const TIMEOUT_MS = 60_000;

/** An asynchronous first-in, first-out queue. */
class Queue<T> {
  readonly #values: T[] = [];
  readonly #consumers: ((value: T) => void)[] = [];

  push(value: T): void {
    const consumer = this.#consumers.shift();
    if (consumer) consumer(value);
    else this.#values.push(value);
  }

  next(): Promise<T> {
    const value = this.#values.shift();
    return value === undefined ? new Promise((resolve) => this.#consumers.push(resolve)) : Promise.resolve(value);
  }
}

/** Reads a stream from the beginning: js-libp2p resets a stream with 4 MiB of unread data. */
class StreamReader {
  readonly ended: Promise<void>;

  constructor(stream: Stream, onData: (bytes: Uint8Array) => void) {
    this.ended = new Promise((resolve, reject) => {
      stream.addEventListener('message', ({ data }) => {
        for (const bytes of data instanceof Uint8Array ? [data] : data) onData(bytes);
      });
      // A reset also triggers these events. The status tells the difference.
      const end = () => {
        if (stream.status === 'reset') reject(new Error('the other side reset the stream'));
        else if (stream.status === 'aborted') reject(new Error('the stream was aborted'));
        else resolve();
      };
      stream.addEventListener('end', end);
      stream.addEventListener('close', end);
    });
    // Prevent unhandled rejections: not every test waits for the end.
    this.ended.catch(() => {});
  }
}

/** A stream that a test controls. */
class ManualStream {
  #received = 0;
  #mismatch: number | undefined;
  readonly #reader: StreamReader;

  constructor(readonly stream: Stream) {
    this.#reader = new StreamReader(stream, (bytes) => {
      this.#mismatch ??= findMismatch(this.#received, bytes);
      this.#received += bytes.length;
    });
  }

  async readExact(bytes: number): Promise<void> {
    while (this.#received < bytes) await nextEvent(this.stream, 'message');
    this.#checkPattern();
  }

  async readToEnd(): Promise<number> {
    await this.#reader.ended;
    this.#checkPattern();
    return this.#received;
  }

  #checkPattern(): void {
    if (this.#mismatch !== undefined) throw new Error(`byte ${this.#mismatch} differs from the one that was sent`);
  }
}

/** Returns all data of a stream, until its end. */
async function readAll(stream: Stream): Promise<Uint8Array> {
  const received: Uint8Array[] = [];
  await new StreamReader(stream, (bytes) => received.push(bytes)).ended;
  return new Uint8Array(await new Blob(received as BlobPart[]).arrayBuffer());
}

async function echo(stream: Stream): Promise<void> {
  stream.send(await readAll(stream));
  await stream.close();
}

function isDirect(connection: Connection): boolean {
  return connection.limits === undefined && connection.remoteAddr.toString().includes('/webrtc');
}

class JsPeer implements Peer {
  readonly #node: Libp2p;
  readonly #streams: ManualStream[] = [];
  readonly #incoming = new Queue<number>();
  #echoes = 0;

  private constructor(node: Libp2p) {
    this.#node = node;
  }

  static async start({ relay }: Options): Promise<JsPeer> {
    const node = await createLibp2p({
      addresses: { listen: relay === undefined ? [] : [`${relay}/p2p-circuit`, '/webrtc'] },
      transports: [webSockets(), circuitRelayTransport(), webRTC({ rtcConfiguration: { iceServers: [] } })],
      connectionEncrypters: [noise()],
      streamMuxers: [yamux()],
      // By default, js-libp2p in a browser refuses to dial addresses of the same machine.
      connectionGater: { denyDialMultiaddr: () => false },
      connectionManager: { dialTimeout: TIMEOUT_MS, inboundUpgradeTimeout: TIMEOUT_MS },
      connectionMonitor: { pingTimeout: { minTimeout: TIMEOUT_MS, maxTimeout: TIMEOUT_MS } },
      services: { identify: identify() },
    });
    const peer = new JsPeer(node);
    const limits = { maxInboundStreams: STREAMS_MAX, maxOutboundStreams: STREAMS_MAX };
    await node.handle(MANUAL, (stream) => peer.#incoming.push(peer.#insert(stream)), limits);
    // The requester may have disconnected.
    await node.handle(ECHO, (stream) => echo(stream).catch(() => {}), limits);
    return peer;
  }

  async id(): Promise<string> {
    return this.#node.peerId.toString();
  }

  address(): Promise<string> {
    const findAddress = () =>
      this.#node
        .getMultiaddrs()
        .map(String)
        .find((address) => address.includes('/p2p-circuit/webrtc/'));
    return this.#waitFor('self:peer:update', findAddress);
  }

  async dial(address: string): Promise<void> {
    await this.#node.dial(multiaddr(address));
  }

  async paths(peer: string): Promise<Path[]> {
    return this.#connections(peer).map((connection) => (isDirect(connection) ? 'direct' : 'circuit'));
  }

  async connected(peer: string): Promise<void> {
    await this.#waitFor('connection:open', () => this.#connections(peer).some(isDirect) || undefined);
  }

  async disconnected(peer: string): Promise<void> {
    await this.#waitFor('connection:close', () => !this.#connections(peer).some(isDirect) || undefined);
  }

  async disconnect(peer: string): Promise<void> {
    await this.#direct(peer).close();
  }

  async open(peer: string): Promise<number> {
    return this.#insert(await this.#open(peer, MANUAL));
  }

  accept(): Promise<number> {
    return this.#incoming.next();
  }

  async write(stream: number, bytes: number): Promise<void> {
    const target = this.#manualStream(stream).stream;
    for (let start = 0; start < bytes; start += CHUNK_BYTES) {
      if (!target.send(pattern(start, Math.min(CHUNK_BYTES, bytes - start)))) await target.onDrain();
    }
  }

  finish(stream: number): Promise<void> {
    return this.#manualStream(stream).stream.close();
  }

  readExact(stream: number, bytes: number): Promise<void> {
    return this.#manualStream(stream).readExact(bytes);
  }

  readToEnd(stream: number): Promise<number> {
    return this.#manualStream(stream).readToEnd();
  }

  stopReading(stream: number): Promise<void> {
    return this.#manualStream(stream).stream.closeRead();
  }

  async reset(stream: number): Promise<void> {
    this.#manualStream(stream).stream.abort(new Error('aborted by the test'));
  }

  async countEchoes(peer: string, count: number): Promise<number> {
    const results = await Promise.all(Array.from({ length: count }, () => this.#checkEcho(peer)));
    return results.filter(Boolean).length;
  }

  async #checkEcho(peer: string): Promise<boolean> {
    const number = this.#echoes++;
    const request = pattern(number, 16 + (number % 100));
    const stream = await this.#open(peer, ECHO);
    const response = readAll(stream);
    stream.send(request);
    await stream.close();
    return String(await response) === String(request);
  }

  #connections(peer: string): Connection[] {
    return this.#node.getConnections().filter(({ remotePeer }) => remotePeer.toString() === peer);
  }

  #direct(peer: string): Connection {
    const direct = this.#connections(peer).find(isDirect);
    if (direct === undefined) throw new Error('there is no direct connection');
    return direct;
  }

  #open(peer: string, protocol: string): Promise<Stream> {
    return this.#direct(peer).newStream(protocol, { maxOutboundStreams: STREAMS_MAX });
  }

  #insert(stream: Stream): number {
    return this.#streams.push(new ManualStream(stream)) - 1;
  }

  #manualStream(stream: number): ManualStream {
    const found = this.#streams[stream];
    if (found === undefined) throw new Error('unknown stream');
    return found;
  }

  /** Waits until `condition` returns a value. Calls it again after each `event`. */
  async #waitFor<T>(
    event: 'self:peer:update' | 'connection:open' | 'connection:close',
    condition: () => T | undefined,
  ): Promise<T> {
    for (;;) {
      const found = condition();
      if (found !== undefined) return found;
      await nextEvent(this.#node, event);
    }
  }
}

export const start = (options: Options): Promise<Peer> => JsPeer.start(options);

interface Events {
  addEventListener(event: string, listener: () => void, options: { once: true }): void;
}

function nextEvent(target: unknown, event: string): Promise<void> {
  return new Promise((resolve) => (target as Events).addEventListener(event, () => resolve(), { once: true }));
}
