// src/service-worker.js
import { version } from '$app/env';
import { assets, immutable } from '$app/manifest';

// `immutable` has the engine, too.
const pathOf = ({ path }) => new URL(path, location.href).pathname;
const paths = [...immutable.map(pathOf), ...assets.map(pathOf), '/'];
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
  // A form's action has the path of its page.
  if (event.request.method !== 'GET') return;
  const { origin, pathname } = new URL(event.request.url);
  if (origin !== location.origin || !paths.includes(pathname)) return;
  const cached = caches.match(pathname, { cacheName: name });
  event.respondWith(cached.then((found) => found ?? fetch(event.request)));
});
