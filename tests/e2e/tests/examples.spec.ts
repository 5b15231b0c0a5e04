// The small examples, each used by two people.
import type { Page } from '@playwright/test';
import { apart, replace, test } from '../example.ts';
import { asNodeMember } from '../node-member.ts';
import { expect } from '../world.ts';

test('chat: messages arrive, and others see who is typing', { tag: '@gate' }, async ({ openExample }) => {
  const { ann, follow } = await openExample('chat');
  await replace(ann.getByLabel('My name'), 'Ann');
  const ben = await follow();
  await replace(ben.getByLabel('My name'), 'Ben');
  await ben.getByPlaceholder('Message').pressSequentially('Hello');
  await expect(ann.getByText('Here: Ben is typing')).toBeVisible();
  await ben.getByPlaceholder('Message').press('Enter');
  await expect(ann.getByText('Here: Ben', { exact: true })).toBeVisible();
  await ann.getByPlaceholder('Message').pressSequentially('Hi Ben');
  await ann.getByPlaceholder('Message').press('Enter');
  const messages = [/Picnic/, /cake/, /blanket/, 'Ben: Hello', 'Ann: Hi Ben'];
  for (const page of [ann, ben]) await expect(page.getByRole('listitem')).toHaveText(messages);
});

test('chat: a reload without a network keeps the page and the name', { tag: '@gate' }, async ({ openExample }) => {
  const { ann } = await openExample('chat');
  await ann.getByLabel('My name').fill('Ann');
  const findMissing = async () => {
    const loaded = performance.getEntriesByType('resource').map(({ name }) => name);
    const kept = (await (await caches.open('examples')).keys()).map(({ url }) => url);
    return [location.href, ...loaded].filter((url) => url.startsWith(location.origin) && !kept.includes(url));
  };
  await expect.poll(() => ann.evaluate(findMissing)).toEqual([]);
  await ann.evaluate(() => navigator.serviceWorker.ready.then(() => {}));
  await ann.context().setOffline(true);
  await ann.reload();
  await expect(ann.getByLabel('My name')).toHaveValue('Ann');
  await expect(ann.getByRole('listitem').first()).toBeVisible();
});

test('poll: votes of two people add up', { tag: '@gate' }, async ({ openExample }) => {
  const { ann, follow } = await openExample('poll');
  await expect(ann.getByLabel('Question')).toHaveValue('What shall we eat?');
  await replace(ann.getByLabel('Question'), 'Lunch?');
  await ann.getByPlaceholder('Option').pressSequentially('Soup');
  await ann.getByPlaceholder('Option').press('Enter');
  const ben = await follow();
  await expect(ben.getByLabel('Question')).toHaveValue('Lunch?');
  const vote = (page: Page) => page.getByRole('button', { name: 'Soup' }).click();
  await Promise.all([vote(ann), vote(ben), vote(ben)]);
  for (const page of [ann, ben]) await expect(page.getByLabel('Soup')).toHaveAttribute('value', '3');
});

test('poll: two questions are both offered', { tag: '@gate' }, async ({ openExample, relay }) => {
  const { ann, follow } = await openExample('poll');
  const ben = await follow();
  await expect(ben.getByLabel('Question')).toHaveValue('What shall we eat?');
  await apart(relay, ben, async () => {
    await replace(ann.getByLabel('Question'), 'Lunch?');
    await replace(ben.getByLabel('Question'), 'Dinner?');
  });
  const choices = (page: Page) => page.getByRole('button', { name: /^Keep/ });
  for (const page of [ann, ben]) await expect(choices(page)).toHaveText([/Dinner/, /Lunch/], { timeout: 45_000 });
  await ann.screenshot({ path: test.info().outputPath('questions.png') });
  await choices(ann).last().click();
  await expect(ben.getByLabel('Question')).toHaveValue('Lunch?');
  for (const page of [ann, ben]) await expect(choices(page)).toHaveCount(0);
});

test('a link that is cut off shows the reason', { tag: '@gate' }, async ({ openExample, newContext }) => {
  const { ann, follow } = await openExample('chat');
  await follow();
  const context = await newContext({ viewport: { width: 360, height: 740 } });
  const page = await context.newPage();
  await page.goto((await ann.evaluate(() => window.copied as string)).slice(0, -12));
  await expect(page.getByRole('alert')).toContainText('cut off');
  await page.screenshot({ path: test.info().outputPath('cut-off.png') });
  await context.close();
});

