import type { Notebook } from './notebook';

/** Saves all notes and photos of a notebook as a file. */
export async function download(notebook: Notebook, title = 'Notebook'): Promise<void> {
  // Without a network, or after leaving, the file may lack something. Its name says so.
  const lacks = new Set<string>();
  const backup = await notebook.export({
    onStale: () => lacks.add('(offline copy)'),
    onMissingFile: () => lacks.add('(without some photos)'),
  });
  const name = [title, ...lacks].join(' ');
  const href = URL.createObjectURL(backup);
  Object.assign(document.createElement('a'), { href, download: `${name}.gossipstore` }).click();
  // Safari reads the file only after the click has returned.
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}
