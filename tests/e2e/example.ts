// An example of the repository, opened by two people. The second follows the link that
// the first one copies.
import type { BrowserContext, Locator, Page } from '@playwright/test';
import { SITE } from '../../scripts/build.mjs';
import { serve } from '../../scripts/serve.mjs';
import { isAboutLostConnection } from './browsers.ts';
import { test as base, expect, type Relay } from './world.ts';

declare global {
  interface Window {
    copied?: string;
  }
}

export interface OpenedExample {
  ann: Page;
  /** Copies the link in Ann's page, and opens it in a browser profile of its own. */
  follow(): Promise<Page>;
}

export const test = base.extend<{ openExample: (name: string) => Promise<OpenedExample> }>({
  openExample: async ({ newContext, relay }, use) => {
    const errors: Error[] = [];
    const contexts: BrowserContext[] = [];
    let server: Awaited<ReturnType<typeof serve>> | undefined;
    const open = async (url: string) => {
      const context = await newContext();
      contexts.push(context);
      // Firefox does not let tests read the clipboard, and an empty tab has none.
      await context.addInitScript(() => {
        if (!navigator.clipboard) return;
        navigator.clipboard.writeText = async (text) => {
          window.copied = text;
        };
      });
      const page = await context.newPage();
      page.on('pageerror', (error) => errors.push(error));
      page.on('request', (request) => {
        if (/^https?:\/\/(?!127\.0\.0\.1)/.test(request.url())) errors.push(new Error(`a request to ${request.url()}`));
      });
      await page.goto(url);
      await page.locator('body:not([inert])').waitFor({ state: 'attached' });
      return page;
    };
    await use(async (name) => {
      server = await serve(SITE, 0, { settings: { relays: [relay.address()] } });
      const ann = await open(`${server.origin}/examples/${name}/`);
      const follow = async () => {
        await ann.getByRole('button', { name: 'Copy link' }).click();
        await expect.poll(() => ann.evaluate(() => window.copied ?? '')).toMatch(/^http/);
        return open((await ann.evaluate(() => window.copied)) as string);
      };
      return { ann, follow };
    });
    for (const context of contexts) await context.close();
    await server?.close();
    expect(errors.filter((error) => !isAboutLostConnection(String(error)))).toEqual([]);
  },
});

/**
 * Types a new text. `fill` sets the value in Firefox without typing, which React does not notice.
 */
export async function replace(input: Locator, text: string): Promise<void> {
  await input.selectText();
  await input.pressSequentially(text);
}

/** Runs `edit` while nobody reaches anybody. The reload ends the direct link of a page. */
export async function apart(relay: Relay, page: Page, edit: () => Promise<void>): Promise<void> {
  await relay.stop();
  await page.reload();
  await page.locator('body:not([inert])').waitFor({ state: 'attached' });
  await edit();
  await relay.start();
}
