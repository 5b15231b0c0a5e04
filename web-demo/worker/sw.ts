// The page's service worker. After one visit, the page starts without a network. The worker caches
// only the files of its own version. It does not see the list's data: the store stores it, and
// synchronises it through WebSockets and WebRTC.
import { familyOf, type WorkerInfo, type WorkerRequest } from './messages.js';
import { Precache, type PrecacheList } from './precache.js';

declare const self: ServiceWorkerGlobalScope;
/** Inserted by the build. */
declare const PRECACHE: PrecacheList;

const { scope } = self.registration;
const precache = new Precache(PRECACHE.version, PRECACHE.files, scope, {
  caches: self.caches,
  fetch: (request, init) => self.fetch(request, init),
});

/**
 * The lock for filling or deleting caches. An old worker may delete caches while a new one is being
 * installed.
 */
const CACHES_LOCK = `${familyOf(scope)}caches`;

// The new worker does not skip waiting: the user decides when the page changes. If this rejects,
// the old worker stays active.
self.addEventListener('install', (event) => {
  event.waitUntil(self.navigator.locks.request(CACHES_LOCK, () => precache.fill()));
});

self.addEventListener('activate', (event) => {
  // Claim open pages. Otherwise a page that was loaded before there was a worker would not notice
  // when the next version takes over.
  event.waitUntil(Promise.all([self.clients.claim(), tidy()]));
});

self.addEventListener('fetch', (event) => {
  const url = precache.urlOf(event.request);
  if (url !== undefined) event.respondWith(precache.answer(url, event.request));
});

self.addEventListener('message', (event) => {
  const { type } = event.data as WorkerRequest;
  switch (type) {
    case 'about': {
      const [port] = event.ports;
      const about = async (): Promise<WorkerInfo> => ({
        version: precache.version,
        complete: await precache.isComplete(),
      });
      event.waitUntil(about().then((answer) => port?.postMessage(answer)));
      break;
    }
    case 'take over':
      event.waitUntil(self.skipWaiting());
      break;
    case 'tidy':
      event.waitUntil(tidy());
      break;
  }
});

/** Deletes the caches of versions without an open page. */
async function tidy(): Promise<void> {
  // If the lock is taken, another worker is filling a cache. A later call will clean up.
  await self.navigator.locks.request(CACHES_LOCK, { ifAvailable: true }, async (lock) => {
    const { installing, waiting } = self.registration;
    if (lock === null || installing !== null || waiting !== null) return;
    const windows = await self.clients.matchAll({ type: 'window', includeUncontrolled: true });
    const { held = [] } = await self.navigator.locks.query();
    const inUse = held.map(({ name = '' }) => name).filter((name) => name.startsWith(familyOf(scope)));
    const pages = windows.filter(({ url }) => url.startsWith(scope)).length;
    // A page without a lock has only just begun to load, and its version is unknown, so nothing is
    // deleted. One lock is subtracted for `CACHES_LOCK`, which this function holds.
    if (inUse.length - 1 < pages) return;
    await precache.prune(new Set(inUse));
  });
}
