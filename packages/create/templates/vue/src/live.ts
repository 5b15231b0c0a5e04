import type { View } from '@gossipstore/core';
import { onScopeDispose, shallowRef } from 'vue';
import { store } from './store';

export function useView<T>(view: View<T>) {
  const data = shallowRef(view.current);
  onScopeDispose(view.subscribe((current) => (data.value = current)));
  return data;
}

export function useStatus() {
  const status = shallowRef(store.status);
  const update = () => (status.value = store.status);
  store.addEventListener('status', update);
  onScopeDispose(() => store.removeEventListener('status', update));
  return status;
}
