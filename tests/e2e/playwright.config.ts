import { defineConfig } from '@playwright/test';
import { isLong } from '../../scripts/form.mjs';
import type { Settings } from './world.ts';

/*
 * Tags of tests:
 * - `@alone`: measures time or memory, so no other test may run beside it.
 * - `@long`: runs only in `npm run test:long`.
 * - `@smoke`: the only tests that the short form runs in Firefox or in network namespaces.
 * - `@published`: also runs on the published engine, in every CI run.
 */
const smokeOnly = isLong() ? {} : { grep: /@smoke/ };
const LONG = isLong() ? [] : [/@long/];
const IN_NAMESPACES = ['full-disk.spec.ts', 'deploy.spec.ts', 'routers.spec.ts'];

// No screenshots in Firefox: Playwright would insert a style for them, and the page's Content
// Security Policy reports that as an error.
const chromium: Settings & { screenshot: 'only-on-failure' } = {
  browsers: ['chromium'],
  screenshot: 'only-on-failure',
};

export default defineConfig<object, Settings>({
  testDir: 'tests',
  outputDir: 'test-results',
  // Long timeouts, which only end a test that hangs. Where speed matters, the page itself measures
  // it.
  timeout: 90_000,
  expect: { timeout: 20_000 },
  // A test that passes only on a retry has found a bug.
  retries: 0,
  // More would only wait for two cores.
  workers: 2,
  fullyParallel: true,
  forbidOnly: Boolean(process.env.CI),
  reporter: [['list']],
  projects: [
    { name: 'chromium', use: chromium, testIgnore: IN_NAMESPACES, grepInvert: [/@alone/, ...LONG] },
    { name: 'chromium-alone', use: chromium, testIgnore: IN_NAMESPACES, grep: /@alone/, grepInvert: LONG, workers: 1 },
    { name: 'chaos', testDir: 'chaos', timeout: 300_000 },
    { name: 'netlab', use: chromium, testMatch: IN_NAMESPACES, workers: 1, ...smokeOnly },
    {
      name: 'firefox',
      use: { browsers: ['firefox'] },
      testIgnore: [...IN_NAMESPACES, 'sleep.spec.ts'],
      ...smokeOnly,
    },
    // Projects with two browsers test that they are compatible. The person who joins later starts
    // the exchange and the earlier one answers, so each browser must do both.
    {
      name: 'chromium-first',
      use: { browsers: ['chromium', 'firefox'] },
      testMatch: ['catch-up.spec.ts', 'conflict.spec.ts', 'direct.spec.ts'],
      ...smokeOnly,
    },
    {
      name: 'firefox-first',
      use: { browsers: ['firefox', 'chromium'] },
      testMatch: 'direct.spec.ts',
      ...smokeOnly,
    },
  ],
});
