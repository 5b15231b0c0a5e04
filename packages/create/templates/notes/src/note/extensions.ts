import { TaskItem, TaskList } from '@tiptap/extension-list';
import { Placeholder } from '@tiptap/extensions';
import StarterKit from '@tiptap/starter-kit';

/** The content that a note can have. */
export const extensions = [
  // Collaboration has its own undo. And each member's editor would append its own trailing node.
  StarterKit.configure({ undoRedo: false, trailingNode: false, heading: { levels: [2, 3] } }),
  TaskList,
  TaskItem,
  Placeholder.configure({ placeholder: 'Write something…' }),
];
