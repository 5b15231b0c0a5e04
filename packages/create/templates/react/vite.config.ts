import { preloadEngine } from '@gossipstore/core/vite';
import { relay } from '@gossipstore/relay/vite';
import react from '@vitejs/plugin-react';
import { defineConfig } from 'vite';

export default defineConfig({ plugins: [react(), relay(), preloadEngine()] });
