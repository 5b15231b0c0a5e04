// One note in Tiptap, in a second opening of the page's store.
import { defineCollection, defineSchema, GossipStore, typed } from '@gossipstore/core';
import { yjs } from '@gossipstore/core/yjs';
import { Editor } from '@tiptap/core';
import Collaboration from '@tiptap/extension-collaboration';
import StarterKit from '@tiptap/starter-kit';

const schema = defineSchema({ collections: { notes: defineCollection(typed(), { docs: { body: yjs } }) } });

export async function editNote(name) {
  const store = await GossipStore.open(name, { schema });
  const notes = store.collection('notes');
  await notes.insert({ id: 'note' }, { ifMissing: true });
  const { doc, signal } = await (await notes.get('note')).body.open();
  const element = document.body.appendChild(document.createElement('div'));
  const extensions = [StarterKit.configure({ undoRedo: false }), Collaboration.configure({ document: doc })];
  const editor = new Editor({ element, extensions, injectCSS: false });
  editor.view.dom.style.whiteSpace = 'pre-wrap';
  signal.addEventListener('abort', () => {
    editor.destroy();
    element.textContent = signal.reason.code;
  });
  return store;
}
