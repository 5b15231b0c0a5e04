import { useText, useView } from '@gossipstore/core/react';
import { type Note, type Notebook, nameOf } from '../data/notebook';
import { Avatar } from '../ui/avatar';
import { hrefOf, useRoute } from '../ui/route';

const PREVIEW_LENGTH = 120;
const TIME = new Intl.DateTimeFormat(undefined, { dateStyle: 'medium', timeStyle: 'short' });

export function NoteCard({ notebook, note }: { notebook: Notebook; note: Note }) {
  const route = useRoute();
  const text = useText(note.body);
  // The author's name may arrive after the note.
  useView(notebook.members);
  const author = nameOf(notebook, note.updatedBy);
  return (
    <li>
      <a
        className="card"
        href={hrefOf(notebook.id, note.id)}
        aria-current={route.notebook === notebook.id && route.note === note.id}
      >
        <b>{note.title || 'Untitled'}</b>
        <p>{text.error ? 'No preview. Open the note to see why.' : text.data?.slice(0, PREVIEW_LENGTH)}</p>
        <small className="row">
          <Avatar name={author} /> {author} · {TIME.format(note.updatedAt)}
        </small>
      </a>
    </li>
  );
}
