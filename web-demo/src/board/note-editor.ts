import { standardKeymap } from '@codemirror/commands';
import { EditorView, keymap, placeholder } from '@codemirror/view';
import type { OpenDoc } from '@gossipstore/core/yjs';
import { yCollab } from 'y-codemirror.next';
import { type Direction, directionOf } from './undo.js';

/** The events of a menu's Undo and Redo, and of shaking a phone. */
const INPUT_TYPES: Record<string, Direction> = { historyUndo: 'undo', historyRedo: 'redo' };

/** Shows an editor for a card's shared text, with the carets of others. Returns its cleanup. */
export function editNote(
  parent: HTMLElement,
  { doc, awareness }: OpenDoc,
  reverse: (direction: Direction) => void,
): () => void {
  const text = doc.getText();
  // The note's edits are steps of the board's history.
  const handle = (direction: Direction | undefined) => {
    if (direction) reverse(direction);
    return direction !== undefined;
  };
  const view = new EditorView({
    parent,
    doc: text.toString(),
    extensions: [
      EditorView.lineWrapping,
      EditorView.contentAttributes.of({ 'aria-label': 'Note' }),
      placeholder('Write a note together'),
      EditorView.domEventHandlers({
        keydown: (event) => handle(directionOf(event)),
        beforeinput: ({ inputType }) => handle(INPUT_TYPES[inputType]),
      }),
      keymap.of(standardKeymap),
      yCollab(text, awareness, { undoManager: false }),
    ],
  });
  return () => {
    view.destroy();
    awareness.setLocalStateField('cursor', null);
  };
}
