// The playground: its drawing matches its replicas.
import type { GossipStore } from '@gossipstore/core';
import type { Locator, Page } from '@playwright/test';
import { expect, expectAccessible, SMALL_PHONE, test } from '../board.ts';
import { chromiumOnly } from '../world.ts';

/** The element, as far as these tests reach into it. */
interface Playground extends HTMLElement {
  player: { world: { stores: Map<string, GossipStore>; network: { now: number } } };
}

/** A store, with the request behind `vector` of `@gossipstore/core/inspect`. */
interface Engine {
  internals: { scheduler: { call(request: { call: 'vector' }): Promise<{ by: string; last: number }[]> } };
}

interface State {
  lunch: string[];
  room: string[];
  likes: number;
  vector: number[];
}

test.beforeEach(({ browsers }) => chromiumOnly(browsers));

const playground = (page: Page) => page.locator('gossipstore-playground');
const button = (root: Page | Locator, name: string | RegExp) => root.getByRole('button', { name });
const replica = (page: Page, name: string) => page.getByRole('group', { name, exact: true });

function drawn(root: Page | Locator): Promise<State[]> {
  return root.locator('.replica').evaluateAll((cards) =>
    cards.map((card) => {
      const texts = (selector: string) => Array.from(card.querySelectorAll(selector), (node) => `${node.textContent}`);
      const vector = texts('.count').map(Number);
      const filled = Array.from(card.querySelectorAll('.stack'), (stack) =>
        stack.querySelectorAll('.dot:not(.hollow)'),
      );
      if (vector.some((count, i) => count <= 4 && count !== filled[i]?.length))
        throw new Error('dots differ from counts');
      const [lunch = [], room = []] = ['lunch', 'room'].map((key) => texts(`[data-key=${key}] .value`));
      return { lunch, room, likes: Number(texts('.likes')), vector };
    }),
  );
}

function held(element: Locator): Promise<State[]> {
  return element.evaluate(({ player }: Playground) => {
    const stores = [...player.world.stores.values()];
    const stateOf = async (store: GossipStore) => {
      const values = async (key: string) => (await store.getSiblings<string>(key)).values.map(({ value }) => value);
      const authors = await (store as unknown as Engine).internals.scheduler.call({ call: 'vector' });
      const vector = stores.map(({ me }) => authors.reduce((sum, { by, last }) => sum + (by === me ? last : 0), 0));
      const likes = (await store.get<number>('likes')) ?? 0;
      return { lunch: await values('lunch'), room: await values('room'), likes, vector };
    };
    return Promise.all(stores.map(stateOf));
  });
}

/** Takes the next step. Returns the drawn state after it, which the replicas must hold. */
async function takeStep(page: Page, element = playground(page)): Promise<State[]> {
  const done = await element.locator('.guide li.done').count();
  await element.locator('.outcome .primary').click();
  await expect(element.locator('.guide li.done')).toHaveCount(done + 1, { timeout: 60_000 });
  const states = await drawn(element);
  expect(states).toEqual(await held(element));
  return states;
}

const lunches = (states: State[]) => states.map(({ lunch }) => lunch.toSorted().join('+'));

test('the tour draws what the replicas hold after each step, and takes under a minute @gate', async ({ visit }) => {
  const { page } = await visit({ path: 'playground/' });
  await expect(page.locator('.replica')).toHaveCount(5);
  expect(lunches(await takeStep(page))).toEqual(Array(5).fill('soup'));
  await takeStep(page);
  const apart = await takeStep(page);
  expect(lunches(apart)).toEqual(['pizza', 'pizza', 'ramen', 'ramen', 'ramen']);
  expect(apart.map(({ vector }) => vector.join(''))).toEqual(['21000', '21000', '10110', '10110', '10110']);
  await expect(replica(page, 'Ada').locator('.hollow')).toHaveCount(2);
  expect(lunches(await takeStep(page))).toEqual(Array(5).fill('pizza+ramen'));
  await expect(page.locator('.score b')).toHaveText(['5', '0', '2']);
  await expectAccessible(page);
  expect(await takeStep(page)).toEqual(
    Array(5).fill({ lunch: ['ramen'], room: [], likes: 2, vector: [2, 2, 1, 1, 0] }),
  );
  // Virtual time passes no faster than the screen's.
  expect(await playground(page).evaluate(({ player }: Playground) => player.world.network.now)).toBeLessThan(30_000);
});

