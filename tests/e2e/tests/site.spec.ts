// The docs and the examples, as parts of the site.
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { SITE } from '../../../scripts/build.mjs';
import { isLong } from '../../../scripts/form.mjs';
import { expect, expectAccessible, SMALL_PHONE, test } from '../board.ts';
import { chromiumOnly } from '../world.ts';

const PAGES = ['docs/', 'docs/start/tutorial.html', 'docs/choose/comparison.html', 'examples/'];
const MORE_PAGES = [
  'docs/concepts/siblings.html',
  'docs/api/@gossipstore/core/interfaces/Collection.html',
  'docs/errors.html',
];

test.beforeEach(({ browsers }) => chromiumOnly(browsers));

test('the board leads to the docs, their search finds a guide, and they lead back', async ({ visit }) => {
  const { page } = await visit();
  await page.getByRole('link', { name: 'Docs' }).click();
  await page.getByRole('button', { name: 'Search' }).click();
  await page.getByRole('searchbox').fill('fractional indexing');
  await page.getByRole('link', { name: /Ordered lists/ }).click();
  await expect(page.getByRole('heading', { level: 1 })).toContainText('Ordered lists');
  expect(await page.evaluate(async () => (await fetch('../llms.txt')).text())).toContain(
    '/docs/guides/ordered-lists.md',
  );
  await page.getByRole('link', { name: 'Board', exact: true }).click();
  await expect(page).toHaveTitle(/^Lisbon/);
});

test('an example runs twice beside its source', async ({ visit }) => {
  const { page } = await visit({ path: 'examples/?poll' });
  await page.frameLocator('[title="First tab"]').getByLabel('Question').fill('Lunch?');
  await expect(page.frameLocator('[title="Second tab"]').getByLabel('Question')).toHaveValue('Lunch?');
  await expect(page.locator('pre')).toContainText('increment(1)');
});

for (const [size, options] of Object.entries({ 'on a desktop': {}, 'at 360 pixels': SMALL_PHONE })) {
  test(`axe finds nothing in the docs and examples ${size}`, async ({ visit }) => {
    const { page } = await visit({ path: 'docs/', ...options });
    for (const path of isLong() ? [...PAGES, ...MORE_PAGES] : PAGES) {
      await page.goto(new URL(`/${path}`, page.url()).href, { waitUntil: 'networkidle' });
      await expectAccessible(page);
    }
  });
}

test('every page has a Content Security Policy before all else', () => {
  for (const folder of Object.values(SITE)) {
    const pages = readdirSync(folder, { recursive: true, encoding: 'utf8' }).filter((name) => name.endsWith('.html'));
    const hasPolicy = (name: string) =>
      readFileSync(join(folder, name), 'utf8').includes('<head><meta http-equiv="Content-Security-Policy"');
    expect(pages).not.toEqual([]);
    expect(pages.filter((name) => !hasPolicy(name))).toEqual([]);
  }
});
