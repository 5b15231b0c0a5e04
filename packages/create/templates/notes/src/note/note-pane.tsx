import { useDoc, useStatus, useView } from '@gossipstore/core/react';
import { ArrowLeft, Trash2, Undo2 } from 'lucide-react';
import { canEdit, deleteForever, type Notebook, nameOf } from '../data/notebook';
import { SyncStatus } from '../notebook/sync-status';
import { DialogButton } from '../ui/dialog';
import { Form } from '../ui/form';
import { Pending } from '../ui/problem';
import { hrefOf } from '../ui/route';
import { Editor } from './editor';
import { AddPhotos, Photos, useAddPhotos } from './photos';
import { Title } from './title';

/** Takes the keyboard to a note that opens, unless its title has the focus already. */
function takeFocus(element: HTMLElement | null) {
  if (!element?.contains(document.activeElement)) element?.focus();
}

export function NotePane({ notebook, id }: { notebook: Notebook; id: string }) {
  const notes = notebook.collection('notes');
  const { data: note, loading, error } = useView(notes.row(id));
  const body = useDoc(note?.body);
  const mayEdit = canEdit(useStatus(notebook));
  const isEditable = mayEdit && note?.isTrashed === false;
  const { isSaving, addPhotos } = useAddPhotos({ notebook, note: id });

  function renderNote() {
    if (loading || error) return <Pending error={error} />;
    if (!note) return <p className="empty">This note was deleted, or has not arrived yet. Choose another one.</p>;
    return (
      <>
        {note.isTrashed && (
          <div className="banner">
            <p role="alert">This note is in the trash.</p>
            {mayEdit && <DeleteForever notebook={notebook} id={id} />}
          </div>
        )}
        <Photos notebook={notebook} note={id} isEditable={isEditable} />
        <Title notebook={notebook} note={note} isEditable={isEditable} />
        {body.data ? (
          <Editor
            key={body.data.doc.guid}
            {...body.data}
            author={nameOf(notebook, notebook.me)}
            isEditable={isEditable}
            onPhotos={addPhotos}
          />
        ) : (
          <Pending error={body.error} />
        )}
      </>
    );
  }

  return (
    <article className="note" aria-label="Note" tabIndex={-1} ref={takeFocus}>
      <div className="row">
        <a className="icon back" href={hrefOf(notebook.id)} aria-label="Back to the list">
          <ArrowLeft />
        </a>
        <span className="grow" />
        {isEditable && <AddPhotos isSaving={isSaving} addPhotos={addPhotos} />}
        {mayEdit && note && (
          <button type="button" className="button" onClick={() => notes.update(id, { isTrashed: !note.isTrashed })}>
            {note.isTrashed ? <Undo2 /> : <Trash2 />} {note.isTrashed ? 'Restore' : 'Delete'}
          </button>
        )}
      </div>
      <SyncStatus notebook={notebook} />
      {renderNote()}
    </article>
  );
}

function DeleteForever({ notebook, id }: { notebook: Notebook; id: string }) {
  const confirm = () => deleteForever(notebook, id).then(() => location.replace(hrefOf(notebook.id)));
  return (
    <DialogButton label="Delete forever" heading="Delete this note forever?">
      {() => (
        <Form submit="Delete for all members" tone="danger" onSubmit={confirm}>
          <p>Its text and its photos cannot be restored. Edits that have not arrived here yet are kept.</p>
        </Form>
      )}
    </DialogButton>
  );
}
