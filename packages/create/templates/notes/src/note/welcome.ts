import { Delta } from 'quill';
import { type Notebook, newBody } from '../data/notebook';
import picture from './welcome.webp';

export const WELCOME_NOTE = 'welcome';

// The line break at the end of a line has the format of that line.
const TEXT = new Delta()
  .insert('This notebook lives ')
  .insert('on your device', { bold: true })
  .insert('. It opens without a network, and syncs when there is one.\n')
  .insert('Things to try')
  .insert('\n', { header: 2 })
  .insert('Create an account')
  .insert('\n', { list: 'checked' })
  .insert('Press Share, and open the link in a private window')
  .insert('\n', { list: 'unchecked' })
  .insert('Go offline, type on both sides, and watch the text merge')
  .insert('\n', { list: 'unchecked' })
  .insert('Sign in on your phone, then lock it out from here')
  .insert('\n', { list: 'unchecked' })
  .insert('The relay keeps an encrypted copy. Only members have its key.')
  .insert('\n', { blockquote: true });

export async function addWelcomeNote(notebook: Notebook): Promise<void> {
  await notebook.collection('notes').insert({ id: WELCOME_NOTE, title: 'Welcome', body: newBody(TEXT.ops) });
  const file = new File([await (await fetch(picture)).blob()], 'A yellow tram', { type: 'image/webp' });
  await notebook.collection('photos').insert({ note: WELCOME_NOTE, file });
}
