// Builds the template `notes` for the site, with the site's relays, navigation and security policy.
import { join } from 'node:path';
import { preloadEngine } from '@gossipstore/core/vite';
import { defineConfig } from 'vite';
import { VitePWA } from 'vite-plugin-pwa';
import { NOTES_DIST } from '../../../scripts/paths.mjs';
import { securityPolicy } from '../../../scripts/security-policy.mjs';
import { pwa } from '../templates/notes/pwa.config.mts';

const HERE = import.meta.dirname;

const STYLE = '<link rel="stylesheet" href="../../../../web-demo/src/styles/site.css" />';
const NAVIGATION = `
  <nav class="site" aria-label="Site">
    <b><img src="../../../../web-demo/public/icon.svg" alt="" width="24" height="24" /><span>GossipStore</span></b>
    <a href="../">Board</a>
    <a href="./" aria-current="page">Notes</a>
    <a href="../playground/" class="optional">Playground</a>
    <a href="../docs/">Docs</a>
    <a href="../examples/" class="optional">Examples</a>
    <p>This app is a template.</p>
    <a href="../docs/start/five-minutes.html" class="call">Start from this template</a>
  </nav>`;

const navigation = {
  name: 'navigation',
  transformIndexHtml: {
    order: 'pre',
    handler: (html) => html.replace('</head>', `${STYLE}</head>`).replace('<body>', `<body>${NAVIGATION}`),
  },
};

export default defineConfig({
  root: join(HERE, '../templates/notes'),
  // Relative, so that the site can be served from any path.
  base: './',
  resolve: { alias: { './relays': join(HERE, 'relays.ts') } },
  plugins: [navigation, preloadEngine({ compress: false }), securityPolicy, VitePWA(pwa)],
  build: {
    outDir: NOTES_DIST,
    emptyOutDir: true,
    chunkSizeWarningLimit: 1_500,
    reportCompressedSize: false,
    rolldownOptions: { checks: { moduleLevelDirective: false } },
  },
});
