import { useText, useView } from '@gossipstore/core/react';
import MiniSearch from 'minisearch';
import { useMemo } from 'react';
import { type Notebook, notesOf } from '../data/notebook';
import { Problem } from '../ui/problem';
import { NoteCard } from './note-card';

const RESULTS_MAX = 50;

/** Searches the titles and texts of all notebooks, on this device. */
export function SearchResults({ notebooks, query }: { notebooks: Notebook[]; query: string }) {
  const lists = useView(notebooks.map((notebook) => notesOf(notebook)));
  const all = lists.flatMap(({ data = [] }, index) => data.map((note) => ({ notebook: notebooks[index], note })));
  const texts = useText(all.map(({ note }) => note.body));
  const index = useMemo(() => {
    const index = new MiniSearch({ fields: ['title', 'text'] });
    index.addAll(all.map(({ note }, id) => ({ id, title: note.title, text: texts[id].data })));
    return index;
  }, [lists, texts]);

  const hits = index.search(query, { prefix: true, fuzzy: 0.2, combineWith: 'AND', boost: { title: 2 } });
  const shown = hits.slice(0, RESULTS_MAX).map(({ id }) => all[id]);
  const sources = [...lists, ...texts];
  const summary =
    hits.length > 0 ? `${hits.length} found in all notebooks` : 'Nothing found. Try fewer or other words.';
  return (
    <>
      <h2>Search</h2>
      <p className="status" role="status">
        {sources.some(({ loading }) => loading) ? 'Searching…' : summary}
      </p>
      <Problem error={sources.find(({ error }) => error)?.error} />
      <ul aria-label="Results">
        {shown.map((hit) => (
          <NoteCard key={hit.notebook.id + hit.note.id} {...hit} />
        ))}
      </ul>
    </>
  );
}
