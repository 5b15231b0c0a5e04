// The entry point of the page. It turns actions of the user into calls of the store, and events of
// the store into changes on the screen. Nothing here waits for the network, so the list also works
// offline.
import { GossipStore, GossipStoreError, type Status } from '@gossipstore/core';
import { ArrivalProgress } from './arrival-progress.js';
import { byId, element, setText } from './dom.js';
import { persistDraft } from './draft.js';
import { Drawing } from './drawing.js';
import { cleanText, type Item, newKey, PREFIX, parseItem } from './item.js';
import { formatList, OWN_LIST, parseLink } from './link.js';
import { List } from './list.js';
import { details, type Progress, showBadge } from './network.js';
import { describeOffline, enableOffline, lockVersion, type OfflineState, pageVersion } from './offline.js';
import { addRelays, openList } from './opening.js';
import { People } from './people.js';
import { enableJoinForm, enableShareButton } from './sharing.js';
import { showError, showInfo } from './toast.js';
import { Update } from './update.js';

declare global {
  interface Window {
    /**
     * The store, for experiments in the browser's console: `await
     * gossipstore.store.getSiblings(key)`. The tests use it too.
     */
    gossipstore?: { store: GossipStore; GossipStore: typeof GossipStore };
  }
}

lockVersion();

const input = byId('new-text', HTMLInputElement);

/** How many calls caused by the user are still running. */
let pendingWrites = 0;
let openStore: GossipStore | undefined;
let offline: OfflineState = { state: 'preparing' };
/** Updates the offline state where it is shown. */
let showOffline = () => {};

const update = new Update({
  offer() {
    const notice = byId('update', HTMLElement);
    if (notice.childElementCount > 0) return;
    const button = element('button', { type: 'button', class: 'toast-action' }, 'Reload');
    button.addEventListener('click', () => update.accept());
    notice.append(element('div', { class: 'toast' }, element('span', {}, 'A new version is ready'), button));
  },
  isSaving: () => pendingWrites > 0 || (openStore?.status.storage.unsaved ?? 0) > 0,
  reload: () => location.reload(),
});

function showNotice(text: string, problem = false): void {
  const notice = byId('notice', HTMLElement);
  notice.hidden = false;
  notice.classList.toggle('problem', problem);
  setText(notice, text);
}

/** Explains that a list without relays stays on this device. */
function showLocalOnly(problem: string | undefined): void {
  setText(byId('empty-text', HTMLElement), 'Add the first entry above. It stays on this device.');
  const reason =
    problem ??
    'This list is on this device only, because it has no relay. To share a list, open a link from someone else.';
  showNotice(reason, problem !== undefined);
}

