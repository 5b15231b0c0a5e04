import { useEffect, useState } from 'react';
import type { DocumentHandle } from '../../documents/document-handle.js';
import type { StoredDoc } from '../../replicated-store.js';
import { failed, type Live, LOADING, loaded, useStable } from './live.js';

interface Text {
  readonly version: string;
  readonly live: Live<string>;
}

/**
 * Renders the plain text of a document, or of each in an array, for previews and search:
 * `useText(note.body)`. After an edit, the previous text stays until the new one is read.
 */
export function useText(docs: readonly (StoredDoc | undefined)[]): readonly Live<string>[];
export function useText(doc: StoredDoc | undefined): Live<string>;
export function useText(given: StoredDoc | undefined | readonly (StoredDoc | undefined)[]): unknown {
  const docs = useStable([given].flat() as (DocumentHandle | undefined)[]);
  const [texts, setTexts] = useState(new Map<string, Text>());
  useEffect(() => {
    let isLatest = true;
    const read = async (doc: DocumentHandle): Promise<[string, Text]> => {
      const known = texts.get(doc.key);
      if (known?.version === doc.version && !known.live.error) return [doc.key, known];
      return [doc.key, { version: doc.version, live: await doc.text().then(loaded, failed) }];
    };
    // One render for all texts, because each render may rebuild a search index.
    void Promise.all(docs.flatMap((doc) => (doc ? read(doc) : []))).then((all) => isLatest && setTexts(new Map(all)));
    return () => {
      isLatest = false;
    };
  }, [docs]);
  const lives = useStable(docs.map((doc) => (doc && texts.get(doc.key)?.live) ?? LOADING));
  return Array.isArray(given) ? lives : lives[0];
}
