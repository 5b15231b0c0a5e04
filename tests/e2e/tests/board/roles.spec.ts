// Sharing read-only, promoting and removing, with three browsers.
import { expect, expectAccessible, replaceText, test, type Visitor } from '../../board.ts';

async function choose(admin: Visitor, name: string, option: string): Promise<void> {
  await admin.button('People and boards').click();
  await admin.page.getByLabel(`Role of ${name}`).selectOption(option);
}

test('a viewer cannot edit until it is promoted, and a removed person gets nothing new', async ({
  pair: [ada, cleo],
  visit,
}) => {
  const viewer = await visit({ path: await ada.invite('Can view') });
  await expect(viewer.root).toContainText('You can view this board.');
  await expect(viewer.likes('Pack')).toBeDisabled();
  await expect(viewer.root.getByRole('button', { name: /^Add a card/ })).toHaveCount(0);
  await expectAccessible(viewer.page);
  await viewer.button('People and boards').click();
  await replaceText(viewer.page.getByLabel('Your name'), 'Vera');
  await viewer.page.keyboard.press('Escape');
  await cleo.rename('Pack', 'Pack light');
  await expect(viewer.card('Pack light')).toBeVisible();

  await choose(ada, 'Vera', 'Can edit');
  await expectAccessible(ada.page);
  await ada.page.keyboard.press('Escape');
  await expect(viewer.likes('Pack light')).toBeEnabled();
  await viewer.rename('Pack light', 'Pack snacks');
  await expect(cleo.card('Pack snacks')).toBeVisible();

  await choose(ada, 'Cleo', 'Remove…');
  await ada.button('Remove').click();
  await expect(ada.page.getByLabel('Role of Cleo')).toHaveCount(0);
  await ada.page.keyboard.press('Escape');
  await ada.rename('Pack snacks', 'Pack a surprise');
  await expect(viewer.card('Pack a surprise')).toBeVisible();
  await cleo.page.reload();
  await expect(cleo.root).toContainText('You were removed from this board.');
  await expect(cleo.likes('Pack snacks')).toBeDisabled();
});

test('a public link shows the board to anybody, until it is ended', { tag: '@gate' }, async ({ visit }) => {
  const ada = await visit();
  const path = await ada.invite('Public');
  await expect(ada.whereabouts).toContainText('in the encrypted mailbox');
  const visitor = await visit({ path });
  await expect(visitor.likes('Pack')).toBeDisabled();
  await ada.button('People and boards').click();
  await ada.button(/^End the link: Anybody/).click();
  await expect(ada.button(/^End the link: Anybody/)).toHaveCount(0);
  await expect(visitor.root).toContainText('This link lets nobody in any more.', { timeout: 30_000 });
});

test('a late guest waits until it is let in, gets the board, and its first owner leaves @gate', async ({ visit }) => {
  const ada = await visit();
  await expect(ada.whereabouts).toContainText('in the encrypted mailbox');
  const path = new URL(await ada.page.evaluate(() => window.gossipstore?.store.link({ uses: 1 }) ?? '')).hash;
  await expect((await visit({ path })).likes('Pack')).toBeEnabled();
  const late = await visit({ path });
  await expect(late.root).toContainText('An admin has to let you in.');
  const code = await late.page.evaluate(() => window.gossipstore?.store.me);
  await expect(late.root).toContainText(`Tell them your code: ${code}`);
  await ada.button('People and boards').click();
  await expect(ada.page.getByText(`${code} asks to join`)).toBeVisible();
  await expectAccessible(ada.page);
  await ada.button('Let edit').click();
  await ada.page.keyboard.press('Escape');
  await expect(late.likes('Pack')).toBeEnabled();

  await late.button('People and boards').click();
  await replaceText(late.page.getByLabel('Your name'), 'Lea');
  await choose(ada, 'Lea', 'Make owner…');
  await ada.button('Hand over').click();
  await ada.button('Leave this board…').click();
  await ada.button('Leave').click();
  await expect(ada.root).toContainText('You have left this board.');
  await expect(late.page.getByText('Remove them to make that final.')).toBeVisible();
  await ada.page.reload();
  await expect(ada.root).toContainText('You have left this board.');
});
