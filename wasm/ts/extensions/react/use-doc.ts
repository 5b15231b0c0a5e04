import { useEffect } from 'react';
import type { DocumentHandle } from '../../documents/document-handle.js';
import type { DocKind, StoredDoc } from '../../replicated-store.js';
import { type Live, useEach } from './live.js';
import { type Resource, Resources } from './resources.js';

const documents = /* @__PURE__ */ new Resources({ reopensAfter: () => true, prefers: () => false });

/**
 * Keeps a document open: `useDoc(note?.body)`. It is opened again when its `signal` aborts, and not
 * when its `version` changes. All components share one `Y.Doc` of it.
 */
export function useDoc<Open>(doc: StoredDoc<DocKind<unknown, Open>> | undefined): Live<Open> {
  const key = (doc as DocumentHandle | undefined)?.key;
  const live = useEach(
    key,
    documents.observer(async () => doc?.open() as Promise<Resource>),
  ) as Live<Open>;
  // The row may be back, or its missing part.
  useEffect(() => {
    if (key && live.error) void documents.reopen(key);
  }, [doc, live.error]);
  return live;
}
