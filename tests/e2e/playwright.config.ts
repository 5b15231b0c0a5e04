import { defineConfig } from '@playwright/test';
import type { Settings } from './world.ts';

/*
 * Tags of tests:
 * - `@alone`: measures time or memory, so no other test may run beside it.
 * - `@quick`, `@gate`: its tier in Chromium. Without either, it is `merge`.
 * - `@firefox`: the gate runs it in Firefox, beside some whole files. The soak runs the others.
 * - `@seeded`: the gate and the soak repeat it with new seeds.
 *
 * `scripts/tiers.mjs` selects by these tags.
 */
const OF_RELEASE = 'relay.spec.ts';
const IN_NAMESPACES = ['full-disk.spec.ts', 'deploy.spec.ts', 'routers.spec.ts'];
const ELSEWHERE = [...IN_NAMESPACES, OF_RELEASE];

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
    { name: 'chromium', use: chromium, testIgnore: ELSEWHERE, grepInvert: /@alone/ },
    { name: 'chromium-alone', use: chromium, testIgnore: ELSEWHERE, grep: /@alone/, workers: 1 },
    { name: 'chaos', testDir: 'chaos', timeout: 300_000 },
    { name: 'netlab', use: chromium, testMatch: IN_NAMESPACES, workers: 1 },
    { name: 'release', use: chromium, testMatch: OF_RELEASE },
    // The members of `years.spec.ts` run in Node, so a second browser would only repeat it.
    { name: 'firefox', use: { browsers: ['firefox'] }, testIgnore: [...ELSEWHERE, 'sleep.spec.ts', 'years.spec.ts'] },
    // Projects with two browsers test that they are compatible. The person who joins later starts
    // the exchange and the earlier one answers, so each browser must do both.
    {
      name: 'chromium-first',
      use: { browsers: ['chromium', 'firefox'] },
      testMatch: ['catch-up.spec.ts', 'conflict.spec.ts', 'direct.spec.ts'],
    },
    {
      name: 'firefox-first',
      use: { browsers: ['firefox', 'chromium'] },
      testMatch: 'direct.spec.ts',
    },
  ],
});
