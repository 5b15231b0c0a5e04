import { GossipStoreError } from '@gossipstore/core';
import { StrictMode } from 'react';
import { createRoot } from 'react-dom/client';
import { loadNoteEditor } from './board/card-editor.js';
import { Delivery } from './board/delivery.js';
import { App } from './page/app.js';
import { loadInspector } from './page/inspect-button.js';
import { loadSettings, openBoard } from './page/open.js';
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

try {
  const settings = await loadSettings();
  const board = await openBoard(settings, showError);
  const { store } = board;
  // For experiments in the console, and for the tests.
  Object.assign(window, { gossipstore: { store } });
  const delivery = new Delivery(board);
  root.render(
    <StrictMode>
      <App board={board} delivery={delivery} settings={settings} />
    </StrictMode>,
  );
  addEventListener('beforeunload', (event) => {
    const { storage, pending } = store.status;
    if (storage.problem && pending > 0) event.preventDefault();
  });
  // Loaded now, because a later update of the page removes this version's files.
  void Promise.allSettled([loadNoteEditor(), loadInspector()]).finally(() =>
    registerServiceWorker(() => store.close()),
  );
} catch (error) {
  console.warn(error);
  root.render(
    <main className="failure">
      <h1>This board did not open</h1>
      <p role="alert">{describeError(error)}</p>
      <a className="button primary" href="./">
        Open your own board
      </a>
    </main>,
  );
}
