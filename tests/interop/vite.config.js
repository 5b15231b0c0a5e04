import { defineConfig } from 'vite';

export default defineConfig({
  base: './',
  // Not minified, so that a failed test shows readable code of js-libp2p.
  build: { target: 'es2022', minify: false },
});
