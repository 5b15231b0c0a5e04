// The interface with which a test controls a peer, in Rust or in JavaScript. Streams that a test
// controls are identified by numbers.

/** The two implementations under test. */
export type Kind = 'rust' | 'js';

export interface Options {
  /** The relay through which the peer can be reached. Omitted if the peer only dials. */
  relay?: string;
}

/** The path of a connection: direct, or through the relay. */
export type Path = 'direct' | 'circuit';

export interface Peer {
  id(): Promise<string>;
  /** Resolves to the address for direct connections, once there is one. */
  address(): Promise<string>;
  /** Dials an address. Resolves when the connection is open. */
  dial(address: string): Promise<void>;
  /** Returns the connections to a peer, oldest first. */
  paths(peer: string): Promise<Path[]>;
  /** Resolves when there is a direct connection to a peer. */
  connected(peer: string): Promise<void>;
  /** Resolves when there is no direct connection to a peer. */
  disconnected(peer: string): Promise<void>;
  /** Closes the direct connection to a peer. */
  disconnect(peer: string): Promise<void>;

  /** Opens a stream on the direct connection. */
  open(peer: string): Promise<number>;
  /** Resolves to the next stream that another peer has opened. */
  accept(): Promise<number>;
  /** Writes the first `bytes` bytes of the pattern. */
  write(stream: number, bytes: number): Promise<void>;
  /** Closes the stream for writing. Resolves when the other side has received everything. */
  finish(stream: number): Promise<void>;
  /** Reads the first `bytes` bytes of a stream. Rejects if they differ from the pattern. */
  readExact(stream: number, bytes: number): Promise<void>;
  /**
   * Reads until the end of the stream. Resolves to the number of received bytes. Rejects if they
   * differ from the pattern, or if the stream is reset.
   */
  readToEnd(stream: number): Promise<number>;
  /** Stops reading from a stream that is already closed for writing. */
  stopReading(stream: number): Promise<void>;
  /** Resets the stream. */
  reset(stream: number): Promise<void>;
  /**
   * Opens `count` streams at once, which the other side echoes. Consecutive streams carry
   * different requests. Resolves to the number of correct responses.
   */
  countEchoes(peer: string, count: number): Promise<number>;
}

/**
 * The protocol of echoed streams: the receiver reads to the end, sends the same data back and
 * closes the stream.
 */
export const ECHO = '/interop/echo/1';

/** The protocol of the streams that a test controls. */
export const MANUAL = '/interop/manual/1';
