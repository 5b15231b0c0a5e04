import type { Account } from '@gossipstore/core/account';
import { useStore, useView } from '@gossipstore/core/react';
import { Search } from 'lucide-react';
import { useEffect, useState } from 'react';
import { AccountBanner } from './account/account-banner';
import { AccountMenu } from './account/account-menu';
import { isArchived, openNotebook } from './data/account';
import { NotePane } from './note/note-pane';
import { JoinDialog } from './notebook/join-dialog';
import { NotebookList } from './notebook/notebook-list';
import { NotebookPane } from './notebook/notebook-pane';
import { SearchResults } from './notebook/search-results';
import { Boundary } from './ui/boundary';
import { Pending } from './ui/problem';
import { useRoute } from './ui/route';

export function Workspace({ account }: { account: Account }) {
  const route = useRoute();
  const [query, setQuery] = useState('');

  // All notebooks stay open, so that they sync and can be searched.
  const listed = useView(account.stores).data?.filter(({ left, remains }) => !left || remains) ?? [];
  const names = listed.map(({ name }) => name);
  const opened = useStore(names, (name) => openNotebook(account, name));
  const entries = listed.map((entry, index) => ({ ...entry, ...opened[index] }));
  const current = entries.find((entry) => (route.notebook ? entry.id === route.notebook : !isArchived(entry)));
  const notebook = current?.data;

  // A photo is shown at once, but takes a moment to reach the disk.
  useEffect(() => {
    const warn = (event: Event) => {
      if (opened.some(({ data }) => data?.status.storage.unsaved)) event.preventDefault();
    };
    addEventListener('beforeunload', warn);
    return () => removeEventListener('beforeunload', warn);
  }, [opened]);

  useEffect(() => {
    if (!import.meta.env.DEV || !notebook) return;
    const shown = import('@gossipstore/inspector').then(({ inspect }) => inspect(notebook));
    return () => void shown.then((remove) => remove());
  }, [notebook]);

  function renderList() {
    if (query) return <SearchResults notebooks={opened.flatMap(({ data }) => data ?? [])} query={query} />;
    if (!current)
      return <p className="empty">Choose a notebook, or create one. To open somebody else’s, ask them to share it.</p>;
    if (!notebook) return <Pending error={current.error} />;
    return <NotebookPane account={account} notebook={notebook} entry={current} />;
  }

  return (
    <div className="workspace">
      <header className="sidebar">
        <p className="brand">
          <img src="icon.svg" alt="" /> Notes
        </p>
        <label className="search">
          <Search />
          <input
            type="search"
            maxLength={200}
            aria-label="Search all notes"
            placeholder="Search"
            value={query}
            onChange={({ target }) => setQuery(target.value)}
          />
        </label>
        <NotebookList account={account} stores={listed} current={current?.id} onChoose={() => setQuery('')} />
        <AccountMenu account={account} />
      </header>
      <main>
        <h1 className="visually-hidden">Notes</h1>
        <AccountBanner account={account} />
        <div className="list">
          <Boundary key={`${current?.id} ${query !== ''}`} subject="notebook">
            {renderList()}
          </Boundary>
        </div>
        {notebook && route.note ? (
          <Boundary key={notebook.id + route.note} subject="note">
            <NotePane notebook={notebook} id={route.note} />
          </Boundary>
        ) : (
          <p className="empty no-note">Choose a note from the list.</p>
        )}
      </main>
      {route.invitation && <JoinDialog account={account} invitation={route.invitation} />}
    </div>
  );
}
