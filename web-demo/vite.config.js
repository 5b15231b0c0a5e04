import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { preloadEngine } from '@gossipstore/core/vite';
import { renderToStaticMarkup } from 'react-dom/server';
import { defineConfig, runnerImport } from 'vite';
import { VitePWA } from 'vite-plugin-pwa';
import { integrityOf, securityPolicy } from '../scripts/security-policy.mjs';

const HERE = import.meta.dirname;

/** Renders the sample cards into the page, so that its first paint does not wait for a script. */
const placeholder = {
  name: 'placeholder',
  async transformIndexHtml(html) {
    const { module } = await runnerImport(join(HERE, 'src/page/placeholder.tsx'), { logLevel: 'error' });
    return html.replace('<!--placeholder-->', renderToStaticMarkup(module.Placeholder()));
  },
};

/** The scripts that the service worker imports. Their names are known after bundling. */
const workerScripts = [];

/** Adds `account-cache.js` to the service worker. */
const accountCache = {
  name: 'account-cache',
  generateBundle(_, bundle) {
    const chunk = Object.keys(bundle).find((file) => file.includes('account-chunk'));
    const source = readFileSync(join(HERE, 'account-cache.js'), 'utf8').replace('ACCOUNT_CHUNK', chunk);
    workerScripts.push(this.getFileName(this.emitFile({ type: 'asset', name: 'account-cache.js', source })));
  },
};

/** With these hashes, a server in the middle of its update cannot install a mix of two versions. */
const addIntegrity = (entries) => ({
  manifest: entries.map((entry) => ({ ...entry, integrity: integrityOf(readFileSync(join(HERE, 'dist', entry.url))) })),
});

export default defineConfig({
  // Relative, so that the folder can be served from any path.
  base: './',
  build: {
    target: 'es2022',
    assetsInlineLimit: 0,
    chunkSizeWarningLimit: 1_000,
    rolldownOptions: { checks: { moduleLevelDirective: false } },
  },
  plugins: [
    placeholder,
    preloadEngine({ compress: false }),
    securityPolicy,
    accountCache,
    VitePWA({
      includeManifestIcons: false,
      manifest: {
        name: 'GossipStore board',
        short_name: 'Board',
        background_color: '#f7f4ed',
        theme_color: '#12201f',
        icons: [
          { src: 'icon.svg', sizes: 'any', type: 'image/svg+xml' },
          { src: 'icon-maskable.svg', sizes: 'any', type: 'image/svg+xml', purpose: 'maskable' },
        ],
      },
      workbox: {
        globPatterns: ['**/*.{html,js,css,svg,woff2,wasm}'],
        globIgnores: ['**/account-{chunk,cache}-*.js'],
        importScripts: workerScripts,
        // The engine of a development build has about 10 MB.
        maximumFileSizeToCacheInBytes: 100 * 1024 * 1024,
        manifestTransforms: [addIntegrity],
        ignoreURLParametersMatching: [/.*/],
        // The docs and the examples lie below the board, and are not its pages.
        navigateFallback: null,
        // It would also delete the cache of the notes app, whose scope begins with the board's.
        cleanupOutdatedCaches: false,
        clientsClaim: true,
        inlineWorkboxRuntime: true,
      },
    }),
  ],
});
