// The test pages, which open a store like an application, and the servers that they use.
import { once } from 'node:events';
import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PACKAGE_DIST } from '../../../scripts/paths.mjs';
import { serve } from '../../../scripts/serve.mjs';
import { WebKit } from './browser.mjs';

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

/** Increments a counter without a pause, and reports each result to the address in the query. */
const COUNTING_PAGE = `<!doctype html><title>counting</title><script type="module">
  import { GossipStore } from '/package/index.js';
  const store = await GossipStore.open('webkit', { relays: [] });
  const reports = new URLSearchParams(location.search).get('reports');
  const before = (await store.get('count')) ?? 0;
  for (let acknowledged = 0, failed = 0; ; ) {
    await store.increment('count').then(() => acknowledged++, () => failed++);
    const report = { before, acknowledged, failed, problem: store.status.storage.problem };
    // A request fails if the test ends the process that makes it.
    await fetch(reports, { method: 'POST', mode: 'no-cors', body: JSON.stringify(report) }).catch(() => {});
    if (failed > 0) await new Promise((resolve) => setTimeout(resolve, 20));
  }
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
  writeFileSync(join(folder, 'counting.html'), COUNTING_PAGE);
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

/** Receives reports from pages in browsers without WebDriver. */
export class Reports {
  #waiters = [];

  static async start(test) {
    const reports = new Reports();
    reports.url = await listen(test, async (request, response) => {
      let text = '';
      for await (const chunk of request) text += chunk;
      response.end();
      reports.#dispatch(JSON.parse(text));
    });
    return reports;
  }

  #dispatch(report) {
    this.#waiters = this.#waiters.filter(({ matches, resolve }) => {
      if (!matches(report)) return true;
      resolve(report);
      return false;
    });
  }

  /** Returns the next report that matches. The test's time limit also ends this wait. */
  next(matches) {
    return new Promise((resolve) => this.#waiters.push({ matches, resolve }));
  }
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
  process.once('exit', () => rmSync(folder, { recursive: true, force: true, maxRetries: 5, retryDelay: 200 }));
  return folder;
}

/** Creates a browser profile. Returns the browser's option for it. */
export function newProfile() {
  return `--profile=${newFolder()}`;
}
