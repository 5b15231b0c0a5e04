import { cpSync, existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { preloadEngine } from '@gossipstore/core/vite';
import { defineConfig } from 'vite';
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

export default defineConfig({
  base: './',
  plugins: [excalidrawFonts, preloadEngine({ compress: false }), securityPolicy],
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
