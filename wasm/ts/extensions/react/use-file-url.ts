import { useEffect, useRef, useState } from 'react';
import type { BlobOptions, StoredFile } from '../../data/values/stored-file.js';

/** The result of `useFileUrl`. */
export interface FileUrl {
  /** An object URL for `src` or `href`, once the whole file has arrived. */
  readonly url: string | undefined;
  /** The part of the file that has arrived, from 0 to 1. */
  readonly progress: number;
  /** Why the last attempt has failed. After `FileUnavailable` it tries again by itself. */
  readonly error: Error | undefined;
}

const NO_URL: FileUrl = { url: undefined, progress: 0, error: undefined };

/** The pause before a file that nobody had is asked for again, in milliseconds. */
const FILE_RETRY_DELAY_MS = 2_000;

/**
 * Fetches a file, and renders an object URL of it: `<img src={useFileUrl(card.photo).url} />`. The
 * fetch is cancelled and the URL revoked when the file changes or the component is unmounted.
 *
 * The URL runs no scripts, so `img` shows an SVG file only with `allowScripts`; see
 * `StoredFile.blob`.
 */
export function useFileUrl(
  file: StoredFile | null | undefined,
  { allowScripts }: Pick<BlobOptions, 'allowScripts'> = {},
): FileUrl {
  const [state, setState] = useState({ ...NO_URL, id: '' });
  const id = file?.id;
  // All objects of one id have the same bytes, but they may read them from different stores.
  const source = useRef<{ file: typeof file; retry?: (() => void) | undefined }>({ file }).current;
  useEffect(() => {
    source.file = file;
    source.retry?.();
  }, [file]);
  useEffect(() => {
    if (!file) return;
    const abort = new AbortController();
    const { signal } = abort;
    const update = (change: Partial<FileUrl>) => signal.aborted || setState({ ...NO_URL, ...change, id: file.id });
    let url: string | undefined;
    let retry: ReturnType<typeof setTimeout> | undefined;
    const load = async (): Promise<void> => {
      const tried = source.file as StoredFile;
      source.retry = undefined;
      clearTimeout(retry);
      try {
        const blob = await tried.blob({
          allowScripts,
          signal,
          onProgress: (done, total) => update({ progress: done / total }),
        });
        if (!signal.aborted) url = URL.createObjectURL(blob);
        update({ url, progress: 1 });
      } catch (error) {
        if (signal.aborted) return;
        if (source.file !== tried) return load();
        source.retry = load;
        update({ error: error as Error });
        if ((error as { code?: string }).code === 'FileUnavailable') retry = setTimeout(load, FILE_RETRY_DELAY_MS);
      }
    };
    void load();
    return () => {
      abort.abort();
      source.retry = undefined;
      clearTimeout(retry);
      if (url) URL.revokeObjectURL(url);
      setState({ ...NO_URL, id: '' });
    };
  }, [id, allowScripts]);
  return state.id === id ? state : NO_URL;
}
