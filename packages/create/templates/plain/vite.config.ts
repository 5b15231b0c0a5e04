import { preloadEngine } from '@gossipstore/core/vite';
import { relay } from '@gossipstore/relay/vite';
import { defineConfig } from 'vite';

export default defineConfig({ plugins: [relay(), preloadEngine()] });
