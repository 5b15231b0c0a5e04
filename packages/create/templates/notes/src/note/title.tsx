import { useField } from '@gossipstore/core/react';
import type { KeyboardEvent } from 'react';
import { type Note, type Notebook, nameOf } from '../data/notebook';

/** A new note begins with its title. */
function focusIfEmpty(input: HTMLTextAreaElement | null) {
  if (input?.value === '') input.focus();
}

function moveToText(event: KeyboardEvent<HTMLElement>) {
  if (event.key !== 'Enter' || event.nativeEvent.isComposing) return;
  // Otherwise the key would also begin a line there.
  event.preventDefault();
  event.currentTarget.closest('article')?.querySelector<HTMLElement>('[role=textbox]')?.focus();
}

export function Title({ notebook, note, isEditable }: { notebook: Notebook; note: Note; isEditable: boolean }) {
  const notes = notebook.collection('notes');
  const field = useField(notes, note, 'title');
  return (
    <>
      <textarea
        rows={1}
        className="title"
        aria-label="Title"
        placeholder="Untitled"
        readOnly={!isEditable}
        ref={focusIfEmpty}
        onKeyDown={moveToText}
        {...field}
        onChange={({ target }) => field.onChange({ target: { value: target.value.replaceAll('\n', ' ') } })}
      />
      {isEditable && note.conflicts.title && (
        <div className="banner conflict">
          <p role="alert">This note was renamed on several devices. Which title stays?</p>
          {note.conflicts.title.map(({ value, by }) => (
            <button
              key={value}
              type="button"
              className="button"
              onClick={() => notes.update(note.id, { title: value })}
            >
              {value || 'Untitled'} <small>by {nameOf(notebook, by)}</small>
            </button>
          ))}
        </div>
      )}
    </>
  );
}
