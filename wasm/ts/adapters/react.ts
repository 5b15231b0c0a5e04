/**
 * `@gossipstore/core/react`: hooks that render live data. All are safe under StrictMode, in
 * concurrent rendering and with hot reload.
 */
import { useCallback, useEffect, useRef, useState, useSyncExternalStore } from 'react';
import type {
  BlobOptions,
  Collection,
  FieldEditor,
  Member,
  Members,
  Row,
  RowQuery,
  Status,
  StoredFile,
  View,
} from '../replicated-store.js';

/** A store, as the hooks use it. */
interface ObservedStore<P> {
  readonly status: Status;
  readonly presence: {
    readonly others: readonly P[];
    readonly subscribe: (listener: () => void) => () => void;
  };
  addEventListener(type: 'status', listener: () => void): void;
  removeEventListener(type: 'status', listener: () => void): void;
}

/** How many renders in a row may pass another collection of one name. */
const COLLECTION_CHANGES_MAX = 20;

/** The other tabs in server rendering and hydration. */
const NOBODY: readonly never[] = [];

/**
 * Renders the current result of a view, and again when its `loaded`, `hasMore` or `total` changes.
 */
export function useView<T>(view: View<T>): T {
  const state = view as View<T> & { readonly hasMore?: boolean; readonly total?: number };
  useSyncExternalStore(
    view.subscribe,
    () => `${state.loaded} ${state.hasMore} ${state.total}`,
    () => '',
  );
  return useCurrent(view);
}

/**
 * Renders the rows of a query. Equal queries share one view. For a `filter`, `hasMore` or `total`,
 * pass a view to `useView`, and keep it with `useMemo`.
 */
export function useRows<T extends object>(
  collection: Collection<T>,
  query?: Omit<RowQuery<T>, 'filter'>,
): readonly Row<T>[] {
  if ((query as RowQuery<T> | undefined)?.filter) {
    // A function that each render makes anew would load a new view for ever.
    throw new TypeError('useRows: a `filter` needs `useView(useMemo(() => collection.view(query), …))`');
  }
  return useCurrent(useStable(collection).view(query));
}

/** Renders one row. `undefined` if there is none, or it is not loaded yet. */
export function useRow<T extends object>(collection: Collection<T>, id: string): Row<T> | undefined {
  return useCurrent(useStable(collection).row(id));
}

/** Renders the value of a key. */
export function useValue<T>(store: { view(key: string): View<unknown> }, key: string): T | undefined {
  return useCurrent(store.view(key) as View<T | undefined>);
}

/** Renders the other tabs that have the store open, on this and other devices. */
export function useOthers<P>({ presence }: Pick<ObservedStore<P>, 'presence'>): readonly P[] {
  return useSyncExternalStore(
    presence.subscribe,
    () => presence.others,
    () => NOBODY,
  );
}

/**
 * Renders the members of a store. `store.members.get(by)` and `store.members.invitations` are then
 * up to date in the component, too.
 */
export function useMembers({ members }: { readonly members: Members }): readonly Member[] {
  return useCurrent(members);
}

/** Renders where the data is stored and which members are connected. */
export function useStatus(store: Omit<ObservedStore<unknown>, 'presence'>): Status {
  const subscribe = useCallback(
    (listener: () => void) => {
      store.addEventListener('status', listener);
      return () => store.removeEventListener('status', listener);
    },
    [store],
  );
  const read = () => store.status;
  return useSyncExternalStore(subscribe, read, read);
}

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
  // All objects of one id have the same bytes.
  useEffect(() => {
    if (!file) return;
    const abort = new AbortController();
    const { signal } = abort;
    const update = (change: Partial<FileUrl>) => signal.aborted || setState({ ...NO_URL, ...change, id: file.id });
    let url: string | undefined;
    let retry: ReturnType<typeof setTimeout> | undefined;
    const load = async () => {
      try {
        const blob = await file.blob({
          allowScripts,
          signal,
          onProgress: (done, total) => update({ progress: done / total }),
        });
        if (!signal.aborted) url = URL.createObjectURL(blob);
        update({ url, progress: 1 });
      } catch (error) {
        update({ error: error as Error });
        if ((error as { code?: string }).code === 'FileUnavailable') retry = setTimeout(load, FILE_RETRY_DELAY_MS);
      }
    };
    void load();
    return () => {
      abort.abort();
      clearTimeout(retry);
      if (url) URL.revokeObjectURL(url);
      setState({ ...NO_URL, id: '' });
    };
  }, [id, allowScripts]);
  return state.id === id ? state : NO_URL;
}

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
export function useField<T extends object>(
  collection: Collection<T>,
  row: Row<T> | undefined,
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
      if (!row) return;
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

/** Throws if each render makes a new collection, whose views would load and render for ever. */
function useStable<C extends { readonly name: string }>(collection: C): C {
  const last = useRef({ collection, changes: 0 });
  const { collection: before, changes } = last.current;
  last.current = { collection, changes: before !== collection && before.name === collection.name ? changes + 1 : 0 };
  if (changes < COLLECTION_CHANGES_MAX) return collection;
  throw new TypeError(
    `each render makes a new collection \`${collection.name}\`; define its \`schema\` and \`upgrade\` outside the component`,
  );
}

function useCurrent<T>(view: View<T>): T {
  return useSyncExternalStore(
    view.subscribe,
    () => view.current,
    () => view.initial,
  );
}
