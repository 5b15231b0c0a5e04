// Two browsers and a real relay.
import { expect, replaceText, test, type Visitor } from '../../board.ts';

const DINNER = 'Dinner in Alfama';

/** Runs `edit` while the two cannot reach each other. */
async function apart([ada, cleo]: readonly Visitor[], edit: () => Promise<void>): Promise<void> {
  await cleo?.setOnline(false);
  await expect((ada as Visitor).whereabouts).not.toContainText('with Cleo,');
  await edit();
  await cleo?.setOnline(true);
}

test('cards, checklists, tags, covers, the title and undo reach the other browser', async ({ pair: [ada, cleo] }) => {
  await ada.button('Add a card to Sunday').click();
  await ada.openCard.getByLabel('Title', { exact: true }).pressSequentially('Market');
  await ada.openCard.getByLabel('Add to the checklist').fill('Olives');
  await ada.button('Food').click();
  await ada.button('Cover with the tiles').click();
  await ada.openCard.getByLabel('Day').selectOption('Friday');
  await ada.button('Done').click();
  await expect(cleo.titles('Friday').first()).toHaveText('Market');
  await expect(cleo.card('Market').locator('img')).toHaveAttribute('src', /tiles/);
  await expect(cleo.card('Market')).toContainText('Food');
  await cleo.card('Market').getByLabel('Olives').check();
  await expect(ada.card('Market').getByRole('img', { name: 'Cleo' })).toBeVisible();
  await replaceText(cleo.root.getByLabel('Name of the trip'), 'Porto');
  await expect(ada.page).toHaveTitle('Porto · GossipStore');

  // Changes within half a second are one step.
  await ada.page.reload();
  await ada.delete('Market');
  await expect(cleo.card('Market')).toHaveCount(0);
  await ada.button('Undo').click();
  await expect(cleo.card('Market').getByLabel('Olives')).toBeChecked();
  await ada.button('Redo').click();
  await expect(cleo.card('Market')).toHaveCount(0);
});

test('names, cursors, dragged cards and carets are seen by the other @gate', async ({ pair: [ada, cleo] }) => {
  await cleo.button('People and boards').click();
  await replaceText(cleo.page.getByLabel('Your name'), 'Zoë');
  await cleo.page.keyboard.press('Escape');
  await cleo.card('Pack').hover();
  await expect(ada.card('Pack').locator('.cursor')).toHaveText('Zoë');
  await expect(ada.whereabouts).toContainText(/with Zoë, directly, \d+ ms.*in the encrypted mailbox/);

  await cleo.dragOver(DINNER, cleo.card('Day trip to Sintra'));
  await expect(ada.root.locator('[data-day=Sunday] .held')).toContainText(DINNER);
  await cleo.page.keyboard.press('Escape');
  await cleo.page.mouse.up();
  for (const person of [ada, cleo]) await expect(person.titles('Saturday').nth(1)).toHaveText(DINNER);

  for (const person of [ada, cleo]) await person.button(DINNER).click();
  await ada.openCard.getByLabel('Note').press('Home');
  await cleo.openCard.getByLabel('Note').press('End');
  await Promise.all([ada.page.keyboard.type('Please '), cleo.page.keyboard.type(' for six')]);
  await expect(ada.openCard.locator('.cm-ySelectionInfo')).toHaveText('Zoë');
  for (const person of [ada, cleo]) {
    await person.button('Done').click();
    await expect(person.card(DINNER)).toContainText('Please book a table for six');
  }
  await cleo.page.close();
  await expect(ada.root.locator('.faces .away')).toHaveAccessibleName('Zoë');
});

test('a rename beside a like or a move gives no conflict, and is news @gate', async ({ pair }) => {
  const [ada, cleo] = pair;
  await apart(pair, async () => {
    await ada.rename(DINNER, 'Dinner with fado');
    await ada.likes('Dinner with fado').click();
    await ada.grip('Pack').press('ArrowRight');
    await ada.grip('Tile museum').press('ArrowRight');
    await cleo.likes(DINNER).click();
    await cleo.rename('Pack', 'Pack light');
    await cleo.grip(DINNER).press('ArrowRight');
    // Of two moves, the later one wins.
    await cleo.grip('Tile museum').press('ArrowUp');
    await expect(cleo.root.locator('.unsent')).toHaveCount(3);
  });
  for (const person of pair) {
    await expect(person.titles('Friday')).toHaveText(['Tram 28 up to Graça', 'Tile museum']);
    await expect(person.titles('Saturday').first()).toHaveText('Pack light');
    await expect(person.titles('Sunday').first()).toHaveText('Dinner with fado');
    await expect(person.likes('Dinner with fado')).toHaveText('5');
    await expect(person.root.locator('.conflict, .unsent')).toHaveCount(0);
  }
  await expect(ada.root).toContainText('Cleo changed 3 cards.');
  await expect(ada.root.locator('.card.news')).toHaveCount(3);
  await ada.page.reload();
  await expect(ada.root.locator('.card.news')).toHaveCount(3);
  await ada.button('Dinner with fado').click();
  await ada.openCard.getByText('History').click();
  await expect(ada.openCard.locator('.card-history li')).toContainText([
    'Cleo moved it to Sunday',
    'You named it “Dinner with fado”',
  ]);
  await ada.button('Done').click();
  await ada.button('Got it').click();
  await expect(ada.root.locator('.card.news')).toHaveCount(0);
});

