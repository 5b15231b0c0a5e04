import { cpSync, existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { preloadEngine } from '@gossipstore/core/vite';
import { defineConfig } from 'vite';
import { VitePWA } from 'vite-plugin-pwa';
import { securityPolicy } from '../scripts/security-policy.mjs';

const HERE = import.meta.dirname;
const names = readdirSync(HERE).filter((name) => existsSync(join(HERE, name, 'package.json')));

const excalidrawFonts = {
  name: 'excalidraw-fonts',
  // Each font also names a CDN, for which the Content Security Policy would log an error.
  transform: {
    filter: { id: /@excalidraw\/excalidraw\//, code: 'ASSETS_FALLBACK_URL' },
    handler: (code) => code.replace('`https://esm.sh/', 'location.origin + `/'),
  },
  writeBundle({ dir }) {
    const fonts = join(HERE, '../node_modules/@excalidraw/excalidraw/dist/prod/fonts');
    cpSync(fonts, join(dir, 'whiteboard/fonts'), { recursive: true });
  },
};

// It keeps only the files of the examples that were opened, because the whiteboard is large.
const serviceWorker = VitePWA({
  manifest: false,
  injectRegister: false,
  workbox: {
    globPatterns: [],
    navigateFallback: null,
    cleanupOutdatedCaches: false,
    inlineWorkboxRuntime: true,
    skipWaiting: true,
    clientsClaim: true,
    runtimeCaching: [
      {
        urlPattern: ({ sameOrigin }) => sameOrigin,
        handler: 'NetworkFirst',
        options: {
          cacheName: 'examples',
          expiration: { maxEntries: 300 },
          matchOptions: { ignoreVary: true },
          // The fragment may be an invitation.
          plugins: [{ cacheKeyWillBeUsed: async ({ request }) => request.url.split('#')[0] }],
        },
      },
    ],
  },
});

export default defineConfig({
  base: './',
  plugins: [excalidrawFonts, preloadEngine({ compress: false }), securityPolicy, serviceWorker],
  build: {
    target: 'es2022',
    chunkSizeWarningLimit: 5_000,
    reportCompressedSize: false,
    rolldownOptions: {
      input: ['.', ...names].map((name) => join(HERE, name, 'index.html')),
      checks: { moduleLevelDirective: false },
    },
  },
});