function run(store: GossipStore): void {
  openStore = store;
  window.gossipstore = { store, GossipStore };
  /** Runs an action of the user, and shows an error message if it fails. */
  const attempt = async (title: string, action: () => Promise<unknown>): Promise<boolean> => {
    pendingWrites += 1;
    try {
      await action();
      return true;
    } catch (error) {
      showError(title, error);
      return false;
    } finally {
      pendingWrites -= 1;
      update.onSaved();
    }
  };

  // ── The list ──

  const list = new List(
    byId('list', HTMLElement),
    {
      siblings: (key) => store.getSiblings(key),
      save: async (key, item, context) => {
        const saved = await attempt('Not saved', () => store.set(key, item, context === undefined ? {} : { context }));
        // Shows the stored value again. If it cannot be read either, for example because the store
        // was closed, the row keeps the last known value.
        if (!saved) await refresh(key, false).catch(() => {});
        return saved;
      },
      keepAll: async (key) => {
        await attempt('Not saved', () =>
          store.transaction(async (tx) => {
            // Request both reads at once, so that they see the same state. `tx.get` makes the
            // transaction run again if the entry changes before it ends.
            const [siblings] = await Promise.all([store.getSiblings(key), tx.get(key)]);
            const items = siblings.values.map(({ value }) => parseItem(value)).filter((item) => item !== undefined);
            for (const item of items) tx.set(newKey(), item);
            // A delete removes all siblings. A write over them would leave those that `get` does
            // not return.
            tx.delete(key);
          }),
        );
      },
      remove: async (key, item) => {
        if (!(await attempt('Not deleted', () => store.delete(key)))) return;
        showInfo(`Deleted “${item.text}”`, {
          label: 'Undo',
          run: () => void attempt('Not restored', () => store.set(key, item)),
        });
      },
      onEditing: (key) => people.setEditing(key),
    },
    input,
    scheduleCount,
  );

  const people = new People(
    store.presence,
    byId('people', HTMLElement),
    byId('own-name', HTMLInputElement),
    (editors) => list.showEditors(editors),
  );

  /**
   * Keys whose value is not an entry: another program or a newer version wrote it. The page shows
   * how many there are.
   */
  const unreadable = new Set<string>();

  /** Shows the current value of `key`. One call is enough after several changes. */
  async function refresh(key: string, remote: boolean): Promise<void> {
    const { values } = await store.getSiblings(key);
    const item = values.map(({ value }) => parseItem(value)).find((readable) => readable !== undefined);
    if (item === undefined) {
      list.remove(key);
      if (values.length > 0) unreadable.add(key);
      else unreadable.delete(key);
      scheduleCount();
    } else {
      unreadable.delete(key);
      list.put(key, item, { conflict: values.length > 1, remote });
    }
  }

  let isCountScheduled = false;
  /** Updates the counts, once for all changes of a slice. */
  function scheduleCount(): void {
    if (isCountScheduled) return;
    isCountScheduled = true;
    setTimeout(() => {
      isCountScheduled = false;
      const { total, open, conflicts } = list.counts();
      const parts = total === 0 ? [] : [`${open} of ${total} open`];
      if (conflicts > 0) parts.push(`${conflicts} in conflict`);
      setText(byId('count', HTMLElement), parts.join(' · '));
      byId('empty', HTMLElement).hidden = total > 0 || drawing.waiting > 0;
      byId('remove-ticked', HTMLElement).hidden = list.ticked().length === 0;
      const note = byId('unreadable', HTMLElement);
      note.hidden = unreadable.size === 0;
      const entries = unreadable.size === 1 ? '1 entry is' : `${unreadable.size} entries are`;
      setText(note, `${entries} not shown: written by another program or a newer version.`);
    }, 0);
  }

  // ── Changes of the store ──

  const bar = byId('arrival', HTMLProgressElement);
  const arrival = new ArrivalProgress(
    () => ({ done: list.size, expected: list.size + drawing.waiting }),
    (fraction) => {
      bar.hidden = fraction === undefined;
      bar.value = fraction ?? 0;
    },
  );

  const drawing = new Drawing(
    ({ key, remote }) => refresh(key, remote).catch(showUnlessClosed),
    () => arrival.onBacklog(),
  );

  /** Shows all entries and then every change, until the store is closed. */
  async function followChanges(): Promise<void> {
    const changes = store.changes({ prefix: PREFIX });
    // Subscribe before the first read, so that no change is missed between the two. If the store
    // fails, both reject.
    await Promise.all([
      drawing.take(changes, ({ key, origin }) => ({ key, remote: origin === 'remote' })),
      drawing.take(store.keys({ prefix: PREFIX }), (key) => ({ key, remote: false })).then(scheduleCount),
    ]);
  }

  byId('add', HTMLFormElement).addEventListener('submit', async () => {
    const typed = input.value;
    const text = cleanText(typed);
    if (text === '') return;
    input.value = '';
    input.focus();
    const item: Item = { text, done: false };
    const added = await attempt('Not added', () => store.set(newKey(), item));
    // Puts the text back, unless the user has typed something new.
    if (!added && input.value === '') input.value = typed;
  });

  byId('remove-ticked', HTMLButtonElement).addEventListener('click', async () => {
    const ticked = list.ticked().map((key): [string, Item | undefined] => [key, list.get(key)]);
    const removed = await attempt('Not removed', () => store.deleteMany(ticked.map(([key]) => key)));
    if (!removed) return;
    input.focus();
    const restorable = ticked.filter((entry): entry is [string, Item] => entry[1] !== undefined);
    showInfo(restorable.length === 1 ? 'Removed 1 entry' : `Removed ${restorable.length} entries`, {
      label: 'Undo',
      run: () => void attempt('Not restored', () => store.setMany(restorable)),
    });
  });

  // ── The network ──

  const badge = byId('badge', HTMLElement);
  const panel = byId('details', HTMLElement);
  const showStatus = (progress?: Progress) => {
    showBadge(badge, byId('badge-text', HTMLElement), store.status, progress);
    if (panel.matches(':popover-open')) showDetails();
  };
  const showDetails = () => {
    const lines = [describeOffline(offline), ...(pageVersion() === '' ? [] : [`Version ${pageVersion()}.`])];
    panel.replaceChildren(...details(store.status, lines));
  };
  let shownProblem: string | undefined;
  /**
   * Warns if the list is not saved. Users expect their entries to be stored, so the page says so
   * before anything is lost.
   */
  const warnIfNotSaved = ({ storage: { kind, problem } }: Status) => {
    if (kind !== 'memory' || problem === undefined || problem === shownProblem) return;
    shownProblem = problem;
    showNotice(`This list is only kept while this tab is open: ${problem}`, true);
  };
  warnIfNotSaved(store.status);
  store.addEventListener('status', ({ status }) => {
    showStatus();
    warnIfNotSaved(status);
    arrival.onStatus(status);
    update.onSaved();
  });
  store.addEventListener('progress', (progress) => {
    showStatus(progress);
    arrival.onReceived(progress.peer, progress);
  });
  panel.addEventListener('beforetoggle', showDetails);
  showStatus();
  showOffline = () => showStatus();
  // The store retries failed sessions by itself. Show only errors that the user can do something
  // about.
  store.addEventListener('error', ({ error }) => {
    if (error.code !== 'SessionFailed') showError('The list has a problem', error);
  });

  // ── The page ──

  // Ask before closing if the entries exist in this tab only, because they would be lost.
  window.addEventListener('beforeunload', (event) => {
    const { storage, peers } = store.status;
    const hasCopy = storage.kind !== 'memory' || peers.some((peer) => peer.inSync);
    if (store.size > 0 && !hasCopy) event.preventDefault();
  });
  // Close the store, so that other members see at once that this tab is gone.
  window.addEventListener('pagehide', () => void store.close());
  // The page was restored from the back/forward cache, but its store is closed.
  window.addEventListener('pageshow', (event) => {
    if (event.persisted) location.reload();
  });

  followChanges().catch((error) => showUnlessClosed(error, 'The list stopped updating; reload the page'));
}