test('two titles are both shown, until either person keeps one or both', async ({ pair }) => {
  const [ada, cleo] = pair;
  await apart(pair, async () => {
    for (const [person, word] of [
      [ada, 'early'],
      [cleo, 'late'],
    ] as const) {
      await person.rename(DINNER, `Dinner ${word}`);
      await person.rename('Pack', `Pack ${word}`);
      await replaceText(person.root.getByLabel('Name of the trip'), `Lisbon ${word}`);
      await person.root.getByLabel('Name of the trip').blur();
    }
  });
  await expect(ada.card('Pack late')).toContainText('You and Cleo both renamed this.');
  await expect(cleo.card('Pack late')).toContainText('Ada, just now');
  await ada.button('Keep “Pack late”').click();
  await ada.button('Keep “Lisbon early”').click();
  await cleo.card('Dinner late').getByRole('button', { name: 'Keep both' }).click();
  for (const person of pair) {
    await expect(person.titles('Saturday')).toHaveText([/Custard/, 'Dinner early', 'Dinner late', /Sunset/]);
    await expect(person.page).toHaveTitle(/^Lisbon early/);
    await expect(person.card('Pack late')).toBeVisible();
    await expect(person.root.locator('.versions')).toHaveCount(0);
  }
});

test('a card that is edited while it is deleted comes back whole, unless it is erased @gate', async ({ pair }) => {
  const [ada, cleo] = pair;
  await apart(pair, async () => {
    await ada.delete('Pack');
    await cleo.rename('Pack', 'Pack light');
    await cleo.button('Pack light').click();
    await cleo.openCard.getByLabel('Note').pressSequentially('one bag');
    await cleo.button('Done').click();
  });
  await expect(cleo.page.getByText('Ada deleted “Pack light”.')).toBeVisible();
  await cleo.page.getByRole('button', { name: 'Bring it back' }).click();
  for (const person of pair) await expect(person.card('Pack light')).toContainText(/2 of 4.*one bag/);

  await ada.delete('Pack light');
  await cleo.button('1 deleted card').click();
  await cleo.button('Erase these for everybody').click();
  await expect(cleo.page.getByText('Erase 1 card with notes and checklists?')).toBeVisible();
  await cleo.button('Erase').click();
  await expect(ada.button('1 deleted card')).toHaveCount(0);
  await expect.poll(() => ada.page.evaluate(() => window.gossipstore?.store.collection('items').count())).toBe(0);
});

test('typing goes on while the other moves and deletes the card, and survives a reload @gate', async ({
  pair: [ada, cleo],
}) => {
  await ada.button(DINNER).click();
  await ada.openCard.getByLabel('Add to the checklist').pressSequentially('Call a ');
  await cleo.grip(DINNER).press('ArrowRight');
  await expect(ada.root.getByRole('heading', { name: 'Sunday 5' })).toBeVisible();
  await ada.page.keyboard.type('ta');
  await cleo.delete(DINNER);
  await expect(ada.page.getByText(`Cleo deleted “${DINNER}”.`)).toBeVisible();
  await ada.page.keyboard.type('xi');
  await ada.page.reload();
  await ada.button('1 deleted card').click();
  await ada.button(`Bring back “${DINNER}”`).click();
  await expect(cleo.card(DINNER)).toContainText('Call a taxi');
});

test('data of a hostile member is shown as text or left out', { tag: '@gate' }, async ({ pair: [ada, cleo] }) => {
  const markup = '<img src=x onerror=alert(1)>';
  await cleo.page.evaluate(async (markup) => {
    const store = window.gossipstore?.store as NonNullable<typeof window.gossipstore>['store'];
    const unchecked = await (store.constructor as typeof window.GossipStore).open(store.name);
    for (const name of ['cursor', 'drag']) store.presence.channel(name).set({ id: '', card: 'pack', x: {}, place: 7 });
    await store.collection('people').upsert(store.me, { colour: -7 });
    await unchecked.collection('items').upsert('bad', { card: 'pack', text: {} });
    await unchecked
      .collection('cards')
      .insertMany([
        { title: {}, place: '0/a0' },
        { title: 'no place' },
        { title: markup, place: '0/a9', cover: '../../elsewhere', tags: new Set(['unknown']) },
      ]);
  }, markup);
  await expect(ada.titles('Friday')).toHaveText([/Tram/, 'Pack', /Tile/, markup]);
  await expect(ada.card(markup).locator('img')).toHaveCount(0);
  await expect(ada.page.getByText('this version of the board cannot show')).toBeVisible();
});

