// A part of the service worker. A first visit does not download the code for accounts, so that file
// is not precached. A device that uses it has a cache of its own, which each update fills again.
const ACCOUNT_CACHE = 'account';
// The build fills in the name.
const ACCOUNT_URL = new URL('ACCOUNT_CHUNK', location.href).href;

async function cacheAccount() {
  if (await caches.has(ACCOUNT_CACHE)) await (await caches.open(ACCOUNT_CACHE)).add(ACCOUNT_URL);
}

async function evictOldVersions() {
  if (!(await caches.has(ACCOUNT_CACHE))) return;
  const cache = await caches.open(ACCOUNT_CACHE);
  for (const request of await cache.keys()) if (request.url !== ACCOUNT_URL) await cache.delete(request);
}

addEventListener('install', (event) => event.waitUntil(cacheAccount()));
addEventListener('activate', (event) => event.waitUntil(evictOldVersions()));
addEventListener('fetch', (event) => {
  if (event.request.url !== ACCOUNT_URL) return;
  const cached = caches.match(ACCOUNT_URL, { ignoreVary: true });
  event.respondWith(cached.then((response) => response ?? fetch(event.request)));
});
