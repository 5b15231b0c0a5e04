// A rich document that several people edit with Tiptap.
import { GossipStore } from '@gossipstore/core';
import { GossipProvider } from '@gossipstore/core/yjs';
import { Editor } from '@tiptap/core';
import Collaboration from '@tiptap/extension-collaboration';
import CollaborationCaret from '@tiptap/extension-collaboration-caret';
import StarterKit from '@tiptap/starter-kit';
import { Doc } from 'yjs';
import { relays } from '../settings.js';

const element = <T extends HTMLElement>(id: string) => document.getElementById(id) as T;
const name = element<HTMLInputElement>('name');

const store = await GossipStore.openLink(location, { name: 'document', relays });
const provider = new GossipProvider(store, 'page', new Doc());
await provider.whenSynced;

const user = () => ({ name: name.value, color: '#cc6600' });
const editor = new Editor({
  element: element('editor'),
  extensions: [
    // Collaboration has its own history, which leaves the edits of others alone.
    StarterKit.configure({ undoRedo: false }),
    Collaboration.configure({ document: provider.doc }),
    CollaborationCaret.configure({ provider, user: user() }),
  ],
});
name.oninput = () => editor.commands.updateUser(user());
element('bold').onclick = () => editor.chain().focus().toggleBold().run();
element('link').onclick = async () => navigator.clipboard.writeText(await store.link());