/** Returns the text of the editor without the names at the cursors of others. */
function editorText(page: Page): Promise<string> {
  return page.locator('.cm-content').evaluate((content) => {
    const copy = content.cloneNode(true) as HTMLElement;
    for (const cursor of copy.querySelectorAll('.cm-ySelectionCaret, .cm-widgetBuffer')) cursor.remove();
    return copy.textContent;
  });
}

test('editor: two people write into one text, and see each other', async ({ openExample }) => {
  const { ann, follow } = await openExample('editor');
  const text = (page: Page) => page.locator('.cm-content');
  await expect(text(ann)).toContainText('Leek soup');
  await text(ann).press('Control+a');
  await text(ann).pressSequentially('Hello world');
  const ben = await follow();
  await expect(text(ben)).toContainText('Hello world');
  await replace(ben.getByLabel('My name'), 'Ben');
  await text(ben).press('End');
  await text(ann).press('Home');
  await Promise.all([text(ann).pressSequentially('1. '), text(ben).pressSequentially(', and all')]);
  for (const page of [ann, ben]) await expect.poll(() => editorText(page)).toBe('1. Hello world, and all');
  await expect(ann.locator('.cm-ySelectionInfo')).toHaveText('Ben');
  await ann.reload();
  await expect.poll(() => editorText(ann)).toBe('1. Hello world, and all');
  // Ann has nothing to undo since her reload.
  await text(ben).press('!');
  await expect.poll(() => editorText(ann)).toContain('!');
  await text(ann).press('Control+z');
  expect(await editorText(ann)).toContain('!');
});

test('document: an invited person sees the sample once', { tag: '@gate' }, async ({ openExample }) => {
  const { ann, follow } = await openExample('document');
  await ann.getByRole('heading').waitFor();
  const ben = await follow();
  await ben.getByText('Sunday is still open').click();
  await ben.keyboard.type('Beach');
  await expect(ann.getByText('Beach')).toBeVisible();
  await ben.reload();
  for (const page of [ann, ben]) await expect(page.getByRole('heading')).toHaveText([/A weekend in Porto/]);
});

test('document: two people format one text, online and offline', { tag: '@gate' }, async ({ openExample }) => {
  const { ann, follow } = await openExample('document');
  const text = (page: Page) => page.locator('.tiptap');
  await text(ann).getByRole('heading', { name: 'A weekend in Porto' }).click();
  await text(ann).press('Control+a');
  await text(ann).press('Backspace');
  await text(ann).pressSequentially('Hello ');
  await ann.getByRole('button', { name: 'Bold' }).click();
  await expect(text(ann)).toBeFocused();
  await ann.keyboard.type('world');
  const ben = await follow();
  await expect(ben.locator('strong')).toHaveText('world');
  await replace(ben.getByLabel('My name'), 'Ben');
  await text(ben).press('Home');
  await expect(ann.locator('.collaboration-carets__label')).toHaveText('Ben');
  expect((await ann.locator('.collaboration-carets__label').boundingBox())?.width).toBeLessThan(80);
  await ben.context().setOffline(true);
  await ben.keyboard.type('She says ');
  await text(ann).press('End');
  await ann.keyboard.type('!');
  await ben.context().setOffline(false);
  for (const page of [ann, ben]) {
    await expect(page.locator('.tiptap p').first()).toContainText(/^She says .*Hello world!/);
    await expect(page.locator('strong')).toHaveText('world!');
  }
});

for (const [kind, edit] of Object.entries({
  block: "const block = new Y.XmlElement('callout'); block.push([new Y.XmlText('Door code')]); page.push([block]);",
  mark: "page.get(1).get(0).insert(0, 'Door code', { highlight: {} });",
})) {
  test(`document: opening a text with an unknown ${kind} changes nothing`, { tag: '@gate' }, async ({
    openExample,
  }) => {
    const { ann, follow } = await openExample('document');
    await ann.getByRole('heading').waitFor();
    const ben = await follow();
    await ben.getByText('Sunday is still open').click();
    const link = (await ann.evaluate(() => window.copied)) as string;
    const schema =
      'core.defineSchema({ collections: { pages: core.defineCollection(core.typed(), { docs: { body: yjs } }) } })';
    const newerVersion = (script: string) =>
      asNodeMember(
        link,
        `const { doc, close } = await (await store.collection('pages').get('main')).body.open();
        const page = doc.getXmlFragment('default');
        ${script}
        console.log(page.toString());
        await close();`,
        schema,
      );
    const written = await newerVersion(edit);
    for (const page of [ann, ben]) await expect(page.getByRole('alert')).toContainText('needs a newer version');
    await ben.reload();
    await expect(ben.getByRole('alert')).toContainText('needs a newer version');
    expect([written, await newerVersion('')]).toEqual([expect.stringContaining('Door code'), written]);
  });
}

