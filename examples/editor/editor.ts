// A text that several people edit with CodeMirror.

import { keymap } from '@codemirror/view';
import { defineCollection, defineSchema, GossipStore, typed } from '@gossipstore/core';
import { yjs } from '@gossipstore/core/yjs';
import { basicSetup, EditorView } from 'codemirror';
import { yCollab, yUndoManagerKeymap } from 'y-codemirror.next';
import { UndoManager } from 'yjs';
import { copyLink, remember, showFailure } from '../page.js';
import { seed } from '../seed.js';
import { relays } from '../settings.js';
import { sample } from './sample.js';

const element = <T extends HTMLElement>(id: string) => document.getElementById(id) as T;

const schema = defineSchema({ collections: { pages: defineCollection(typed<object>(), { docs: { body: yjs } }) } });
const store = await GossipStore.openLink(location, { name: 'text', relays, schema }).catch(showFailure);
const name = remember(element('name'));
await seed(store, sample);
const pages = store.collection('pages');
await pages.insert({ id: 'main' }, { ifMissing: true });
const page = await pages.get('main');
if (!page) throw new Error('the page was deleted');
const { doc, awareness } = await page.body.open();

const text = doc.getText();
new EditorView({
  doc: text.toString(),
  extensions: [
    // First, because the undo of `basicSetup` would take back the edits of others.
    keymap.of(yUndoManagerKeymap),
    basicSetup,
    EditorView.lineWrapping,
    yCollab(text, awareness, { undoManager: new UndoManager(text) }),
  ],
  parent: element('editor'),
});

const publish = () => awareness.setLocalStateField('user', { name: name.value });
publish();
name.oninput = publish;
element('link').onclick = ({ target }) => copyLink(store, target);
