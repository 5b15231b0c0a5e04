import { preloadEngine } from '@gossipstore/core/vite';
import { sveltekit } from '@sveltejs/kit/vite';

export default { plugins: [sveltekit(), preloadEngine()] };
