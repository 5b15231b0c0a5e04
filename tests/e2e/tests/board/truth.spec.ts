// The board says where a person's work is, and hides none of it.
import { expect, expectAccessible, SMALL_PHONE, skipTour, test, type Visitor } from '../../board.ts';

const IN_MAILBOX = 'in the encrypted mailbox';

/** Checks a screen with axe, and keeps a picture of it among the results. */
async function review({ page }: Visitor, name: string): Promise<void> {
  await expectAccessible(page);
  await page.screenshot({ path: test.info().outputPath(`${name}.png`) });
}

test('with the relay down and a direct link, the status tells a member from the mailbox @gate', async ({
  pair: [ada, cleo],
  relay,
}) => {
  await expect(ada.whereabouts).toContainText(/with Cleo, directly.*in the encrypted mailbox/);
  await relay.stop();
  await ada.page.waitForFunction(() => window.gossipstore?.store.status.mailboxes[0]?.state !== 'saved');
  await expect(ada.whereabouts).toContainText(IN_MAILBOX);
  await ada.rename('Pack', 'Pack light');
  await expect(cleo.card('Pack light')).toBeVisible();
  await expect(ada.whereabouts).toContainText(/with Cleo, directly.*not in the mailbox yet/);
  await review(ada, 'relay-down');
  await relay.start();
  await expect(ada.whereabouts).toContainText(IN_MAILBOX, { timeout: 45_000 });
  await relay.stop();
  await ada.page.reload();
  await expect(ada.whereabouts).toContainText(/in the encrypted mailbox|saved elsewhere/);
});

test('two covers are both shown, and a reader sees a whole note @gate', async ({ pair: [ada, cleo], visit }) => {
  await cleo.setOnline(false);
  await expect(ada.whereabouts).not.toContainText('with Cleo,');
  for (const [person, cover] of [
    [ada, 'tiles'],
    [cleo, 'tram'],
  ] as const) {
    await person.button('Pack').click();
    await person.button(`Cover with the ${cover}`).click();
    if (person === ada) await ada.openCard.getByLabel('Note').fill(`${'A long line of a note. '.repeat(30)}The end`);
    await person.button('Done').click();
  }
  await cleo.setOnline(true);
  for (const person of [ada, cleo]) await expect(person.card('Pack')).toContainText('Two covers.');
  await review(ada, 'covers');
  await ada.page.setViewportSize(SMALL_PHONE.viewport);
  await ada.card('Pack').scrollIntoViewIfNeeded();
  await review(ada, 'covers-phone');
  await ada.button('Keep your cover').click();
  await expect(cleo.card('Pack').locator('img')).toHaveAttribute('src', /tiles/);

  await ada.page.setViewportSize({ width: 1440, height: 1000 });
  const note = (await visit({ path: await ada.invite('Can view') })).card('Pack').locator('.note');
  await expect(note).toContainText('The end');
  expect(await note.evaluate((element) => element.scrollHeight - element.clientHeight)).toBe(0);
});

test('a removed writer is told of edits that nobody gets, and nobody waits for them @gate', async ({
  pair: [ada, cleo],
}) => {
  await cleo.setOnline(false);
  await cleo.rename('Pack', 'Pack light');
  await ada.likes('Pack').click();
  await expect(ada.whereabouts).toContainText('not with Cleo yet');
  await ada.button('People and boards').click();
  await ada.page.getByLabel('Role of Cleo').selectOption('Remove…');
  await ada.button('Remove').click();
  await expect(ada.page.getByLabel('Role of Cleo')).toHaveCount(0);
  await ada.page.keyboard.press('Escape');
  await expect(ada.whereabouts).not.toContainText('Cleo');
  await expect(ada.whereabouts).toContainText(IN_MAILBOX);
  await cleo.setOnline(true);
  await expect(cleo.root).toContainText(/You were removed from this board.*this device only/);
  await review(cleo, 'removed');
});

test("with the relay down, Ben's phone is no copy, and a removed item marks its card @gate", async ({
  visit,
  relay,
}) => {
  const ada = await visit();
  await expect(ada.whereabouts).toContainText(/with Ben.*in the encrypted mailbox/);
  await relay.stop();
  await ada.rename('Tram 28 up to Graça', 'Tram 12');
  await ada.button('Pack').click();
  await ada.openCard
    .getByRole('button', { name: /^Remove/ })
    .first()
    .click();
  await ada.button('Done').click();
  await ada.page.reload();
  await expect(ada.whereabouts).toContainText(/with Ben.*not in the mailbox yet/);
  await expect(ada.root.locator('.card.unsent .title')).toHaveText(['Tram 12', 'Pack']);
  await review(ada, 'phone-is-no-copy');
});

test('a removed Ben stays out until he is invited again @gate', async ({ visit }) => {
  const ada = await visit();
  await expect(ada.whereabouts).toContainText(/with Ben.*in the encrypted mailbox/);
  await ada.button('People and boards').click();
  await ada.page.getByLabel('Role of Ben').selectOption('Remove…');
  await ada.button('Remove').click();
  await expect(ada.button('Remove')).toHaveCount(0);
  await ada.page.reload();
  await expect(ada.phone.root).toContainText('You were removed from this board.');
  await review(ada, 'ben-removed');
  await ada.phone.button('Invite Ben again').click();
  await expect(ada.whereabouts).toContainText('with Ben');
});

test('a link to view opens no other link, names its readers, and Back leaves its board @gate', async ({ visit }) => {
  const ada = await visit({ setUp: skipTour });
  await ada.rename('Pack', 'Pack light');
  await ada.button('Invite').click();
  await review(ada, 'choose-a-link');
  await ada.page.keyboard.press('Escape');
  const path = await ada.invite('Can view');
  const roles = () => window.gossipstore?.store.members.invitations.map(({ role }) => role);
  expect(await ada.page.evaluate(roles)).toEqual(['reader']);
  const reader = await visit({ setUp: skipTour });
  await expect(reader.card('Pack')).toBeVisible();
  await reader.page.evaluate((hash) => location.assign(hash), path);
  await expect(reader.card('Pack light')).toBeVisible();
  await ada.button('People and boards').click();
  await expect(ada.page.getByLabel('Role of Cleo')).toHaveValue('reader');
  await reader.page.goBack();
  await expect(reader.card('Pack')).toBeVisible();
});

test('the bin moves nothing and keeps the focus, and Escape takes an empty card back @gate', async ({ visit }) => {
  const ada = await visit({ viewport: { width: 1280, height: 800 } });
  await expect(ada.whereabouts).toContainText('with Ben');
  await ada.delete('Pack');
  const [title, tools] = await Promise.all(['h1', '.tools'].map((part) => ada.root.locator(part).boundingBox()));
  expect(tools?.x).toBeGreaterThan(Number(title?.x) + Number(title?.width));
  await review(ada, 'bin');
  await ada.button('1 deleted card').press('Enter');
  await ada.button('Bring back “Pack”').press('Enter');
  await expect(ada.button('Close')).toBeFocused();
  await ada.page.keyboard.press('Escape');
  await expect(ada.button('0 deleted cards')).toBeFocused();

  for (const text of ['', 'Sea']) {
    await ada.button('Add a card to Sunday').click();
    await expect(ada.openCard.getByLabel('Title', { exact: true })).toBeFocused();
    await ada.page.keyboard.type(text);
    await ada.page.keyboard.press('Escape');
    await expect(ada.root.getByRole('article')).toHaveCount(text ? 11 : 10);
  }
});
