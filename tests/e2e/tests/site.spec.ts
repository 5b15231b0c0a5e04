// The docs and the examples, as parts of the site.
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { SITE } from '../../../scripts/build.mjs';
import { expect, expectAccessible, SMALL_PHONE, test } from '../board.ts';
import { chromiumOnly } from '../world.ts';

const PAGES = [
  'docs/',
  'docs/start/five-minutes.html',
  'docs/choose.html',
  'docs/how-it-works.html',
  'docs/api/@gossipstore/core/interfaces/Collection.html',
  'docs/errors.html',
  'examples/',
];

const pagesIn = (folder: string) =>
  readdirSync(folder, { recursive: true, encoding: 'utf8' }).filter((name) => name.endsWith('.html'));

test.beforeEach(({ browsers }) => chromiumOnly(browsers));

test('the board leads to the docs, their search finds a guide, and they lead back @gate', async ({ visit }) => {
  const { page } = await visit();
  await page.getByRole('link', { name: 'Docs' }).click();
  await page.getByRole('button', { name: 'Search' }).click();
  await page.getByRole('searchbox').fill('fractional indexing');
  await page.getByRole('link', { name: /Ordered lists/ }).click();
  await expect(page.getByRole('heading', { level: 1 })).toContainText('Model your data');
  expect(await page.evaluate(async () => (await fetch('../llms.txt')).text())).toContain('/docs/guides/data.md');
  await page.getByRole('link', { name: 'Board', exact: true }).click();
  await expect(page).toHaveTitle(/^Lisbon/);
});

/** Words that people search for, and the section that must come first. */
const SEARCHES = {
  logout: 'guides/accounts.html#sign-out-logout',
  'not syncing': 'guides/testing.html#if-a-store-is-not-syncing',
  permissions: 'guides/members.html#members-roles-and-permissions',
  'read-only': 'guides/invitations.html#share-read-only-or-limit-a-link',
  'self-host': 'deploy.html#deploy-in-five-minutes-self-host-a-relay',
  pagination: 'guides/queries.html#pagination',
  'audit log': 'guides/search.html#history-and-audit-log',
  sum: 'guides/queries.html#keep-a-sum-for-each-group-up-to-date',
  csv: 'guides/large-data.html#import-a-csv-file',
};

test('the search of the docs lists the right guide first', async ({ visit }) => {
  const { page } = await visit({ path: 'docs/' });
  // The button works only after the page's hydration.
  await page.waitForFunction(() => '__vue_app__' in (document.getElementById('app') ?? {}));
  await page.getByRole('button', { name: 'Search' }).click();
  for (const [words, section] of Object.entries(SEARCHES)) {
    await page.getByRole('searchbox').fill(words);
    const first = page.getByRole('option').first().getByRole('link');
    await expect.soft(first, words).toHaveAttribute('href', `/docs/${section}`);
  }
});

test('an example runs twice beside its source, and gets its sample data once @gate', async ({ visit }) => {
  const { page } = await visit({ path: 'examples/?poll' });
  const first = page.frameLocator('[title="First tab"]');
  const second = page.frameLocator('[title="Second tab"]');
  await expect(first.getByLabel('Question')).toHaveValue('What shall we eat?');
  await first.getByLabel('Question').fill('Lunch?');
  await expect(second.getByLabel('Question')).toHaveValue('Lunch?');
  await expect(page.locator('pre')).toContainText('increment(1)');
  await page.reload();
  for (const tab of [first, second]) await expect(tab.getByRole('paragraph')).toHaveText([/Pizza/, /Ramen/, /Falafel/]);
});

test('code shows its types on hover, also those from an earlier block @gate', async ({ visit }) => {
  const { page } = await visit({ path: 'docs/start/five-minutes.html' });
  // The page reacts to the pointer only after its hydration.
  await page.waitForFunction(() => '__vue_app__' in (document.getElementById('app') ?? {}));
  await page.locator('pre', { hasText: 'input.onchange' }).getByText('insert', { exact: true }).hover();
  await expect(page.getByRole('tooltip')).toContainText(/NewRow<\{\s+text: string/);
  await expectAccessible(page, '[role=tooltip]');
  await page.keyboard.press('Escape');
  await expect(page.getByRole('tooltip')).toBeHidden();
});

test('no code block scrolls sideways at 1,280 pixels @gate', async ({ visit }) => {
  test.setTimeout(600_000);
  // The pages are rendered in advance, and load faster without their scripts.
  const { page } = await visit({ path: 'docs/', viewport: { width: 1280, height: 720 }, javaScriptEnabled: false });
  for (const name of pagesIn(SITE['/docs'])) {
    await page.goto(new URL(`/docs/${name}`, page.url()).href);
    const scrolling = await page.locator('pre').evaluateAll(async (blocks) => {
      await document.fonts.load('1em "JetBrains Mono Variable"');
      return blocks.filter((block) => block.scrollWidth > block.clientWidth).map((block) => block.textContent);
    });
    expect.soft(scrolling, name).toEqual([]);
  }
});

for (const [size, options] of Object.entries({ 'on a desktop': {}, 'at 360 pixels': SMALL_PHONE })) {
  test(`axe finds nothing in the docs and examples ${size} @gate`, async ({ visit }) => {
    test.slow();
    const { page } = await visit({ path: 'docs/', ...options });
    for (const path of PAGES) {
      await page.goto(new URL(`/${path}`, page.url()).href, { waitUntil: 'networkidle' });
      await expectAccessible(page);
    }
  });
}

test('every link to a section of the docs finds it', () => {
  const folder = SITE['/docs'];
  const pages = new Map(pagesIn(folder).map((name) => [`/docs/${name}`, readFileSync(join(folder, name), 'utf8')]));
  for (const [path, html] of pages) {
    const dead = (html.match(/(?<=href=")[^":#]*#[^"]+/g) ?? []).filter((link) => {
      const { pathname, hash } = new URL(link, `file://${path}`);
      return !pages.get(pathname.replace(/\/$/, '/index.html'))?.includes(`id="${decodeURI(hash.slice(1))}"`);
    });
    expect.soft(dead, path).toEqual([]);
  }
});

test('every page has a Content Security Policy before all else', () => {
  for (const folder of Object.values(SITE)) {
    const pages = pagesIn(folder);
    const hasPolicy = (name: string) =>
      readFileSync(join(folder, name), 'utf8').includes('<head><meta http-equiv="Content-Security-Policy"');
    expect(pages).not.toEqual([]);
    expect(pages.filter((name) => !hasPolicy(name))).toEqual([]);
  }
});