test('free play with the keyboard and held messages is repeated by its copied link @gate', async ({ visit }) => {
  const { page } = await visit({ path: 'playground/' });
  await page.getByLabel('Loss').selectOption('30');
  await button(page, 'cut the link of Ada and Ben').press('Enter');
  await button(page, 'Hold messages').click();
  for (const name of ['Ada', 'Dev']) {
    await replica(page, name).locator('[data-key=room] button').press('Enter');
    await page.getByRole('textbox').fill(`<i>${name}`);
    await page.keyboard.press('Enter');
    await expect(replica(page, name).locator('[data-key=room] button')).toBeFocused();
  }
  await expect(page.getByText('3 different states')).toBeVisible();
  expect(await drawn(page)).toEqual(await held(playground(page)));
  await button(page, 'Hold messages').click();
  await expect(page.getByText('All in sync')).toBeVisible({ timeout: 60_000 });
  await expect(page.locator('.playground')).toHaveAttribute('aria-busy', 'false', { timeout: 60_000 });
  await button(page, 'Copy scene').click();
  await expect(page).toHaveURL(/#script=/);

  const copy = (await visit({ path: `playground/${new URL(page.url()).hash}` })).page;
  await expect(copy.getByRole('log').locator('p')).toHaveText(
    await page.getByRole('log').locator('p').allTextContents(),
  );
  expect(await drawn(copy)).toEqual(await held(playground(page)));
  expect((await drawn(copy))[0]?.room.toSorted()).toEqual(['<i>Ada', '<i>Dev']);
});

test('five values fit a card, and the guide follows the links that the visitor mends @gate', async ({ visit }) => {
  const { page } = await visit({ path: 'playground/' });
  for (let step = 0; step < 2; step += 1) await takeStep(page, playground(page));
  await button(page, 'Mend all').click();
  await expect(page.locator('.outcome')).toContainText('You have changed the links.');
  await button(page, 'Hold messages').click();
  for (const [index, person] of [...'ABCDE'].entries()) {
    await page.locator(`[data-edit="${person} lunch"]`).click();
    await page.keyboard.type(['pizza', 'ramen', 'sushi', 'salad', 'curry'][index] as string);
    await page.keyboard.press('Enter');
  }
  await button(page, 'Hold messages').click();
  const list = replica(page, 'Ada').locator('dl');
  await expect(list.locator('[data-key=lunch] .value')).toHaveCount(5, { timeout: 30_000 });
  await page.screenshot({ path: test.info().outputPath('five-values.png') });
  expect(await list.evaluate((element) => element.scrollHeight - element.clientHeight)).toBe(0);
});

test('a damaged link starts the tour, and says so', async ({ visit }) => {
  const { page } = await visit({ path: 'playground/#script=%7B%22actions%22:[[0,[%22fill%22,%22A%22,1e9]]]%7D' });
  await expect(page.getByText('This link is incomplete')).toBeVisible();
  await expect(button(page, 'Write a value')).toBeVisible();
});

test('a page of the docs plays its scene on a phone, and nothing travels with reduced motion @gate', async ({
  visit,
}) => {
  const { page } = await visit({ path: 'docs/how-it-works.html', reducedMotion: 'reduce', ...SMALL_PHONE });
  const scene = page.locator('gossipstore-playground[scene=siblings]');
  await expect(scene.locator('.replica')).toHaveCount(3);
  const places = await scene.evaluateHandle(({ shadowRoot }) => {
    const places = new Set<string>();
    const record = () => {
      for (const { style } of shadowRoot?.querySelectorAll<HTMLElement>('.parcel') ?? []) places.add(style.top);
    };
    new MutationObserver(record).observe(shadowRoot as Node, { subtree: true, attributes: true, childList: true });
    return places;
  });
  expect(lunches(await takeStep(page, scene))).toEqual(Array(3).fill('pizza+ramen'));
  // Each direction of the two links has one place.
  expect(await places.evaluate(({ size }) => size > 0 && size <= 4)).toBe(true);
  await expectAccessible(page);
});

const SCENES: Record<string, [steps: number, end: Partial<State>, outcome: RegExp]> = {
  gossip: [2, { room: ['4B'] }, /gossip was lost/],
  vectors: [2, { likes: 2 }, /only the missing dots/],
  delete: [2, { lunch: [] }, /does not come back/],
  counter: [2, { likes: 3 }, /All three likes/],
  clock: [2, { lunch: ['pizza', 'ramen'] }, /pizza first/],
  large: [2, { vector: [10_010, 0, 0, 0, 0] }, /with \d{3,4} bytes.* has \d{3} KB/],
};

for (const [scene, [steps, end, outcome]] of Object.entries(SCENES)) {
  test(`the scene ${scene} ends as its text says`, { tag: '@gate' }, async ({ visit }) => {
    const { page } = await visit({ path: `playground/#scene=${scene}` });
    for (let step = 0; step < steps; step += 1) await takeStep(page);
    expect(await drawn(page)).toMatchObject(Array(5).fill(end));
    await expect(page.locator('.outcome p')).toHaveText(outcome);
    await expect(page.locator('.score .good')).toHaveText('0');
  });
}
