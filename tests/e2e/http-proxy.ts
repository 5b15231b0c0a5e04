// A proxy before a relay that passes HTTP on, and refuses each WebSocket, as in some offices.
import { once } from 'node:events';
import { createServer, request } from 'node:http';
import type { AddressInfo } from 'node:net';

export interface HttpProxy extends AsyncDisposable {
  /** The address to use as a relay. */
  readonly url: string;
  /** The methods of the requests so far. */
  readonly methods: string[];
  /** The requests that have no answer yet. */
  open: number;
  /** After so many requests, further ones get no answer. */
  limit: number;
}

export async function startHttpProxy(relayPort: number): Promise<HttpProxy> {
  const server = createServer((incoming, outgoing) => {
    const { method = '', url: path, headers } = incoming;
    proxy.open += 1;
    outgoing.on('close', () => (proxy.open -= 1));
    if (proxy.methods.push(method) > proxy.limit) return;
    const forwarded = request({ host: '127.0.0.1', port: relayPort, method, path, headers }, (answer) =>
      answer.pipe(outgoing.writeHead(answer.statusCode ?? 502, answer.headers)),
    );
    incoming.pipe(forwarded.on('error', () => outgoing.destroy()));
  });
  server.on('upgrade', (_, socket) => socket.on('error', () => {}).end('HTTP/1.1 403 Forbidden\r\n\r\n'));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const proxy: HttpProxy = {
    url: `ws://127.0.0.1:${(server.address() as AddressInfo).port}`,
    methods: [],
    open: 0,
    limit: Number.POSITIVE_INFINITY,
    async [Symbol.asyncDispose]() {
      server.close().closeAllConnections();
    },
  };
  return proxy;
}
