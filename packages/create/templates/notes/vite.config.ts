import { preloadEngine } from '@gossipstore/core/vite';
import { relay } from '@gossipstore/relay/vite';
import react from '@vitejs/plugin-react';
import { defineConfig } from 'vite';
import { VitePWA } from 'vite-plugin-pwa';
import { pwa } from './pwa.config.mjs';

export default defineConfig({
  plugins: [react(), relay(), preloadEngine(), VitePWA(pwa)],
  // The app is one script. An old tab could not load a further one after an update.
  build: { chunkSizeWarningLimit: 1_500 },
});
