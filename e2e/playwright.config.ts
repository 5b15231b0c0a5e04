import { defineConfig } from '@playwright/test';
import { isLong } from '../scripts/form.mjs';
import type { Settings } from './world.ts';

/**
 * The page and the package are the same in all browsers, so the short form tests all behaviour in
 * Chromium only. Tests with the tag `@browsers` depend on the browser and run in each.
 */
const inOtherBrowsers = isLong() ? {} : { grep: /@browsers/ };

export default defineConfig<object, Settings>({
  testDir: 'tests',
  outputDir: 'test-results',
  // Long timeouts, which only end a test that hangs. Where speed matters, the page itself measures
  // it.
  timeout: 90_000,
  expect: { timeout: 20_000 },
  // A test that passes only on a retry has found a bug.
  retries: 0,
  // Each test may run three browsers, and some tests measure times.
  workers: 1,
  forbidOnly: Boolean(process.env.CI),
  reporter: [['list']],
  projects: [
    // No screenshots in Firefox: Playwright would insert a style for them, and the page's Content
    // Security Policy reports that as an error.
    { name: 'chromium', use: { browsers: ['chromium'], screenshot: 'only-on-failure' } },
    {
      name: 'firefox',
      use: { browsers: ['firefox'] },
      testIgnore: ['deploy.spec.ts', 'routers.spec.ts', 'sleep.spec.ts'],
      ...inOtherBrowsers,
    },
    // Projects with two browsers test that they are compatible. The person who joins later starts
    // the exchange and the earlier one answers, so each browser must do both.
    {
      name: 'chromium-first',
      use: { browsers: ['chromium', 'firefox'] },
      testMatch: ['catch-up.spec.ts', 'conflict.spec.ts', 'direct.spec.ts'],
      ...inOtherBrowsers,
    },
    {
      name: 'firefox-first',
      use: { browsers: ['firefox', 'chromium'] },
      testMatch: 'direct.spec.ts',
      ...inOtherBrowsers,
    },
  ],
});
