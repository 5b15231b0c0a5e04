import { useRef, useState } from 'react';
import type { FieldEditor } from '../../collections/field-editor.js';
import type { Collection, Row } from '../../replicated-store.js';

/** The properties of an input, a textarea or a select that is bound to a field. */
export interface FieldProps {
  readonly value: string;
  readonly onChange: (event: { readonly target: { readonly value: string } }) => void;
  readonly onBlur: () => void;
}

/** The field that is being typed into, and its text. */
interface Typing {
  readonly target: readonly unknown[];
  readonly editor: FieldEditor<never>;
  readonly text: string;
}

/**
 * Binds an input to a text field of a row: `<input {...useField(cards, card, 'title')} />`. Typed
 * text appears at once and is saved. The input follows another row, and this tab's own updates and
 * undo, at once. Text that others write into the field meanwhile waits until the input loses the
 * focus. If typing goes on, both texts are in `row.conflicts`. Without a row, the input is empty
 * and takes no text.
 */
export function useField<T, New>(
  collection: Collection<T, New> | undefined,
  row: NoInfer<Row<T>> | undefined,
  field: { [K in keyof T & string]: string extends T[K] ? K : T[K] extends string | undefined ? K : never }[keyof T &
    string],
): FieldProps {
  const [rendered, setTyping] = useState<Typing>();
  // Two events may come before the next render, and must share their editor.
  const latest = useRef<Typing>(undefined);
  const target = [collection, row?.id, field];
  const current = (typing: Typing | undefined) =>
    typing && !typing.editor.isSuperseded && typing.target.every((part, i) => part === target[i]) ? typing : undefined;
  // Forgotten for good, so that the old text does not return with its row.
  if (rendered && !current(rendered)) setTyping(undefined);
  return {
    value: current(rendered)?.text ?? String((row as T | undefined)?.[field] ?? ''),
    onChange: ({ target: { value: text } }) => {
      if (!collection || !row) return;
      const editor = current(latest.current)?.editor ?? (collection.edit(row, field) as FieldEditor<never>);
      latest.current = { target, editor, text };
      setTyping(latest.current);
      editor.set(text as never);
    },
    onBlur: () => {
      latest.current = undefined;
      setTyping(undefined);
    },
  };
}
