/// <reference types="vite-plugin-pwa/react" />
import { useRegisterSW } from 'virtual:pwa-register/react';

/** Registers the service worker, and offers each new version. */
export function UpdatePrompt({ beforeReload }: { beforeReload(): Promise<void> }) {
  const { needRefresh, updateServiceWorker } = useRegisterSW({
    // By default, a click in one tab reloads all tabs, even while somebody types there.
    onNeedReload() {},
    onRegisterError: reportError,
    onRegisteredSW(_, registration) {
      // An installed app stays open for days. Offline the check fails, and the next one follows.
      addEventListener('focus', () => registration?.update().catch(console.warn));
    },
  });
  const [isReady, setReady] = needRefresh;

  async function reload() {
    // No worker waits if another tab has activated the new version already.
    if ((await navigator.serviceWorker.getRegistration())?.waiting) {
      const activated = new Promise((resolve) => navigator.serviceWorker.addEventListener('controllerchange', resolve));
      await Promise.all([updateServiceWorker(), activated]);
    }
    await beforeReload();
    location.reload();
  }

  if (!isReady) return null;
  return (
    <div className="toast">
      <p>A new version is ready.</p>
      <button type="button" className="button" onClick={() => setReady(false)}>
        Later
      </button>
      <button type="button" className="button primary" onClick={reload}>
        Reload
      </button>
    </div>
  );
}
