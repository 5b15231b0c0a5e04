import type { Account } from '@gossipstore/core/account';
import { useStatus, useView } from '@gossipstore/core/react';
import { Ellipsis, SquarePen } from 'lucide-react';
import { canEdit, type Note, type Notebook, newBody, notesOf } from '../data/notebook';
import { DialogButton } from '../ui/dialog';
import { Field, Form } from '../ui/form';
import { Pending } from '../ui/problem';
import { hrefOf } from '../ui/route';
import { NoteCard } from './note-card';
import { NotebookTitle } from './notebook-list';
import { ShareButton } from './share-button';
import { SyncStatus } from './sync-status';

interface Props {
  account: Account;
  notebook: Notebook;
  isArchived: boolean;
}

export function NotebookPane(props: Props) {
  const { notebook } = props;
  const isEditable = canEdit(useStatus(notebook));
  const { data: notes, error } = useView(notesOf(notebook));
  const { data: trash = [] } = useView(notesOf(notebook, { isTrashed: true }));
  const toCard = (note: Note) => <NoteCard key={note.id} notebook={notebook} note={note} />;
  const addNote = () =>
    location.assign(hrefOf(notebook.id, notebook.collection('notes').insert({ body: newBody() }).id));
  return (
    <>
      <div className="row">
        <h2 className="grow">
          <NotebookTitle notebook={notebook} />
        </h2>
        <SettingsButton {...props} isEditable={isEditable} />
      </div>
      <SyncStatus notebook={notebook} />
      <div className="row actions">
        {isEditable && (
          <button type="button" className="button primary" onClick={addNote}>
            <SquarePen /> New note
          </button>
        )}
        <ShareButton notebook={notebook} />
      </div>
      {notes ? <ul aria-label="Notes">{notes.map(toCard)}</ul> : <Pending error={error} />}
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

function SettingsButton({ account, notebook, isArchived, isEditable }: Props & { isEditable: boolean }) {
  const { data: title } = useView(notebook.view('title'));
  return (
    <DialogButton className="icon" aria-label="Notebook settings" label={<Ellipsis />} heading="Notebook settings">
      {(close) => (
        <>
          {isEditable && (
            <Form submit="Rename" onSubmit={({ title }) => notebook.set('title', title).then(close)}>
              <Field label="Name" name="title" defaultValue={title} maxLength={60} />
            </Form>
          )}
          <Form
            submit={isArchived ? 'Unarchive' : 'Archive'}
            tone="plain"
            onSubmit={() => account.hide(notebook.name, !isArchived).then(close)}
          >
            <p>The archive tidies up your own list. It changes nothing for other members.</p>
          </Form>
        </>
      )}
    </DialogButton>
  );
}
