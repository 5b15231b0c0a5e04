// The fixtures of the tests of the template `notes`, as the site runs it.
import type { BrowserContext, BrowserContextOptions } from '@playwright/test';
import { test as base, expect, PEER_LEFT_EARLY, RELAY_NOT_REACHED } from '../world.ts';
import { Deployment } from './deployment.mjs';
import { Device } from './device.mjs';
import { PlaywrightDriver } from './playwright-driver.mjs';

interface Fixtures {
  deployment: Deployment;
  /** Opens a browser profile. An uncaught error in it fails the test. */
  open(name: string, options?: BrowserContextOptions): Promise<Device>;
}

const EXPECTED_ERRORS = [RELAY_NOT_REACHED, PEER_LEFT_EARLY, /this member was removed/, /is no photo/];

export const test = base.extend<Fixtures>({
  // biome-ignore lint/correctness/noEmptyPattern: Playwright reads a fixture's needs from its pattern.
  deployment: async ({}, use) => {
    const deployment = new Deployment();
    await deployment.start();
    await use(deployment);
    await deployment.destroy();
  },
  open: async ({ newContext }, use) => {
    const contexts: BrowserContext[] = [];
    const errors: string[] = [];
    await use(async (name, options) => {
      const context = await newContext(options);
      contexts.push(context);
      // `Device` retries a replaced control only after the action has timed out.
      context.setDefaultTimeout(30_000);
      context.on('weberror', (event) => errors.push(`${name}: ${event.error()}`));
      return new Device(name, new PlaywrightDriver(await context.newPage()));
    });
    for (const context of contexts) await context.close();
    expect(errors.filter((error) => !EXPECTED_ERRORS.some((pattern) => pattern.test(error)))).toEqual([]);
  },
});
