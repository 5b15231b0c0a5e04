import type { OpenDoc } from '@gossipstore/core/yjs';
import { Bold, Heading, Italic, List, ListTodo, Quote, SquareCheck } from 'lucide-react';
import Quill from 'quill';
import QuillCursors from 'quill-cursors';
import { useEffect, useRef, useState } from 'react';
import { QuillBinding } from 'y-quill';
import { colorOf } from '../ui/avatar';

Quill.register('modules/cursors', QuillCursors);

/** Each button switches a format between two values. */
const BUTTONS = [
  { label: 'Bold', Icon: Bold, format: 'bold', on: true },
  { label: 'Italic', Icon: Italic, format: 'italic', on: true },
  { label: 'Heading', Icon: Heading, format: 'header', on: 2 },
  { label: 'List', Icon: List, format: 'list', on: 'bullet' },
  { label: 'Checklist', Icon: ListTodo, format: 'list', on: 'unchecked' },
  { label: 'Done', Icon: SquareCheck, format: 'list', on: 'checked', off: 'unchecked' },
  { label: 'Quote', Icon: Quote, format: 'blockquote', on: true },
];

/** Quill keeps a note as one text, so formatting or joining lines keeps the typing of others. */
export function Editor({ doc, awareness, author, isEditable }: OpenDoc & { author: string; isEditable: boolean }) {
  const parent = useRef<HTMLDivElement>(null);
  const [quill, setQuill] = useState<Quill>();
  useEffect(() => {
    const quill = createQuill(parent.current as HTMLElement);
    const binding = new QuillBinding(doc.getText(), quill, awareness);
    setQuill(quill);
    return () => {
      binding.destroy();
      quill.container.remove();
    };
  }, [doc, awareness]);
  useEffect(() => quill?.enable(isEditable), [quill, isEditable]);
  useEffect(() => awareness.setLocalStateField('user', { name: author, color: colorOf(author) }), [awareness, author]);
  return (
    <>
      {isEditable && quill && <Toolbar quill={quill} />}
      <div ref={parent} />
    </>
  );
}

function Toolbar({ quill }: { quill: Quill }) {
  const [formats, setFormats] = useState<Record<string, unknown>>({});
  useEffect(() => {
    const onChange = () => quill.hasFocus() && setFormats(quill.getFormat(quill.selection.savedRange));
    quill.on('editor-change', onChange);
    return () => void quill.off('editor-change', onChange);
  }, [quill]);
  return (
    <fieldset className="formats" aria-label="Format">
      {BUTTONS.map(({ label, Icon, format, on, off = false }) => (
        <button
          key={label}
          type="button"
          className="icon"
          title={label}
          aria-label={label}
          aria-pressed={formats[format] === on}
          onClick={() => {
            quill.format(format, formats[format] === on ? off : on, 'user');
            setFormats(quill.getFormat());
          }}
        >
          <Icon />
        </button>
      ))}
    </fieldset>
  );
}

function createQuill(parent: HTMLElement): Quill {
  const quill = new Quill(parent.appendChild(document.createElement('div')), {
    placeholder: 'Write something…',
    formats: ['link', ...BUTTONS.map(({ format }) => format)],
    modules: {
      cursors: true,
      history: { userOnly: true },
      // Otherwise Tab could not leave the editor.
      keyboard: { bindings: { tab: null, indent: null, outdent: null } },
    },
  });
  Object.assign(quill.root, { role: 'textbox', tabIndex: 0, ariaLabel: 'Text', ariaMultiLine: 'true' });
  return quill;
}
