// Serves a built page, for the demo on this machine and for the tests. A development server would
// not show how the built page behaves.
import { once } from 'node:events';
import { createServer } from 'node:http';
import { sep } from 'node:path';
import serveStatic from 'serve-static';

/**
 * Serves `folder` on this machine only.
 * @param {string} folder
 * @param {number} [port] 0 lets the system choose
 * @returns {Promise<{ port: number, origin: string, close(): Promise<void> }>} rejects with
 * `EADDRINUSE` if the port is taken
 */
export async function serve(folder, port = 0) {
  const files = serveStatic(folder, { setHeaders, fallthrough: false, redirect: false });
  const server = createServer((request, response) =>
    files(request, response, (error) => {
      if (!response.headersSent) response.writeHead(error?.status ?? 500);
      response.end();
    }),
  );
  await once(server.listen(port, '127.0.0.1'), 'listening');
  const address = server.address();
  return {
    port: address.port,
    origin: `http://127.0.0.1:${address.port}`,
    close: () =>
      new Promise((resolve) => {
        server.close(() => resolve());
        server.closeAllConnections();
      }),
  };
}

function setHeaders(response, file) {
  // File names in `assets/` contain a hash, so they can be cached forever. The page and its service
  // worker have fixed names and are revalidated each time: a stale worker would hide new versions.
  response.setHeader('cache-control', file.includes(`${sep}assets${sep}`) ? 'max-age=31536000, immutable' : 'no-cache');
  response.setHeader('x-content-type-options', 'nosniff');
  // Prevents clickjacking. A policy in a `<meta>` element cannot do that.
  response.setHeader('content-security-policy', "frame-ancestors 'none'");
}