/**
 * Ignores errors caused by closing the store. That ends all its reads when the user leaves the
 * page.
 */
function showUnlessClosed(error: unknown, title = 'An entry could not be read'): void {
  if (error instanceof GossipStoreError && error.code === 'Closed') return;
  showError(title, error);
}

/** Asks before the list uses relays that only a link names. */
function offerRelays(store: GossipStore, relays: readonly string[]): void {
  const button = element('button', { type: 'button' }, 'Use it too');
  button.addEventListener('click', async () => {
    await addRelays(store, relays);
    location.reload();
  });
  showNotice(
    `The link suggests a relay that this list does not use: ${relays.join(', ')}. Its operator would see when you open the list. `,
  );
  byId('notice', HTMLElement).append(button);
}

// Another link in the same tab opens another list.
window.addEventListener('hashchange', () => location.reload());

function showName(name: string): void {
  const title = name === OWN_LIST ? 'My list' : name;
  setText(byId('title', HTMLElement), title);
  document.title = `${title} · GossipStore`;
}

const link = parseLink(location.hash);
if ('name' in link) showName(link.name);
// Until the list is open, submitting keeps the text and does not reload the page.
byId('add', HTMLFormElement).addEventListener('submit', (event) => event.preventDefault());

enableJoinForm();

try {
  const { store, problem, offered } = await openList(link);
  showName(store.name);
  persistDraft(store.id, input);
  // Remove the invitation from the address bar, because anyone who reads it can join. From here on
  // the list is opened by its name.
  if ('invitation' in link) history.replaceState(null, '', formatList(store.name));
  if (store.status.relays.length === 0) showLocalOnly(problem);
  if (offered) offerRelays(store, offered);
  run(store);
  input.focus();
  await enableShareButton(store);
} catch (error) {
  byId('add', HTMLFormElement).inert = true;
  setText(byId('badge-text', HTMLElement), 'Could not start');
  showNotice(`The list could not be opened: ${error instanceof Error ? error.message : error}`, true);
}

void enableOffline(update, {
  onChange(state) {
    offline = state;
    showOffline();
  },
  onFirstReady: () => showInfo('Ready to work offline'),
});
