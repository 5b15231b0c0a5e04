import { useView } from '@gossipstore/core/react';
import { useRef } from 'react';
import { type Note, type Notebook, searchIn } from '../data/notebook';
import { Problem } from '../ui/problem';
import { NoteCard } from './note-card';

/** Searches the titles and texts of all notebooks, on this device. */
export function SearchResults({ notebooks, query }: { notebooks: Notebook[]; query: string }) {
  const views = notebooks.map((notebook) => searchIn(notebook, query));
  const lists = useView(views);
  const progress = useView(notebooks.map((notebook) => notebook.collection('notes').searchProgress));
  const share = progress.find(({ data }) => data !== undefined)?.data;
  const isLoading = lists.some(({ loading }) => loading);

  // The last results stay until the next ones are there.
  const hits = useRef<{ notebook: Notebook; note: Note }[]>([]);
  if (!isLoading)
    hits.current = lists.flatMap(({ data = [] }, at) => data.map((note) => ({ notebook: notebooks[at], note })));
  const shown = hits.current.toSorted((one, other) => other.note.updatedAt - one.note.updatedAt);
  const more = views.some(({ hasMore }) => hasMore) ? 'More than ' : '';
  const summary =
    shown.length > 0 ? `${more}${shown.length} found in all notebooks` : 'Nothing found. Try fewer or other words.';
  const waiting = share === undefined ? 'Searching…' : `Reading the notes: ${Math.round(100 * share)} %`;
  return (
    <>
      <h2>Search</h2>
      <p className="status" role="status">
        {isLoading ? waiting : summary}
      </p>
      <Problem error={lists.find(({ error }) => error)?.error} />
      <ul aria-label="Results">
        {shown.map((hit) => (
          <NoteCard key={hit.notebook.id + hit.note.id} {...hit} />
        ))}
      </ul>
    </>
  );
}
