// src/service-worker.js
import { build, files, version } from '$service-worker';

// `build` has the engine, too.
const paths = [...build, ...files, '/'];
const name = `app ${version}`;

self.addEventListener('install', (event) => {
  event.waitUntil(caches.open(name).then((cache) => cache.addAll(paths)));
});

self.addEventListener('activate', (event) => {
  const isOld = (key) => key.startsWith('app ') && key !== name;
  const remove = (keys) => keys.filter(isOld).map((key) => caches.delete(key));
  event.waitUntil(caches.keys().then((keys) => Promise.all(remove(keys))));
});

self.addEventListener('fetch', (event) => {
  const { origin, pathname } = new URL(event.request.url);
  if (origin !== location.origin || !paths.includes(pathname)) return;
  const cached = caches.match(pathname, { cacheName: name });
  event.respondWith(cached.then((found) => found ?? fetch(event.request)));
});
