import type { OpenDoc } from '@gossipstore/core/yjs';
import { Bold, Heading, Italic, List, ListTodo, Quote, SquareCheck } from 'lucide-react';
import Quill, { Delta } from 'quill';
import QuillCursors from 'quill-cursors';
import { useEffect, useEffectEvent, useLayoutEffect, useRef, useState } from 'react';
import { colorOf } from '../ui/avatar';
import { bind } from './binding';
import { PHOTO_TYPES } from './photos';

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

/** These have no button, but pasted text would change its meaning without them. */
const PASTED_FORMATS = ['link', 'strike', 'script', 'indent'];

/** How the pasted elements that have no format become text. */
const PASTE_MATCHERS = [
  ['th', (_: Node, content: Delta) => content.insert('\n')],
  ['img', ({ alt }: HTMLImageElement) => new Delta().insert(`[${alt || 'image'}]`)],
  ['script', () => new Delta()],
];

interface Props extends OpenDoc {
  author: string;
  isEditable: boolean;
  /** Takes the photos that are pasted or dropped. */
  onPhotos(files: File[]): void;
}

/** Quill keeps a note as one text, so formatting or joining lines keeps the typing of others. */
export function Editor({ doc, awareness, author, isEditable, onPhotos }: Props) {
  const parent = useRef<HTMLDivElement>(null);
  const [quill, setQuill] = useState<Quill>();
  const addPhotos = useEffectEvent((files: File[]) => isEditable && onPhotos(files));
  // A layout effect ends before the document closes, so it can still save the last word.
  useLayoutEffect(() => {
    const quill = createQuill(parent.current as HTMLElement, addPhotos);
    const unbind = bind(quill, { doc, awareness });
    setQuill(quill);
    return () => {
      unbind();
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

function createQuill(parent: HTMLElement, onPhotos: Props['onPhotos']): Quill {
  const quill = new Quill(parent.appendChild(document.createElement('div')), {
    placeholder: 'Write something…',
    formats: [...PASTED_FORMATS, ...BUTTONS.map(({ format }) => format)],
    modules: {
      clipboard: { matchers: PASTE_MATCHERS },
      uploader: { mimetypes: PHOTO_TYPES, handler: (_: unknown, files: File[]) => onPhotos(files) },
      cursors: true,
      history: { userOnly: true },
      // Otherwise Tab could not leave the editor.
      keyboard: { bindings: { tab: null, indent: null, outdent: null } },
    },
  });
  Object.assign(quill.root, { role: 'textbox', tabIndex: 0, ariaLabel: 'Text', ariaMultiLine: 'true' });
  return quill;
}
