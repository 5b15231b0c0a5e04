/**
 * `@gossipstore/core/react`: hooks that render live data. All are safe under StrictMode, in
 * concurrent rendering and with hot reload.
 */
import { useCallback, useRef, useState, useSyncExternalStore } from 'react';
import type { Collection, FieldEditor, Row, RowQuery, Status, View } from '../replicated-store.js';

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
