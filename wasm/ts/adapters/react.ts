/**
 * `@gossipstore/core/react`: hooks that render live data. All are safe under StrictMode, in
 * concurrent rendering and with hot reload.
 */
import { useCallback, useRef, useState, useSyncExternalStore } from 'react';
import type { Collection, Row, RowQuery, Status, View } from '../replicated-store.js';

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

/** The other tabs in server rendering and hydration. */
const NOBODY: readonly never[] = [];

/** Renders the current result of a view. */
export function useView<T>(view: View<T>): T {
  return useSyncExternalStore(
    view.subscribe,
    () => view.current,
    () => view.initial,
  );
}

/** Renders the rows of a query. Equal queries share one view. */
export function useRows<T extends object>(collection: Collection<T>, query?: RowQuery<T>): readonly Row<T>[] {
  return useView(collection.view(query));
}

/** Renders the value of a key. */
export function useValue<T>(store: { view(key: string): View<unknown> }, key: string): T | undefined {
  return useView(store.view(key) as View<T | undefined>);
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

/**
 * Binds an input to a text field of a row: `<input {...useField(cards, card, 'title')} />`. Typed
 * text appears at once and is saved. Text that others write into the field meanwhile appears when
 * the input loses the focus, as one of `row.conflicts`.
 */
export function useField<T extends object>(
  collection: Collection<T>,
  row: Row<T>,
  field: keyof T & string,
): FieldProps {
  /** The typed text; `undefined` while the field is not being edited. */
  const [text, setText] = useState<string>();
  const editor = useRef<ReturnType<typeof collection.edit>>(undefined);
  return {
    value: text ?? String((row as T)[field] ?? ''),
    onChange: ({ target: { value } }) => {
      editor.current ??= collection.edit(row, field);
      setText(value);
      editor.current.set(value as T[typeof field]);
    },
    onBlur: () => {
      editor.current = undefined;
      setText(undefined);
    },
  };
}
