// The example in `examples/board`, used by two people.
import type { Page } from '@playwright/test';
import { apart, replace, test } from '../example.ts';
import { expect } from '../world.ts';

const title = (page: Page) => page.getByPlaceholder('Title');
const keepButtons = (page: Page) => page.getByRole('button', { name: /Keep title/ });

test('two people edit one board', async ({ openExample, browsers }) => {
  const { ann, follow } = await openExample('board');
  for (const name of ['To do', 'Doing', 'Done'])
    await ann.getByRole('region', { name }).getByRole('button', { name: 'Delete' }).click();
  await ann.getByRole('region', { name: 'To do' }).getByRole('button', { name: 'Add card' }).click();
  await title(ann).pressSequentially('Buy milk');
  const ben = await follow();
  await expect(title(ben)).toHaveValue('Buy milk');
  await replace(ben.getByLabel('My name'), 'Ben');
  await expect(ann.getByText('Online: Guest, Ben')).toBeVisible();

  // Ann types in the middle of the title. Ben replaces it before she has finished.
  await title(ann).click();
  await ann.keyboard.press('Home');
  for (const _ of 'Buy ') await ann.keyboard.press('ArrowRight');
  await ann.keyboard.type('oa');
  await expect(title(ben)).toHaveValue('Buy oamilk');
  await replace(title(ben), 'Buy cheese');
  await ann.keyboard.type('t ');
  await expect(title(ann)).toHaveValue('Buy oat milk');
  await ann.getByPlaceholder('Notes').click();
  for (const page of [ann, ben]) {
    for (const hasText of ['Buy oat milk', 'Buy cheese'])
      await expect(keepButtons(page).filter({ hasText })).toBeVisible();
  }
  await keepButtons(ben).filter({ hasText: 'Buy oat milk' }).click();
  for (const page of [ann, ben]) {
    await expect(keepButtons(page)).toHaveCount(0);
    await expect(title(page)).toHaveValue('Buy oat milk');
  }

  for (const page of [ann, ben, ann]) await page.getByRole('button', { name: /♥/ }).click();
  await ben.getByPlaceholder('Comment').pressSequentially('the large one');
  await ben.getByPlaceholder('Comment').press('Enter');
  await ben.getByRole('checkbox').check();
  await expect(ann.getByRole('listitem')).toHaveText('the large one');
  await expect(ann.getByRole('checkbox')).toBeChecked();
  await expect(ben.getByRole('button', { name: '♥ 3' })).toBeVisible();
  // Firefox starts no drag under automation.
  if (browsers[0] === 'chromium') {
    await ann.getByRole('article').dragTo(ann.getByRole('region', { name: 'Done' }));
    await expect(ben.getByRole('region', { name: 'Done' }).getByRole('article')).toHaveCount(1);
  }
});

test('an edit of a deleted card is offered to its author', { tag: '@gate' }, async ({ openExample, relay }) => {
  const { ann, follow } = await openExample('board');
  const ben = await follow();
  const doing = (page: Page) => page.getByRole('region', { name: 'Doing' });
  await expect(doing(ben).getByRole('article')).toHaveCount(1);
  await apart(relay, ben, async () => {
    await doing(ann).getByRole('button', { name: 'Delete' }).click();
    await replace(doing(ben).getByPlaceholder('Title'), 'Call the band');
    await ben.getByLabel('My name').click();
  });
  await expect(ben.getByRole('alert')).toContainText('Call the band', { timeout: 45_000 });
  await ben.screenshot({ path: test.info().outputPath('deleted.png') });
  await ben.getByRole('button', { name: 'Bring it back' }).click();
  await expect(title(ann).first()).toHaveValue('Call the band');
  for (const page of [ann, ben]) await expect(page.getByRole('alert')).toHaveCount(0);
});
