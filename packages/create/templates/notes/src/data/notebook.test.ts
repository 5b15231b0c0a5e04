import { createNetwork } from '@gossipstore/core/testing';
import { expect, onTestFinished, test } from 'vitest';
import { deleteForever, findDamaged, notesOf, photosOf, repair, schema } from './notebook';

async function shareNote() {
  const network = createNetwork({ seed: 1 });
  onTestFinished(() => network.close());
  const ada = await network.add('ada', { schema });
  const ben = await network.add('ben', { schema });
  const { id } = await ada.collection('notes').insert({ title: 'Soup' });
  await network.settle();
  return { network, ada, ben, id };
}

test('a note in the trash keeps the text that somebody has typed offline', async () => {
  const { network, ada, ben, id } = await shareNote();
  network.cut(ben);
  await ada.collection('notes').update(id, { isTrashed: true });
  const [note] = await notesOf(ben).ready;
  const { doc, close } = await note.body.open();
  doc.getText().insert(0, 'Three leeks');
  await close();
  network.heal();
  await network.settle();

  const [trashed] = await notesOf(ada, { isTrashed: true }).ready;
  expect(await trashed.body.text()).toBe('Three leeks');
});

test('deleting a note forever deletes its photos, too', async () => {
  const { network, ada, ben, id } = await shareNote();
  await ada.collection('photos').insert({ note: id, file: new Blob(['pixels']) });
  await deleteForever(ada, id);
  await network.settle();

  expect(await notesOf(ben).ready).toEqual([]);
  expect(await photosOf(ben, id).ready).toEqual([]);
});

test('a value of a wrong type costs one note, until that is repaired', async () => {
  const { network, ada } = await shareNote();
  const modified = await network.add('a modified app');
  await modified.collection('notes').insert({ id: 'bad', title: { a: 1 } });
  await network.settle();

  expect(await notesOf(ada).ready).toMatchObject([{ title: 'Soup' }]);
  await repair(ada, await findDamaged(ada));
  expect(await ada.collection('notes').count()).toBe(2);
});
