import { generateJSON, getSchema } from '@tiptap/core';
import { prosemirrorJSONToYDoc } from '@tiptap/y-tiptap';
import type { Notebook } from '../data/notebook';
import { extensions } from './extensions';
import picture from './welcome.webp';

export const WELCOME_NOTE = 'welcome';

const TEXT = `
  <p>This notebook lives <strong>on your device</strong>. It opens without a network, and syncs when there is one.</p>
  <h2>Things to try</h2>
  <ul data-type="taskList">
    <li data-type="taskItem" data-checked="true">Create an account</li>
    <li data-type="taskItem">Press Share, and open the link in a private window</li>
    <li data-type="taskItem">Go offline, type on both sides, and watch the text merge</li>
    <li data-type="taskItem">Sign in on your phone, then lock it out from here</li>
  </ul>
  <blockquote>The relay keeps an encrypted copy. Only members have its key.</blockquote>`;

export async function addWelcomeNote(notebook: Notebook): Promise<void> {
  const body = prosemirrorJSONToYDoc(getSchema(extensions), generateJSON(TEXT, extensions), 'default');
  await notebook.collection('notes').insert({ id: WELCOME_NOTE, title: 'Welcome', body });
  const file = new File([await (await fetch(picture)).blob()], 'A yellow tram', { type: 'image/webp' });
  await notebook.collection('photos').insert({ note: WELCOME_NOTE, file });
}
