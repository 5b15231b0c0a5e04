// The fixtures of the tests of the site: visitors of the board, each with a browser profile and a
// line to the real relay. Every test also checks that no page shows an id or an error code, raises
// an error, or sends a request to anybody but the site and the relay.
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import type { BrowserContextOptions, Locator, Page } from '@playwright/test';
import type Axe from 'axe-core';
import { SITE } from '../../scripts/build.mjs';
import { serve } from '../../scripts/serve.mjs';
import { isAboutLostConnection } from './browsers.ts';
import { Line } from './line.ts';
import { test as base, expect } from './world.ts';

const AXE = readFileSync(fileURLToPath(import.meta.resolve('axe-core/axe.min.js')), 'utf8');

/** Ids of rows, stores and peers; error codes such as `NoSuchRow`; leaks of JavaScript. */
const JARGON = /\b(?=\w*\d)(?=\w*[a-z])\w{8,}\b|\b(?!GossipStore|JavaScript)([A-Z][a-z]+){2,}\b|undefined|NaN|\[object/;

export const SMALL_PHONE = { viewport: { width: 360, height: 740 }, hasTouch: true };

/** The board of a page, or that of Ben's phone. */
export class BoardView {
  readonly page: Page;

  constructor(readonly root: Locator) {
    this.page = root.page();
  }

  get whereabouts(): Locator {
    return this.root.locator('.whereabouts');
  }

  get openCard(): Locator {
    return this.root.locator('.card.open');
  }

  button(name: string | RegExp): Locator {
    return this.root.getByRole('button', { name, exact: true });
  }

  card(title: string): Locator {
    return this.root.getByRole('article', { name: title, exact: true });
  }

  titles(day: string): Locator {
    return this.root.locator(`[data-day=${day}] > .card:not([data-dnd-placeholder]) .title`);
  }

  likes(title: string): Locator {
    return this.card(title).getByRole('button', { name: /^Like/ });
  }

  grip(title: string): Locator {
    return this.card(title).getByRole('button', { name: /^Move/ });
  }

  async rename(title: string, to: string): Promise<void> {
    await this.button(title).click();
    await replaceText(this.openCard.getByLabel('Title', { exact: true }), to);
    await this.page.keyboard.press('Enter');
    await expect(this.button(to)).toBeFocused();
  }

  async delete(title: string): Promise<void> {
    await this.button(title).click();
    await this.button('Delete the card').click();
    await expect(this.card(title)).toHaveCount(0);
  }

  /** Drags a card with the mouse over the upper half of another, and keeps holding it. */
  async dragOver(title: string, target: Locator): Promise<void> {
    await this.button(title).hover();
    const { x, y, width } = (await target.boundingBox()) as DOMRect;
    await this.page.mouse.down();
    await this.page.mouse.move(x + width / 2, y + 30, { steps: 3 });
    await expect(this.root.locator('[data-dnd-dragging]')).toBeVisible();
    await this.page.mouse.move(x + width / 2, y + 15, { steps: 3 });
  }
}

export class Visitor extends BoardView {
  readonly phone: BoardView;

  constructor(
    page: Page,
    readonly line: Line,
  ) {
    super(page.getByRole('main'));
    this.phone = new BoardView(page.getByRole('complementary'));
  }

  /** Returns the fragment of the link that the dialog shows. */
  async invite(kind = 'Can edit'): Promise<string> {
    await this.button('Invite').click();
    await this.button(kind).click();
    await expect(this.button(kind)).toHaveAttribute('aria-pressed', 'true');
    const link = await this.page.getByRole('dialog').getByLabel('Link', { exact: true }).inputValue();
    await this.page.keyboard.press('Escape');
    return new URL(link).hash;
  }

  setOnline(isOnline: boolean): Promise<void> {
    return this.page.evaluate(
      (isOnline) => window.gossipstore?.store[isOnline ? 'reconnect' : 'disconnect'](),
      isOnline,
    );
  }
}

interface VisitOptions extends BrowserContextOptions {
  /** The address after the origin and its slash. */
  path?: string;
  /** The relays of the site. Default: the test's relay. */
  relays?: string[];
  /**
   * Whether the visitor uses an account. The site is then at `localhost`, because a passkey needs a
   * domain. A board of an account is reached by the line of the device that has added it.
   */
  usesAccount?: boolean;
  setUp?(page: Page): Promise<unknown>;
}

export const test = base.extend<{
  visit: (options?: VisitOptions) => Promise<Visitor>;
  /** Ada has ended the tour and invited Cleo. */
  pair: [ada: Visitor, cleo: Visitor];
}>({
  visit: async ({ newContext, relay }, use) => {
    const errors: string[] = [];
    const pages: Page[] = [];
    const linePorts: number[] = [];
    const resources: { close(): Promise<unknown> }[] = [];
    await use(async ({ path = '', relays, usesAccount, setUp, ...options } = {}) => {
      const line = await Line.open(relay.port);
      const site = await serve(SITE, 0, { settings: { relays: relays ?? [`ws://127.0.0.1:${line.port}`] } });
      const context = await newContext({ viewport: { width: 1440, height: 1000 }, ...options });
      resources.push(context, site, line);
      const linePort = line.port;
      linePorts.push(linePort);
      const origin = usesAccount ? `http://localhost:${site.port}` : site.origin;
      const checkAddress = (url: string) => {
        const { protocol, host } = new URL(url);
        const isRelay = (usesAccount ? linePorts : [linePort]).some((port) => host === `127.0.0.1:${port}`);
        const isOwn = isRelay || host === new URL(origin).host;
        if (!['data:', 'blob:'].includes(protocol) && !isOwn) errors.push(`a request to ${url}`);
      };
      context.on('request', (request) => checkAddress(request.url()));
      context.on('weberror', (error) => errors.push(String(error.error().stack)));
      context.on('console', (message) => message.type() === 'error' && errors.push(message.text()));
      const page = await context.newPage();
      pages.push(page);
      page.setDefaultTimeout(30_000);
      page.on('websocket', (socket) => checkAddress(socket.url()));
      await setUp?.(page);
      await page.goto(`${origin}/${path}`);
      return new Visitor(page, line);
    });
    const boards = pages.filter((page) => !page.isClosed() && new URL(page.url()).pathname === '/');
    const texts = await Promise.all(boards.map((page) => page.locator('body').innerText()));
    for (const resource of resources) await resource.close();
    expect(errors.filter((error) => !isAboutLostConnection(error))).toEqual([]);
    for (const text of texts) expect(text).not.toMatch(JARGON);
  },

  pair: async ({ visit }, use) => {
    const ada = await visit({ setUp: skipTour });
    const cleo = await visit({ path: await ada.invite() });
    await expect(ada.whereabouts).toContainText('with Cleo');
    await expect(cleo.whereabouts).toContainText('with Ada');
    await use([ada, cleo]);
  },
});

/** Lets the board start without its tour. The script also runs in a blank page without storage. */
export function skipTour(page: Page): Promise<unknown> {
  return page.addInitScript(() => document.URL === 'about:blank' || localStorage.setItem('isTouring', 'false'));
}

/** Like `fill`, which in Firefox assigns the value. React does not notice that. */
export async function replaceText(field: Locator, text: string): Promise<void> {
  await field.page().bringToFront();
  await field.selectText();
  await field.evaluate((_, text) => document.execCommand('insertText', false, text), text);
}

/**
 * Expects that axe finds nothing in either theme, and that nothing is wider than the window.
 * @param part selects the elements that axe checks
 */
export async function expectAccessible(page: Page, part = 'html'): Promise<void> {
  await page.evaluate(AXE);
  for (const colorScheme of ['dark', 'light'] as const) {
    await page.emulateMedia({ colorScheme, reducedMotion: 'reduce' });
    const violations = await page.evaluate(async (part) => {
      await new Promise(requestAnimationFrame);
      for (const animation of document.getAnimations()) animation.cancel();
      const { violations } = await (window as unknown as { axe: typeof Axe }).axe.run(part, {
        resultTypes: ['violations'],
        iframes: false,
      });
      return violations.flatMap(({ id, nodes }) =>
        nodes.map(({ target, failureSummary }) => `${id}: ${target}: ${failureSummary}`),
      );
    }, part);
    expect.soft(violations, `${page.url()}, ${colorScheme}`).toEqual([]);
  }
  const overflowing = await page.evaluate(() =>
    [...document.querySelectorAll('html, .board, dialog')]
      .filter((box) => box.scrollWidth > box.clientWidth + 1)
      .map((box) => box.tagName),
  );
  expect.soft(overflowing, page.url()).toEqual([]);
}

export { expect };
