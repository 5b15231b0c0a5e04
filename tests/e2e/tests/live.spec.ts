// Live updates: changes by one person appear in the other windows at once.
import { expect, type Person, test } from '../world.ts';

/** The project's limit for the time from a key press in one window to the new row in another. */
const APPEARS_WITHIN_MS = 1_000;

/**
 * Records when Enter is pressed, by the clock of the page. Both pages run on one machine and share
 * its clock.
 */
async function recordEnterTime(person: Person): Promise<() => Promise<number>> {
  await person.page.evaluate(() => {
    const time = new Promise<number>((resolve) => {
      document.addEventListener('keydown', (event) => event.key === 'Enter' && resolve(Date.now()), { capture: true });
    });
    Object.assign(window, { entered: time });
  });
  return () => person.page.evaluate(() => (window as unknown as { entered: Promise<number> }).entered);
}

/** Records when a row with this text appears, by the clock of the page. */
async function recordShownTime(person: Person, text: string): Promise<() => Promise<number>> {
  await person.page.evaluate((text) => {
    const time = new Promise<number>((resolve) => {
      const isShown = () => [...document.querySelectorAll('#list .text')].some((shown) => shown.textContent === text);
      new MutationObserver(() => isShown() && resolve(Date.now())).observe(document.querySelector('#list') as Element, {
        childList: true,
        subtree: true,
        characterData: true,
      });
    });
    Object.assign(window, { shown: time });
  }, text);
  return () => person.page.evaluate(() => (window as unknown as { shown: Promise<number> }).shown);
}

test('an entry typed in one window appears in another within a second', { tag: '@alone' }, async ({ join }, info) => {
  const [ada, ben] = [await join('Ada'), await join('Ben')];
  await ada.waitForSync(1);
  await ben.waitForSync(1);

  const entered = await recordEnterTime(ada);
  const shown = await recordShownTime(ben, 'milk');
  await ada.newText.pressSequentially('milk');
  await ada.newText.press('Enter');
  const latencyMs = (await shown()) - (await entered());

  info.annotations.push({ type: 'time', description: `${latencyMs} ms` });
  expect(latencyMs).toBeLessThan(APPEARS_WITHIN_MS);
  await expect(ben.row('milk')).toBeVisible();
  await expect(ada.row('milk')).toBeVisible();
});

test('an edit and a deletion appear in the other window @quick', async ({ join }) => {
  const [ada, ben] = [await join('Ada'), await join('Ben')];
  await ada.waitForSync(1);
  await ada.add('milk');
  await expect(ben.row('milk')).toBeVisible();

  await ben.edit('milk', 'oat milk');
  await expect(ada.row('oat milk')).toBeVisible();
  await expect(ada.rows).toHaveCount(1);

  await ben.delete('oat milk');
  await expect(ada.rows).toHaveCount(0);
});

test('three people who write at the same time end with the same list', { tag: '@gate' }, async ({ join }) => {
  const people = [await join('Ada'), await join('Ben'), await join('Cai')];
  for (const person of people) await person.waitForSync(2);

  // All write at the same time: each their own entries, and one entry that all three write to.
  await Promise.all(
    people.map(({ page, name }) =>
      page.evaluate(async (name) => {
        const store = window.gossipstore?.store;
        for (let n = 0; n < 20; n++) await store?.set(`item/${name}-${n}`, { text: `${name} ${n}`, done: false });
        await store?.set('item/all', { text: `${name} was here`, done: false });
      }, name),
    ),
  );
  for (const person of people) {
    await expect(person.rows).toHaveCount(61);
    await person.waitForSync(2);
  }
  const [ada, ...others] = await Promise.all(people.map((person) => person.entries()));
  for (const other of others) expect(other).toEqual(ada);
});
