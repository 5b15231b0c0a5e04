import { useEffect } from 'react';
import type { DocumentHandle } from '../../documents/document-handle.js';
import type { DocKind, OpenDocOptions, StoredDoc } from '../../replicated-store.js';
import { type Live, useEach } from './live.js';
import { type Resource, Resources } from './resources.js';

const documents = /* @__PURE__ */ new Resources({ reopensAfter: () => true, prefers: () => false });

/**
 * Keeps a document open: `useDoc(note?.body)`. It is opened again when its `signal` aborts, and not
 * when its `version` changes. All components with the same `options` share one `Y.Doc` of it.
 */
export function useDoc<Open>(doc: StoredDoc<DocKind<unknown, Open>> | undefined, options?: OpenDocOptions): Live<Open> {
  const key = doc && `${options?.undoable === true} ${(doc as DocumentHandle).key}`;
  const live = useEach(
    key,
    documents.observer(async () => doc?.open(options) as Promise<Resource>),
  ) as Live<Open>;
  // The row may be back, or its missing part.
  useEffect(() => {
    if (key && live.error) void documents.reopen(key);
  }, [doc, live.error]);
  return live;
}
