// A note in Tiptap, in two browsers with a relay.
import type { GossipStore } from '@gossipstore/core';
import type { Page } from '@playwright/test';
import { expect, test } from '../world.ts';

declare const gossipstore: {
  store: GossipStore;
  loadNote(): Promise<{ editNote(name: string): Promise<GossipStore> }>;
};

async function editNote({ page }: { page: Page }) {
  const store = await page.evaluateHandle(async () => (await gossipstore.loadNote()).editNote(gossipstore.store.name));
  const editor = page.locator('.tiptap');
  const append = async (text: string) => {
    // In Firefox, an editor takes no text while another window has the focus.
    await page.bringToFront();
    await editor.locator('p').last().click();
    await page.keyboard.type(text);
  };
  return { page, store, append, paragraphs: editor.locator('p') };
}

test('text that is typed offline survives a restore, also in a paragraph that the backup lacks', async ({ join }) => {
  const ada = await editNote(await join('Ada'));
  const ben = await editNote(await join('Ben'));
  await ada.append('Soup');
  const backup = await ada.store.evaluateHandle((store) => store.export());
  await ada.page.keyboard.type(' later\nSalad');
  await expect(ben.paragraphs).toHaveText(['Soup later', 'Salad']);

  await ben.store.evaluate((store) => store.disconnect());
  await ben.append('on the train');
  expect(await ada.store.evaluate((store, backup) => store.restore(backup), backup)).toMatchObject({ unreverted: 0 });
  await expect(ada.paragraphs).toHaveText(['Soup', '']);
  await ben.store.evaluate((store) => store.reconnect());
  for (const { paragraphs } of [ada, ben]) await expect(paragraphs).toHaveText(['Soup', 'on the train']);
});

for (const isTyping of [false, true]) {
  test(`a deleted note stays deleted while somebody ${isTyping ? 'types' : 'has it open'} offline`, async ({
    join,
  }) => {
    const ada = await editNote(await join('Ada'));
    const ben = await editNote(await join('Ben'));
    await ben.append('PIN 1234');
    await expect(ada.paragraphs).toHaveText(['PIN 1234']);
    await ben.store.evaluate((store) => store.synced().then(() => store.disconnect()));
    await ada.store.evaluate((store) => store.collection('notes').delete('note'));
    if (isTyping) await ben.page.keyboard.type('5');
    await ben.store.evaluate((store) => store.reconnect());
    for (const { page, store } of [ben, ada]) {
      await expect(page.getByText('NoSuchRow')).toBeVisible();
      const counts = async (store: GossipStore) => {
        await store.synced({ peers: 1 });
        return [await store.collection('notes').count(), (await store.collection('notes').conflicts()).length];
      };
      expect(await store.evaluate(counts)).toEqual([0, isTyping ? 1 : 0]);
    }
  });
}
