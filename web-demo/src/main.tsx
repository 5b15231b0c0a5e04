import { GossipStoreError } from '@gossipstore/core';
import { StrictMode } from 'react';
import { createRoot } from 'react-dom/client';
import { loadNoteEditor } from './board/card-editor.js';
import { Delivery } from './board/delivery.js';
import { loadAccountChunk } from './page/account-button.js';
import { App } from './page/app.js';
import { loadInspector } from './page/inspect-button.js';
import { hasAccount, loadSettings, openBoard, type Settings, setHasAccount } from './page/open.js';
import { registerServiceWorker } from './page/service-worker.js';
import { showError } from './page/toasts.js';
import { describeError } from './page/words.js';

const root = createRoot(document.getElementById('root') as HTMLElement);

// Components do not await their writes, so a write that fails arrives here.
addEventListener('unhandledrejection', (event) => {
  if (!(event.reason instanceof GossipStoreError)) return;
  event.preventDefault();
  showError(event.reason);
});

// A browser does not load the page again for a pasted link that differs only in the fragment.
addEventListener('hashchange', () => isDeviceLink() && location.reload());

try {
  const settings = await loadSettings();
  await (isDeviceLink() ? showLinkPage(settings) : showBoard(settings));
} catch (error) {
  console.warn(error);
  root.render(
    <main className="failure">
      <h1>This board did not open</h1>
      <p role="alert">{describeError(error)}</p>
      {error instanceof GossipStoreError && error.code === 'StorageUnavailable' ? (
        <button type="button" className="button primary" onClick={() => location.reload()}>
          Try again
        </button>
      ) : (
        <a className="button primary" href="./">
          Open your own board
        </a>
      )}
    </main>,
  );
}

function isDeviceLink(): boolean {
  return location.hash.startsWith('#device=');
}

async function showLinkPage(settings: Settings): Promise<void> {
  const { LinkPage } = await loadAccountChunk();
  root.render(<LinkPage settings={settings} />);
}

async function showBoard(settings: Settings): Promise<void> {
  const account = hasAccount() ? await (await loadAccountChunk()).currentAccount(settings) : undefined;
  if (hasAccount() && !account) setHasAccount(false);
  const board = await openBoard(settings, account, showError);
  const { store } = board;
  // For experiments in the console, and for the tests.
  Object.assign(window, { gossipstore: { store } });
  const delivery = new Delivery(board);
  root.render(
    <StrictMode>
      <App board={board} delivery={delivery} settings={settings} account={account} />
    </StrictMode>,
  );
  addEventListener('beforeunload', (event) => {
    const { storage, pending } = store.status;
    // A photo is shown at once, but takes a moment to reach the disk.
    if (storage.unsaved || (storage.problem && pending > 0)) event.preventDefault();
  });
  // Loaded now, because a later update of the page removes this version's files.
  void Promise.allSettled([loadNoteEditor(), loadInspector()]).finally(() =>
    registerServiceWorker(() => store.close()),
  );
}
