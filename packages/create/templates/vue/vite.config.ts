import { preloadEngine } from '@gossipstore/core/vite';
import { relay } from '@gossipstore/relay/vite';
import vue from '@vitejs/plugin-vue';
import { defineConfig } from 'vite';

export default defineConfig({ plugins: [vue(), relay(), preloadEngine()] });
