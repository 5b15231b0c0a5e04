import type { VitePWAOptions } from 'vite-plugin-pwa';

/** The service worker caches the whole app, so that it starts offline. */
export const pwa: Partial<VitePWAOptions> = {
  includeManifestIcons: false,
  manifest: {
    name: 'Notes',
    short_name: 'Notes',
    description: 'Shared notebooks that work offline',
    background_color: '#f7f4ed',
    theme_color: '#12201f',
    icons: [{ src: 'icon.svg', sizes: 'any', type: 'image/svg+xml' }],
  },
  workbox: {
    globPatterns: ['**/*.{html,js,css,svg,webp,woff2,wasm}'],
    // The engine exceeds the default of 2 MiB.
    maximumFileSizeToCacheInBytes: 30 * 1024 * 1024,
    clientsClaim: true,
    inlineWorkboxRuntime: true,
  },
};
