// A rich document that several people edit with Tiptap.
import { defineCollection, defineSchema, GossipStore, typed } from '@gossipstore/core';
import { yjs } from '@gossipstore/core/yjs';
import { Editor } from '@tiptap/core';
import Collaboration from '@tiptap/extension-collaboration';
import CollaborationCaret from '@tiptap/extension-collaboration-caret';
import StarterKit from '@tiptap/starter-kit';
import { copyLink, remember, showFailure } from '../page.js';
import { seed } from '../seed.js';
import { relays } from '../settings.js';
import { sample } from './sample.js';

const element = <T extends HTMLElement>(id: string) => document.getElementById(id) as T;

const schema = defineSchema({ collections: { pages: defineCollection(typed<object>(), { docs: { body: yjs } }) } });
const store = await GossipStore.openLink(location, { name: 'document', relays, schema }).catch(showFailure);
const name = remember(element('name'));
await seed(store, sample);
const pages = store.collection('pages');
await pages.insert({ id: 'main' }, { ifMissing: true });
const page = await pages.get('main');
if (!page) throw new Error('the page was deleted');
const { doc, awareness } = await page.body.open();

const user = () => ({ name: name.value, color: '#cc6600' });
const editor = new Editor({
  element: element('editor'),
  extensions: [
    // Collaboration has its own history, which leaves the edits of others alone.
    // A trailing node would be a write of a person who only places the cursor.
    StarterKit.configure({ undoRedo: false, trailingNode: false }),
    Collaboration.configure({ document: doc }),
    CollaborationCaret.configure({ provider: { awareness }, user: user() }),
  ],
  // Tiptap deletes the blocks and marks that it does not know, such as those of a newer version.
  enableContentCheck: true,
  onContentError({ editor, disableCollaboration }) {
    disableCollaboration();
    editor.setEditable(false, false);
    element('outdated').hidden = false;
  },
});
name.oninput = () => editor.commands.updateUser(user());
element('bold').onclick = () => editor.chain().focus().toggleBold().run();
element('link').onclick = ({ target }) => copyLink(store, target);
