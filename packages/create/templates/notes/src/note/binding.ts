import type { OpenDoc } from '@gossipstore/core/yjs';
import Quill, { Delta, type EmitterSource, type Op } from 'quill';
import { QuillBinding } from 'y-quill';
import type { YTextEvent } from 'yjs';

/**
 * Binds an editor to a document, and returns a function that ends the binding.
 *
 * Quill ignores its DOM while an input method composes a word, as for Chinese or on Android. It
 * would take a remote edit in that time for typing, and apply it twice. So those edits wait.
 */
export function bind(quill: Quill, { doc, awareness }: Pick<OpenDoc, 'doc' | 'awareness'>): () => void {
  const text = doc.getText();
  const binding = new QuillBinding(text, quill, awareness);
  /** During a composition, the edits that the editor does not show yet. */
  let deferred: Delta | undefined;

  // y-quill cannot be paused, so its two private observers are wrapped, and its version is pinned.
  const onDocChange = (event: YTextEvent) => {
    if (!deferred) binding._typeObserver(event);
    else if (event.transaction.origin !== binding) deferred = deferred.compose(new Delta(event.delta as Op[]));
  };
  const onEditorChange = (type: string, change: unknown, before: unknown, source: unknown) => {
    if (!deferred || !(change instanceof Delta)) return binding._quillObserver(type, change, before, source);
    const rebased = deferred.transform(change, false);
    deferred = change.transform(deferred, true);
    binding._quillObserver(type, rebased, before, source);
  };
  text.unobserve(binding._typeObserver);
  text.observe(onDocChange);
  quill.off('editor-change', binding._quillObserver);
  quill.on('editor-change', onEditorChange);

  quill.on(Quill.events.COMPOSITION_START, () => {
    deferred ??= new Delta();
  });
  quill.on(Quill.events.COMPOSITION_END, () => {
    // A word that begins a format, such as bold, has not been reported yet.
    quill.update();
    const edits = deferred;
    deferred = undefined;
    // With this source, the binding does not write them to the document again.
    if (edits?.length()) quill.updateContents(edits, binding as unknown as EmitterSource);
  });

  const saveComposition = () => {
    if (!deferred) return;
    quill.scroll.batchEnd();
    quill.emitter.emit(Quill.events.COMPOSITION_END);
  };
  const listening = new AbortController();
  for (const type of ['beforeunload', 'visibilitychange'])
    addEventListener(type, saveComposition, { capture: true, signal: listening.signal });

  return () => {
    saveComposition();
    listening.abort();
    quill.off('editor-change', onEditorChange);
    text.unobserve(onDocChange);
    // Yjs logs an error if `destroy` removes an observer that it does not have.
    text.observe(binding._typeObserver);
    binding.destroy();
  };
}
