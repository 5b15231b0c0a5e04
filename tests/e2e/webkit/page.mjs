// The test pages, which open a store like an application, and the servers that they use.
import { once } from 'node:events';
import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PACKAGE_DIST, relayBinary } from '../../../scripts/paths.mjs';
import { freePort, startRelay } from '../../../scripts/relay.mjs';
import { serve } from '../../../scripts/serve.mjs';
import { StandaloneWebKit, WebKit } from './browser.mjs';

const PAGE = `<!doctype html><title>store</title><script type="module">
  import { GossipStore } from '/package/index.js';
  window.store = await GossipStore.open('webkit', { relays: [] });
  window.isOpen = true;
</script><script>
  window.opened = async () => {
    while (!window.isOpen) await new Promise((resolve) => setTimeout(resolve, 20));
    return window.store;
  };
</script>`;

/** Opens nothing by itself. */
const PACKAGE_PAGE = `<!doctype html><title>package</title><script>
  window.loaded = Promise.all([import('/package/index.js'), import('/package/adapters/account.js')])
    .then((modules) => Object.assign(window, ...modules));
  window.relays = new URLSearchParams(location.search).getAll('relay');
  window.outcomeOf = (promise) => promise.then(() => 'done', (error) => error.code ?? String(error));
</script>`;

/** Opens a store. After a message, it begins a transaction of that mode, and freezes. */
const WORKER = `import { GossipStore } from '/package/index.js';
  const store = await GossipStore.open('webkit', { relays: [] });
  const freeze = () => {
    postMessage('frozen');
    for (;;);
  };
  const { transaction } = IDBDatabase.prototype;
  onmessage = ({ data: mode }) => {
    IDBDatabase.prototype.transaction = function (...args) {
      if (args[1] === mode) queueMicrotask(freeze);
      return transaction.apply(this, args);
    };
    if (mode === 'readwrite') store.set('new', 1);
    else store.close().then(() => GossipStore.open('webkit', { relays: [] }));
  };
  await store.set('old', 1);
  postMessage('open');`;

/** Serves the pages until the test ends. Returns their origin. */
export async function servePage(test) {
  const folder = mkdtempSync(join(tmpdir(), 'gossipstore-webkit-'));
  writeFileSync(join(folder, 'index.html'), PAGE);
  writeFileSync(join(folder, 'package.html'), PACKAGE_PAGE);
  writeFileSync(join(folder, 'worker.js'), WORKER);
  writeFileSync(join(folder, 'elsewhere.html'), '<!doctype html><title>elsewhere</title>');
  symlinkSync(PACKAGE_DIST, join(folder, 'package'));
  const server = await serve(folder);
  test.after(async () => {
    await server.close();
    rmSync(folder, { recursive: true, force: true });
  });
  return server.origin;
}

/** Serves the pages and starts a browser with a new profile, both until the test ends. */
export async function startBrowser(test) {
  const origin = await servePage(test);
  const browser = await WebKit.start(newProfile());
  test.after(() => browser.close());
  return { browser, origin };
}

/** Starts a browser without WebDriver, until the test ends. */
export function startStandalone(test, profile = newProfile()) {
  const browser = new StandaloneWebKit(profile);
  test.after(() => browser.close());
  return browser;
}

/** Starts a relay, until the test ends. Returns its address. */
export async function serveRelay(test) {
  const port = await freePort();
  const binary = process.env.GOSSIPSTORE_RELAY ?? relayBinary('dev');
  const relay = await startRelay({ binary, port, identity: join(newFolder(), 'relay.key') });
  test.after(() => relay.stop());
  return `ws://127.0.0.1:${port}`;
}

/** Shows a new page that has the package's exports and `relays` as globals. */
export async function loadPackage(browser, origin, relay) {
  await browser.goto(`${origin}/package.html?${new URLSearchParams({ page: Math.random(), ...(relay && { relay }) })}`);
  await browser.run(() => window.loaded.then(() => {}));
}

/** Starts a server on this machine, until the test ends. Returns its address. */
async function listen(test, handler) {
  const server = createServer(handler).listen(0, '127.0.0.1');
  await once(server, 'listening');
  test.after(() => {
    server.closeAllConnections();
    server.close();
  });
  return `http://127.0.0.1:${server.address().port}/`;
}

/**
 * Starts a server that never answers. A page that calls `stopPage` with the returned address waits
 * for a synchronous request and does nothing else, like a hidden tab on iOS.
 */
export function startHangingServer(test) {
  return listen(test, () => {});
}

/** Stops the page shortly after the driver got its answer. For `WebKit.run`. */
export function stopPage(url) {
  setTimeout(() => {
    const request = new XMLHttpRequest();
    request.open('GET', url, false);
    request.send();
  }, 50);
}

/** Creates a folder that is removed at the exit. A hook would run before the browser is closed. */
export function newFolder() {
  const folder = mkdtempSync(join(tmpdir(), 'gossipstore-webkit-'));
  process.setMaxListeners(process.getMaxListeners() + 1);
  process.once('exit', () => rmSync(folder, { recursive: true, force: true, maxRetries: 5, retryDelay: 200 }));
  return folder;
}

/** Creates a browser profile. Returns the browser's option for it. */
export function newProfile() {
  return `--profile=${newFolder()}`;
}
