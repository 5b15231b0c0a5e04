// Conflicts: concurrent edits of an entry are both kept and shown to everyone, until someone
// resolves the conflict.
import { expect, type Person, RELAY_NOT_REACHED, type TestFixtures, test } from '../world.ts';

/**
 * Returns two people in conflict: both edited the same entry while one of them was offline, and are
 * connected again.
 */
async function twoInConflict(join: TestFixtures['join']): Promise<[Person, Person]> {
  const [ada, ben] = [await join('Ada'), await join('Ben', { expectedErrors: [RELAY_NOT_REACHED] })];
  await ada.add('milk');
  await expect(ben.row('milk')).toBeVisible();
  await ben.goOffline();
  await expect(ada.badge).toHaveAttribute('data-peers', '0');
  await ada.edit('milk', 'oat milk');
  await ben.edit('milk', 'goat milk');
  ben.goOnline();
  return [ada, ben];
}

test('concurrent edits are shown in both windows until one window resolves them @quick', async ({ join }) => {
  const expectedErrors = [RELAY_NOT_REACHED];
  const [ada, ben] = [await join('Ada', { expectedErrors }), await join('Ben', { expectedErrors })];
  await ada.add('milk');
  await expect(ben.row('milk')).toBeVisible();
  await ada.waitForSync(1);
  await ben.waitForSync(1);

  for (const person of [ada, ben]) await person.goOffline();
  await ada.edit('milk', 'oat milk');
  await ben.edit('milk', 'goat milk');

  for (const person of [ada, ben]) person.goOnline();
  for (const person of [ada, ben]) {
    expect(await person.versions(person.rows.first())).toEqual(['goat milk', 'oat milk']);
    await expect(person.rows).toHaveCount(1);
  }
  const key = (await ada.rows.first().getAttribute('data-key')) as string;
  const siblings = await Promise.all(
    [ada, ben].map(({ page }) =>
      page.evaluate(async (key) => (await window.gossipstore?.store.getSiblings(key))?.values, key),
    ),
  );
  expect(siblings[0]).toHaveLength(2);
  expect(siblings[1]).toEqual(siblings[0]);

  // Choose the sibling that `get` does not return, so that both windows must change their value.
  const shown = (await ada.rows.first().locator('.text').textContent()) as string;
  const chosen = shown === 'oat milk' ? 'goat milk' : 'oat milk';
  await ada.page.getByRole('button', { name: chosen, exact: true }).click();
  for (const person of [ada, ben]) {
    await expect(person.row(chosen)).toBeVisible();
    await expect(person.page.locator('.version')).toHaveCount(0);
    await expect(person.rows).toHaveCount(1);
  }
});

test('choosing the version already shown also resolves the conflict in both windows', { tag: '@gate' }, async ({
  join,
}) => {
  const [ada, ben] = await twoInConflict(join);
  for (const person of [ada, ben]) await person.versions(person.rows.first());

  const shown = (await ben.rows.first().locator('.text').textContent()) as string;
  await ben.page.locator('.version').getByText(shown, { exact: true }).click();
  for (const person of [ada, ben]) {
    await expect(person.page.locator('.version')).toHaveCount(0);
    await expect(person.row(shown)).toBeVisible();
  }
});
