import { preloadEngine } from '@gossipstore/core/vite';
import { relay } from '@gossipstore/relay/vite';
import { svelte } from '@sveltejs/vite-plugin-svelte';
import { defineConfig } from 'vite';

export default defineConfig({ plugins: [svelte(), relay(), preloadEngine()] });
