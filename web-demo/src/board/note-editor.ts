import { standardKeymap } from '@codemirror/commands';
import { EditorView, keymap, placeholder } from '@codemirror/view';
import type { OpenDoc } from '@gossipstore/core/yjs';
import { yCollab, yUndoManagerKeymap } from 'y-codemirror.next';
import { UndoManager } from 'yjs';

/** Shows an editor for a card's shared text, with the carets of others. Returns its cleanup. */
export function editNote(parent: HTMLElement, { doc, awareness }: OpenDoc): () => void {
  const text = doc.getText();
  const undoManager = new UndoManager(text);
  const view = new EditorView({
    parent,
    doc: text.toString(),
    extensions: [
      EditorView.lineWrapping,
      EditorView.contentAttributes.of({ 'aria-label': 'Note' }),
      placeholder('Write a note together'),
      keymap.of([...yUndoManagerKeymap, ...standardKeymap]),
      yCollab(text, awareness, { undoManager }),
    ],
  });
  return () => {
    view.destroy();
    undoManager.destroy();
    awareness.setLocalStateField('cursor', null);
  };
}
