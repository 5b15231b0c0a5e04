// The page's side of its service worker. It registers the worker, shows whether the page can start
// offline, and offers new versions.
import { versionName, type WorkerInfo, type WorkerRequest } from '../worker/messages.js';
import type { Update } from './update.js';

export type OfflineState =
  /** Service workers cannot be used here. */
  | { state: 'unavailable'; reason: string }
  | { state: 'preparing' }
  | { state: 'ready' }
  | { state: 'failed'; reason: string };

export function describeOffline(offline: OfflineState): string {
  switch (offline.state) {
    case 'unavailable':
      return `Does not work offline: ${offline.reason}.`;
    case 'preparing':
      return 'Preparing to work offline…';
    case 'ready':
      return 'Ready to work offline: the page opens without a network.';
    case 'failed':
      return `Not ready to work offline: ${offline.reason}.`;
  }
}

/** The script is in the page's folder, so that the worker controls this folder only. */
const WORKER = 'sw.js';
/**
 * The shortest time between two checks for a new version, which happen when the user returns to the
 * page. A list may stay open for days.
 */
const CHECK_INTERVAL_MS = 60 * 60_000;

/**
 * Returns the version of this page. Empty if the page was not built, as on the development server.
 */
export function pageVersion(): string {
  return document.querySelector<HTMLMetaElement>('meta[name="version"]')?.content ?? '';
}

/** Returns why service workers cannot be used here, or `undefined` if they can. */
function unsupportedReason(): string | undefined {
  if (pageVersion() === '') return 'this is a development server';
  if (!isSecureContext) return 'the page was not loaded over HTTPS';
  if (!('serviceWorker' in navigator))
    return 'this browser does not support service workers, or not in private windows';
  return undefined;
}

/**
 * Takes a shared lock in the name of this page's version, and holds it until the page is gone. The
 * lock keeps the worker from deleting the files of this version. Must be called before the page
 * loads anything else. Until then the worker deletes no files at all, because it sees a page
 * without a lock.
 */
export function lockVersion(): void {
  if (unsupportedReason() !== undefined) return;
  const name = versionName(document.baseURI, pageVersion());
  navigator.locks.request(name, { mode: 'shared' }, () => new Promise<never>(() => {})).catch(() => {});
}

export interface OfflineListener {
  onChange(offline: OfflineState): void;
  /** Called when the page can start offline for the first time in this browser. */
  onFirstReady(): void;
}

/**
 * Registers the service worker and watches for new versions. Must be called when everything is
 * loaded: the worker downloads all files again, which must not slow down the first visit.
 */
export async function enableOffline(update: Update, listener: OfflineListener): Promise<void> {
  const reason = unsupportedReason();
  if (reason !== undefined) {
    listener.onChange({ state: 'unavailable', reason });
    return;
  }
  const container = navigator.serviceWorker;
  /**
   * Calls `callback` if the worker belongs to another version than this page. A worker whose
   * installation failed never answers.
   */
  const ifOtherVersion = async (worker: ServiceWorker, callback: () => void) => {
    if ((await queryWorker(worker)).version !== pageVersion()) callback();
  };
  container.addEventListener('controllerchange', () => {
    if (container.controller !== null) void ifOtherVersion(container.controller, () => update.onActivated());
  });

  listener.onChange({ state: 'preparing' });
  let registration: ServiceWorkerRegistration;
  try {
    // Bypass the HTTP cache for the worker's script. A stale script would hide every new version.
    registration = await container.register(WORKER, { updateViaCache: 'none' });
  } catch (error) {
    listener.onChange({ state: 'failed', reason: error instanceof Error ? error.message : String(error) });
    return;
  }

  const showActive = async (active: ServiceWorker) => {
    const { complete } = await queryWorker(active);
    const reason = 'the browser has deleted some of its files';
    listener.onChange(complete ? { state: 'ready' } : { state: 'failed', reason });
  };
  const offer = (waiting: ServiceWorker) =>
    ifOtherVersion(waiting, () => update.onWaiting(() => postToWorker(waiting, 'take over')));
  const watched = new WeakSet<ServiceWorker>();
  const watch = (worker: ServiceWorker | null) => {
    if (worker === null || watched.has(worker)) return;
    watched.add(worker);
    const isFirst = registration.active === null;
    worker.addEventListener('statechange', () => {
      if (worker.state === 'installed' && !isFirst) void offer(worker);
      if (worker.state === 'activated') {
        void showActive(worker);
        if (isFirst) listener.onFirstReady();
      }
      if (worker.state === 'redundant' && isFirst && registration.active === null) {
        listener.onChange({ state: 'failed', reason: 'some of its files could not be downloaded' });
      }
    });
  };
  registration.addEventListener('updatefound', () => watch(registration.installing));
  watch(registration.installing);
  if (registration.waiting !== null) void offer(registration.waiting);
  if (registration.active !== null) {
    void showActive(registration.active);
    postToWorker(registration.active, 'tidy');
  }

  let lastCheckAt = performance.now();
  const check = () => {
    if (document.hidden || performance.now() - lastCheckAt < CHECK_INTERVAL_MS) return;
    lastCheckAt = performance.now();
    // Fails without a network. The next check tries again.
    registration.update().catch(() => {});
  };
  document.addEventListener('visibilitychange', check);
  window.addEventListener('online', check);
}

function postToWorker(worker: ServiceWorker, type: WorkerRequest['type'], ports: MessagePort[] = []): void {
  worker.postMessage({ type } satisfies WorkerRequest, ports);
}

function queryWorker(worker: ServiceWorker): Promise<WorkerInfo> {
  return new Promise((resolve) => {
    const { port1, port2 } = new MessageChannel();
    port1.onmessage = ({ data }: MessageEvent<WorkerInfo>) => {
      port1.close();
      resolve(data);
    };
    postToWorker(worker, 'about', [port2]);
  });
}