test('a writer cannot rename another member @gate', async ({ pair: [ada, cleo] }) => {
  await cleo.page.evaluate(async () => {
    const store = window.gossipstore?.store as NonNullable<typeof window.gossipstore>['store'];
    for (const { id } of store.members.current)
      await store.collection('people').upsert(id, { name: 'Troll', colour: 1 });
    await store.collection('cards').insertMany([{ title: 'Renamed', place: '0/a9' }]);
  });
  await expect(ada.card('Renamed')).toBeVisible();
  await ada.button('People and boards').click();
  await expect(ada.page.getByLabel('Role of Cleo')).toBeVisible();
  await expect(ada.page.getByLabel('Troll')).toHaveCount(0);
});

test('with 2,000 cards and a peer that edits, tasks stay short', { tag: ['@alone', '@gate'] }, async ({
  pair: [ada, cleo],
}) => {
  await cleo.page.evaluate(() => {
    const card = (n: number) => ({
      id: `c${n}`,
      title: `Card ${n}`,
      place: `${n % 3}/c${String(n).padStart(3, '0')}1`,
    });
    return window.gossipstore?.store.collection('cards').insertMany(Array.from({ length: 1_990 }, (_, n) => card(n)));
  });
  await expect(ada.root.getByRole('heading', { level: 2 })).toHaveText(['Friday 667', 'Saturday 666', 'Sunday 667']);
  await expect(ada.root.getByRole('article')).toHaveCount(60);
  await cleo.page.evaluate(() => window.gossipstore?.store.synced());
  const longTasks = await ada.page.evaluateHandle(() => {
    const durations: number[] = [];
    new PerformanceObserver((list) => durations.push(...list.getEntries().map(({ duration }) => duration))).observe({
      type: 'longtask',
    });
    return durations;
  });
  await cleo.page.evaluate(async () => {
    const cards = window.gossipstore?.store.collection('cards');
    for (let n = 0; n < 300; n += 1) {
      // Every second edit is of a card on the screen, and every third is a move.
      await cards?.update(`c${n % 2 ? n % 30 : n * 6}`, n % 3 ? { title: `Edit ${n}` } : { place: `${n % 2}/a1${n}1` });
      await new Promise((resolve) => setTimeout(resolve, 30));
    }
    await cards?.update('tram', { title: 'Last' });
  });
  await expect(ada.root.locator('[data-card=tram]')).toContainText('Last');
  const durations = await longTasks.jsonValue();
  console.log(`  tasks above 50 ms during 300 edits: ${durations.join(', ') || 'none'}`);
  // Generous, because other processes slow the page down, too.
  expect(Math.max(0, ...durations)).toBeLessThan(500);
  await ada.button('Show more').first().click();
  await expect(ada.root.getByRole('article')).toHaveCount(80);
});

test('undo goes back through notes, items and cards, and keeps a card with the item of another @gate', async ({
  pair: [ada, cleo],
}) => {
  // Changes within half a second are one step.
  const pause = () => ada.page.waitForTimeout(600);
  const note = ada.openCard.getByLabel('Note');
  const undo = () => ada.button('Undo').click();
  const add = async (title: string) => {
    await ada.button('Add a card to Sunday').click();
    await pause();
    await ada.openCard.getByLabel('Title', { exact: true }).fill(title);
    await pause();
  };
  await add('Market');
  await note.fill('Bring a bag');
  await pause();
  await ada.openCard.getByLabel('Add to the checklist').fill('Olives');
  await ada.page.keyboard.press('Enter');
  await pause();
  await note.clear();
  await pause();
  await ada.openCard.getByLabel('Day').selectOption('Friday');
  await expect(ada.root.locator('[data-day=Friday] .open')).toBeVisible();
  await undo();
  await expect(ada.root.locator('[data-day=Sunday] .open')).toBeVisible();
  await note.press('Control+z');
  await expect(note).toHaveText('Bring a bag');
  await note.press('Control+y');
  await expect(note).not.toContainText('bag');
  await ada.button('Done').click();
  await undo();
  await expect(cleo.card('Market')).toContainText(/Olives.*Bring a bag/);
  for (const _ of ['item', 'note', 'title', 'card']) await undo();
  await expect(ada.button('Undo')).toHaveAttribute('aria-disabled', 'true');
  for (const person of [ada, cleo]) await expect(person.card('New card')).toHaveCount(0);

  await add('Shopping');
  await ada.button('Done').click();
  await cleo.button('Shopping').click();
  await cleo.openCard.getByLabel('Add to the checklist').fill('Milk');
  await cleo.button('Done').click();
  await expect(ada.card('Shopping')).toContainText('Milk');
  for (const _ of ['title', 'card']) await undo();
  await expect(ada.page.getByText('That stays as it is, because it was changed since.')).toBeVisible();
  await expect(cleo.card('New card')).toContainText('Milk');
});
