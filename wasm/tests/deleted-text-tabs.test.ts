/** Deleted text leaves a document in a browser, also if another tab has the engine. */
import { expect, it } from 'vitest';
import type { Internals } from '../ts/stores/store/internals.js';
import { anotherTab, sampleTab } from './releases/devices.js';

const SECRET = 'code 4711';

it('scrubs the text of a tab that was closed without `close`, at an invitation of a follower', async () => {
  const first = await sampleTab();
  const open = async (page: typeof first) => page.evaluateHandle(() => globalThis.sample.open({ relays: [] }));
  await open(first);
  const [writing, inviting] = [await anotherTab(first), await anotherTab(first)];
  await (await open(writing)).evaluate(async (store, secret) => {
    const { id } = await store.collection('notes').insert({ id: 'r', title: '' });
    const body = (await store.collection('notes').get(id))?.body;
    const text = (await body?.open())?.doc.getText();
    text?.insert(0, `Door ${secret}`);
    await body?.text();
    text?.delete('Door'.length, secret.length + 1);
    await body?.text();
  }, SECRET);
  await writing.close();

  const store = await open(inviting);
  const hasSecret = () =>
    store.evaluate(async (store, secret) => {
      const { documents } = (store as unknown as { internals: Internals }).internals;
      const updates = await documents.read({ collection: 'notes', id: 'r', field: 'body' }, new Map());
      return [...updates.values()].some((update) => new TextDecoder().decode(update).includes(secret));
    }, SECRET);
  expect([await store.evaluate(({ status }) => status.tab), await hasSecret()]).toEqual(['follower', true]);
  await store.evaluate((store) => store.link({ withoutRelays: true }));
  expect(await hasSecret()).toBe(false);
});
