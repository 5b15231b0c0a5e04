import type { OpenDoc } from '@gossipstore/core/yjs';
import Collaboration from '@tiptap/extension-collaboration';
import CollaborationCaret from '@tiptap/extension-collaboration-caret';
import { type ChainedCommands, EditorContent, useEditor, useEditorState } from '@tiptap/react';
import { Bold, Heading, Italic, List, ListTodo, type LucideIcon, Quote } from 'lucide-react';
import { useEffect } from 'react';
import { colorOf } from '../ui/avatar';
import { extensions } from './extensions';

const FORMATS: { name: string; label: string; Icon: LucideIcon; toggle(chain: ChainedCommands): ChainedCommands }[] = [
  { name: 'bold', label: 'Bold', Icon: Bold, toggle: (chain) => chain.toggleBold() },
  { name: 'italic', label: 'Italic', Icon: Italic, toggle: (chain) => chain.toggleItalic() },
  { name: 'heading', label: 'Heading', Icon: Heading, toggle: (chain) => chain.toggleHeading({ level: 2 }) },
  { name: 'bulletList', label: 'List', Icon: List, toggle: (chain) => chain.toggleBulletList() },
  { name: 'taskList', label: 'Checklist', Icon: ListTodo, toggle: (chain) => chain.toggleTaskList() },
  { name: 'blockquote', label: 'Quote', Icon: Quote, toggle: (chain) => chain.toggleBlockquote() },
];

export function Editor({ doc, awareness, author, isEditable }: OpenDoc & { author: string; isEditable: boolean }) {
  const editor = useEditor({
    editable: isEditable,
    editorProps: { attributes: { role: 'textbox', tabindex: '0', 'aria-label': 'Text', 'aria-multiline': 'true' } },
    extensions: [
      ...extensions,
      Collaboration.configure({ document: doc }),
      CollaborationCaret.configure({ provider: { awareness }, user: { name: author, color: colorOf(author) } }),
    ],
  });
  useEffect(() => editor.setEditable(isEditable), [editor, isEditable]);
  const pressed = useEditorState({
    editor,
    selector: ({ editor }) => FORMATS.map(({ name }) => editor.isActive(name)),
  });
  return (
    <>
      {isEditable && (
        <fieldset className="formats" aria-label="Format">
          {FORMATS.map(({ label, Icon, toggle }, index) => (
            <button
              key={label}
              type="button"
              className="icon"
              title={label}
              aria-label={label}
              aria-pressed={pressed[index]}
              onClick={() => toggle(editor.chain().focus()).run()}
            >
              <Icon />
            </button>
          ))}
        </fieldset>
      )}
      <EditorContent editor={editor} />
    </>
  );
}
