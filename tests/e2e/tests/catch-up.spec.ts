// Catching up: a replica that joins late or was offline receives all entries, and does not bring
// deleted ones back.
import { expect, RELAY_NOT_REACHED, test } from '../world.ts';

test.use({ relayOption: '--no-mailboxes' });

test('a newcomer receives 1,000 existing keys', async ({ join }) => {
  const ada = await join('Ada');
  await ada.page.evaluate(async () => {
    const store = window.gossipstore?.store;
    const item = (n: number) => ({ text: `entry ${n}`, done: n % 3 === 0 });
    const key = (n: number) => `item/${String(n).padStart(4, '0')}`;
    // Write half of them one by one, and half in one transaction.
    await Promise.all(Array.from({ length: 500 }, (_, n) => store?.set(key(n), item(n))));
    await store?.setMany(Array.from({ length: 500 }, (_, n) => [key(500 + n), item(500 + n)] as [string, unknown]));
  });
  await expect(ada.rows).toHaveCount(1000);

  const ben = await join('Ben');
  await expect(ben.rows).toHaveCount(1000);
  expect(await ben.entries()).toEqual(await ada.entries());
  await ben.waitForSync(1);
  await ada.waitForSync(1);
});

test('an offline replica does not bring back deleted entries', async ({ join }) => {
  const ada = await join('Ada');
  const ben = await join('Ben', { expectedErrors: [RELAY_NOT_REACHED] });
  await ada.add('bread');
  await ada.add('milk');
  await expect(ben.rows).toHaveCount(2);
  await ben.waitForSync(1);
  await ada.waitForSync(1);

  await ben.goOffline();
  await expect(ada.badge).toHaveAttribute('data-peers', '0');
  await expect(ben.badge).toHaveAttribute('data-peers', '0');
  await ada.delete('milk');
  await ben.edit('bread', 'rye bread');
  await expect(ben.row('milk')).toBeVisible();

  ben.goOnline();
  await ada.waitForSync(1);
  await ben.waitForSync(1);
  for (const person of [ada, ben]) {
    await expect(person.row('rye bread')).toBeVisible();
    await expect(person.rows).toHaveCount(1);
    expect((await person.entries()).map(([, value]) => value)).toEqual([{ text: 'rye bread', done: false }]);
  }
});

test('writes made offline are sent after reconnecting @quick', async ({ join }) => {
  const expectedErrors = [RELAY_NOT_REACHED];
  const [ada, ben] = [await join('Ada', { expectedErrors }), await join('Ben', { expectedErrors })];
  await ada.waitForSync(1);
  for (const person of [ada, ben]) await person.goOffline();

  await ada.add('from Ada');
  await ben.add('from Ben');
  await expect(ada.rows).toHaveCount(1);

  for (const person of [ada, ben]) person.goOnline();
  for (const person of [ada, ben]) {
    await person.waitForSync(1);
    await expect(person.rows).toHaveCount(2);
  }
});
