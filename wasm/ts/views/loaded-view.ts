import { afterFirstCall } from '../basics/platform/listeners.js';
import type { View } from './view.js';

/**
 * Returns a view of a value that needs no loading.
 * @param onChange calls a listener after each change, until its result is called
 */
export function loadedView<T>(initial: T, read: () => T, onChange?: (listener: () => void) => () => void): View<T> {
  return Object.freeze({
    initial,
    loaded: true,
    get current() {
      return read();
    },
    get ready() {
      return Promise.resolve(read());
    },
    subscribe(listener: (current: T) => void) {
      const call = () => listener(read());
      return afterFirstCall(onChange?.(call) ?? (() => {}), call);
    },
  });
}
