// An app under a development server, which replaces its modules while it runs.
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import react from '@vitejs/plugin-react';
import { createServer, type ViteDevServer } from 'vite';
import { STATE } from '../../../scripts/paths.mjs';
import { replace } from '../example.ts';
import { status } from '../store.ts';
import { test as base, expect } from '../world.ts';

const FILES = {
  'index.html': '<!doctype html><div id="root"></div><script type="module" src="/main.jsx"></script>',
  'main.jsx': `
import { StrictMode } from 'react';
import { createRoot } from 'react-dom/client';
import { App } from './app.jsx';
createRoot(document.getElementById('root')).render(<StrictMode><App /></StrictMode>);
`,
  'store.js': `
import { GossipStore } from '@gossipstore/core';
export const store = await GossipStore.open('notes');
window.gossipstore = { store };
export const notes = store.collection('notes');
`,
  'app.jsx': `
import { GossipStore } from '@gossipstore/core';
import { useField, useView } from '@gossipstore/core/react';
import { useEffect, useState } from 'react';
import { notes } from './store.js';

export function App() {
  const [clicks, setClicks] = useState(0);
  return (
    <>
      <h1>Notes</h1>
      <button onClick={() => { setClicks(clicks + 1); notes.insert({ text: 'note ' + clicks }); }}>Add {clicks}</button>
      {useView(notes.view()).data?.map((note) => <Note key={note.id} note={note} />)}
      <Opened />
    </>
  );
}

function Note({ note }) {
  return <input {...useField(notes, note, 'text')} />;
}

// Opens the store itself, and closes it when it unmounts.
function Opened() {
  const [size, setSize] = useState();
  useEffect(() => {
    const opening = GossipStore.open('notes');
    opening.then((store) => setSize(store.size));
    return () => { opening.then((store) => store.close()); };
  }, []);
  return <output>{size}</output>;
}
`,
};

interface Fixtures {
  app: { server: ViteDevServer; edit(file: keyof typeof FILES, from: string, to: string): void };
}

const test = base.extend<Fixtures>({
  // biome-ignore lint/correctness/noEmptyPattern: Playwright reads the names of the fixtures here.
  app: async ({}, use) => {
    // Inside the repository, where the packages are found.
    mkdirSync(STATE, { recursive: true });
    const root = mkdtempSync(join(STATE, 'hot-reload-'));
    for (const [name, text] of Object.entries(FILES)) writeFileSync(join(root, name), text);
    const server = await createServer({
      root,
      configFile: false,
      logLevel: 'error',
      plugins: [react()],
      server: { host: '127.0.0.1', port: 0 },
    });
    await server.listen();
    await use({
      server,
      edit: (file, from, to) => {
        const text = readFileSync(join(root, file), 'utf8');
        expect(text).toContain(from);
        writeFileSync(join(root, file), text.replace(from, to));
      },
    });
    await server.close();
    rmSync(root, { recursive: true, force: true });
  },
});

test('data, typed text and state survive the replacement of any module @gate', async ({ app, launched }) => {
  const [browser] = launched.values();
  if (!browser) throw new Error('no browser was launched');
  const page = await browser.newPage();
  const errors: unknown[] = [];
  page.on('pageerror', (error) => errors.push(error));
  await page.goto(app.server.resolvedUrls?.local[0] as string);
  const add = page.getByRole('button');
  const notes = page.getByRole('textbox');
  await add.click();
  await expect(notes).toHaveValue('note 0');
  await notes.press('End');
  await notes.pressSequentially(', typed');
  const loadedAt = await page.evaluate(() => performance.timeOrigin);

  // A component: its state stays, and the hooks follow the same data.
  app.edit('app.jsx', '<h1>Notes', '<h1>My notes');
  await expect(page.getByRole('heading')).toHaveText('My notes');
  await expect(add).toHaveText('Add 1');
  await expect(notes).toHaveValue('note 0, typed');
  await add.click();
  await expect(notes).toHaveCount(2);

  // The module that opens the store: it is opened a second time, and both show the same data.
  app.edit('store.js', "collection('notes')", "collection('notes') /* edited */");
  app.edit('app.jsx', 'My notes', 'Our notes');
  await expect(page.getByRole('heading')).toHaveText('Our notes');
  await expect(notes).toHaveCount(2);
  await add.click();
  await expect(notes).toHaveCount(3);
  await replace(notes.last(), 'typed later');
  await expect(notes.last()).toHaveValue('typed later');

  expect(await page.evaluate(() => performance.timeOrigin)).toBe(loadedAt);
  await expect.poll(async () => (await status(page)).storage.unsaved ?? 0).toBe(0);
  await page.reload();
  await expect(notes).toHaveCount(3);
  await expect(notes.last()).toHaveValue('typed later');
  expect(errors).toEqual([]);
  await page.close();
});
