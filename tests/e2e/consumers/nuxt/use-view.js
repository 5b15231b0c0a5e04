import { onScopeDispose, shallowRef } from 'vue';

/** Returns the current result of a view as a ref. */
export function useView(view) {
  const current = shallowRef(view.current);
  onScopeDispose(
    view.subscribe((next) => {
      current.value = next;
    }),
  );
  return current;
}
