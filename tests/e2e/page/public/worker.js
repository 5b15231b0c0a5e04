// A service worker for the tests that make one hang. It answers no request itself.
self.addEventListener('activate', (event) => event.waitUntil(self.clients.claim()));
self.addEventListener('fetch', (event) => void event.request);
