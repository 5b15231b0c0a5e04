// A text that several people edit with CodeMirror.
import { GossipStore } from '@gossipstore/core';
import { GossipProvider } from '@gossipstore/core/yjs';
import { basicSetup, EditorView } from 'codemirror';
import { yCollab } from 'y-codemirror.next';
import { Doc, UndoManager } from 'yjs';
import { relays } from '../settings.js';

const element = <T extends HTMLElement>(id: string) => document.getElementById(id) as T;
const name = element<HTMLInputElement>('name');

const store = await GossipStore.openLink(location, { name: 'text', relays });
const { doc, awareness, whenSynced } = new GossipProvider(store, 'page', new Doc());
await whenSynced;

const text = doc.getText();
new EditorView({
  doc: text.toString(),
  extensions: [basicSetup, EditorView.lineWrapping, yCollab(text, awareness, { undoManager: new UndoManager(text) })],
  parent: element('editor'),
});

const publish = () => awareness.setLocalStateField('user', { name: name.value });
publish();
name.oninput = publish;
element('link').onclick = async () => navigator.clipboard.writeText(await store.link());