/** Returns the shapes of a whiteboard, by copying all of them. */
async function shapesOf(page: Page): Promise<unknown> {
  // Excalidraw can hang at "Loading scene" if it gets a keyboard shortcut while it loads.
  if (!(await hasDrawn(page))) return [];
  await page.keyboard.press('Control+a');
  await page.keyboard.press('Control+c');
  return page.evaluate(() => (window.copied?.startsWith('{') ? JSON.parse(window.copied).elements : []));
}

function hasDrawn(page: Page): Promise<boolean> {
  return page.locator('canvas.static').evaluate((canvas: HTMLCanvasElement) => {
    const bytes = canvas.getContext('2d')?.getImageData(0, 0, canvas.width, canvas.height).data;
    return new Uint32Array(bytes?.buffer ?? new ArrayBuffer(0)).some((pixel, _, pixels) => pixel !== pixels[0]);
  });
}

async function drag(page: Page, from: [number, number], to: [number, number]): Promise<void> {
  await page.mouse.move(...from);
  await page.mouse.down();
  await page.mouse.move(to[0] - 10, to[1] - 10, { steps: 5 });
  // Excalidraw takes only the first move of each frame.
  await page.evaluate(() => new Promise((resolve) => requestAnimationFrame(() => requestAnimationFrame(resolve))));
  await page.mouse.move(...to);
  await page.mouse.up();
}

test('whiteboard: one moves a shape while another colours it offline', { tag: '@gate' }, async ({ openExample }) => {
  const { ann, follow } = await openExample('whiteboard');
  await ann.locator('canvas.interactive').click();
  await expect.poll(() => shapesOf(ann)).toHaveLength(4);
  await ann.keyboard.press('Delete');
  await ann.getByTitle('Rectangle').click();
  await drag(ann, [400, 200], [600, 300]);
  const ben = await follow();
  await expect.poll(() => shapesOf(ben)).toMatchObject([{ type: 'rectangle', x: 400, width: 200 }]);
  await ben.context().setOffline(true);
  await ben.getByTitle('#ffc9c9').click();
  await ben.getByTitle('Ellipse').click();
  await drag(ben, [800, 400], [900, 500]);
  await drag(ann, [450, 200], [500, 250]);
  await ben.context().setOffline(false);
  const expected = [{ x: 450, y: 250, backgroundColor: '#ffc9c9' }, { type: 'ellipse' }];
  for (const page of [ann, ben]) await expect.poll(() => shapesOf(page)).toMatchObject(expected);
  await ann.reload();
  await expect.poll(() => shapesOf(ann)).toMatchObject(expected);
});

test('whiteboard: a dropped file adds to the drawing of both', { tag: '@gate' }, async ({ openExample }) => {
  const { ann, follow } = await openExample('whiteboard');
  const ben = await follow();
  await ben.locator('canvas.interactive').click();
  await expect.poll(() => shapesOf(ben)).toHaveLength(4);
  const elements = [{ id: 'opened', type: 'diamond', x: 400, y: 200, width: 90, height: 90 }];
  const dataTransfer = await ann.evaluateHandle(
    (scene) => {
      const transfer = new DataTransfer();
      transfer.items.add(new File([scene], 'scene.excalidraw', { type: 'application/json' }));
      return transfer;
    },
    JSON.stringify({ type: 'excalidraw', version: 2, elements }),
  );
  await ann.locator('.excalidraw').first().dispatchEvent('drop', { dataTransfer });
  await ann.locator('canvas.interactive').click();
  for (const page of [ann, ben]) await expect.poll(() => shapesOf(page)).toHaveLength(5);
});
