// Serves built pages, for the site on this machine and for the tests. A development server would
// not show how they behave.
import { once } from 'node:events';
import { createServer } from 'node:http';
import { sep } from 'node:path';
import serveStatic from 'serve-static';

/**
 * @param {string | Record<string, string | Promise<string>>} site a folder, or folders by their
 * paths, as in `{ '/docs': folder, '': other }`, where the first match counts. Requests wait for a
 * folder that is still being built
 * @param {number} [port] 0 lets the system choose
 * @param {{ host?: string, settings?: object }} [options] `host`: by default only this machine can
 * connect. `settings` replace the file `settings.json`
 * @returns {Promise<{ port: number, origin: string, close(): Promise<void> }>} rejects with
 * `EADDRINUSE` if the port is taken
 */
export async function serve(site, port = 0, { host = '127.0.0.1', settings } = {}) {
  const folders = Object.entries(typeof site === 'string' ? { '': site } : site);
  const server = createServer(async (request, response) => {
    const fail = (error) => {
      if (!response.headersSent) response.writeHead(error?.status ?? 500);
      response.end();
    };
    if (settings && request.url === '/settings.json') {
      response.writeHead(200, { 'content-type': 'application/json', 'cache-control': 'no-cache' });
      return response.end(JSON.stringify(settings));
    }
    if (folders.some(([path]) => request.url === path))
      return response.writeHead(301, { location: `${request.url}/` }).end();
    const [path, folder] = folders.find(([path]) => request.url.startsWith(`${path}/`)) ?? [];
    request.url = request.url.slice(path?.length);
    try {
      serveStatic(await folder, { setHeaders, fallthrough: false, redirect: false })(request, response, fail);
    } catch (error) {
      fail(error);
    }
  });
  await once(server.listen(port, host), 'listening');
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
  response.setHeader('content-security-policy', "frame-ancestors 'self'");
}
