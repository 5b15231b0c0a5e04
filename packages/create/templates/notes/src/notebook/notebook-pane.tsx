import type { Account, AccountStore } from '@gossipstore/core/account';
import { useStatus, useView } from '@gossipstore/core/react';
import { SquarePen } from 'lucide-react';
import { canEdit, type Note, type Notebook, newBody, notesOf } from '../data/notebook';
import { Boundary } from '../ui/boundary';
import { Pending } from '../ui/problem';
import { hrefOf } from '../ui/route';
import { DamagedNotes } from './damaged-notes';
import { NoteCard } from './note-card';
import { OrphanedEdits } from './orphaned-edits';
import { Remains } from './remains';
import { SettingsButton } from './settings-button';
import { ShareButton } from './share-button';
import { hasNoAccess, SyncStatus } from './sync-status';

interface Props {
  account: Account;
  notebook: Notebook;
  entry: AccountStore;
}

export function NotebookPane(props: Props) {
  const { notebook, entry } = props;
  const status = useStatus(notebook);
  const isEditable = canEdit(status);
  const { data: notes, error } = useView(notesOf(notebook));
  const { data: trash = [] } = useView(notesOf(notebook, { isTrashed: true }));
  const toCard = (note: Note) => (
    <Boundary key={note.id} subject="note">
      <NoteCard notebook={notebook} note={note} />
    </Boundary>
  );
  const addNote = () =>
    location.assign(hrefOf(notebook.id, notebook.collection('notes').insert({ body: newBody() }).id));
  return (
    <>
      <div className="row">
        <h2 className="grow">{entry.title || 'Untitled'}</h2>
        {!entry.left && <SettingsButton {...props} />}
      </div>
      {entry.left ? <Remains notebook={notebook} title={entry.title} /> : <SyncStatus notebook={notebook} />}
      <DamagedNotes notebook={notebook} isEditable={isEditable} />
      {notes && <OrphanedEdits notebook={notebook} isEditable={isEditable} count={notes.length + trash.length} />}
      <div className="row actions">
        {isEditable && (
          <button type="button" className="button primary" onClick={addNote}>
            <SquarePen /> New note
          </button>
        )}
        {!hasNoAccess(status) && !entry.left && <ShareButton notebook={notebook} />}
      </div>
      {notes ? <ul aria-label="Notes">{notes.map(toCard)}</ul> : !hasNoAccess(status) && <Pending error={error} />}
      {notes?.length === 0 && <p className="empty">No notes yet. {isEditable && 'Press “New note” to write one.'}</p>}
      {trash.length > 0 && (
        <details>
          <summary>Trash ({trash.length})</summary>
          <ul aria-label="Trash">{trash.map(toCard)}</ul>
        </details>
      )}
    </>
  );
}
