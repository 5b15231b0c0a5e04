import { registerSW } from 'virtual:pwa-register';
import { showToast } from './toasts.js';

/**
 * Lets the page open offline, and offers new versions. No tab reloads without a click.
 * @param finishWrites resolves when everything is saved
 */
export function registerServiceWorker(finishWrites: () => Promise<void>): void {
  const reload = async () => {
    // Without a waiting worker, another tab has activated the new version already.
    if ((await navigator.serviceWorker.getRegistration())?.waiting) {
      const activated = new Promise((resolve) => navigator.serviceWorker.addEventListener('controllerchange', resolve));
      await Promise.all([activate(), activated]);
    }
    await finishWrites().finally(() => location.reload());
  };
  const activate = registerSW({
    immediate: true,
    onNeedRefresh: () =>
      showToast({ text: 'A new version is ready.', action: { label: 'Reload', run: reload }, stays: true }),
    onNeedReload() {},
    onRegisterError: () => showToast({ text: 'This browser does not let the page open without a network.' }),
  });
}
