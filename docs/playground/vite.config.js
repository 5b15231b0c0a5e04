import { defineConfig } from 'vite';
import { securityPolicy } from '../../scripts/security-policy.mjs';

export default defineConfig({
  base: './',
  plugins: [securityPolicy],
  build: {
    target: 'es2022',
    // These have `light-dark()`. Its substitute would not follow the theme of the docs.
    cssTarget: ['chrome123', 'firefox120', 'safari17.5'],
    // The docs load the element by this name.
    rolldownOptions: { output: { entryFileNames: 'element.js' } },
  },
});
