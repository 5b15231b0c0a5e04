import { availableParallelism } from 'node:os';
import { fileURLToPath } from 'node:url';
import { defineConfig } from 'vitest/config';

const built = fileURLToPath(new URL('./modules', import.meta.url));

/** The files that `npm test` leaves to `.ci/run`, because they start a browser or take long. */
const IN_BROWSER = 'browser,debug,deleted-text-tabs,deletion,docs,failover,releases,size,tabs,takeover,vite';
const MERGE = `tests/{${IN_BROWSER},account,arrival,groups,package,preview,process,types}.test.ts`;
const MODELS = 'tests/*model.test.ts';

// A test whose name ends in `@gate` or `@soak` belongs to that tier, in any file.
const project = (name: string, include: string, ...exclude: string[]) => ({
  extends: true as const,
  test: { name, include: [include], exclude },
});

// The tests of the API run the built package as Node loads it, the real engine included; build it
// first (`npm test -- api`). The tests of single files import them from ts/, where the
// engine's bindings are not: they are taken from where the build left them.
export default defineConfig({
  resolve: { alias: [{ find: /^(\.\.?\/)+gossipstore\.js$/, replacement: `${built}/gossipstore.js` }] },
  test: {
    environment: 'node',
    // The default leaves one core idle, and many tests wait for a browser.
    maxWorkers: Math.max(3, availableParallelism()),
    maxConcurrency: availableParallelism(),
    projects: [
      project('quick', 'tests/*.test.{ts,tsx}', MERGE, MODELS),
      project('merge', MERGE),
      project('models', MODELS),
    ],
    // Nothing here takes a second on an idle machine; a busy one must not make a test fail.
    testTimeout: 60_000,
    hookTimeout: 60_000,
    // A member waits up to 20 seconds before it looks for the writes of others in a mailbox.
    expect: { poll: { timeout: 30_000 } },
    server: { deps: { external: [/\/wasm\/(dist|modules)\//] } },
  },
});
