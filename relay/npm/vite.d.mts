import type { Plugin } from 'vite';

/**
 * Runs a relay for this machine beside Vite's development server, and gives the app its address as
 * `import.meta.env.VITE_RELAY`. Does nothing if that variable is set, in builds and in Vitest.
 */
export function relay(): Plugin;
