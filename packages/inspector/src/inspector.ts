import { pastErrors } from '@gossipstore/core/inspect';
import { html, LitElement, nothing, type TemplateResult } from 'lit';
import { AccountPane } from './account-pane.js';
import { ActivityPane } from './activity-pane.js';
import { CONFLICTS_MAX, ConflictsPane } from './conflicts-pane.js';
import { DataPane } from './data-pane.js';
import { plural } from './format.js';
import { MembersPane } from './members-pane.js';
import { NetworkPane } from './network-pane.js';
import { type Pane, type Shell, textOf } from './pane.js';
import { DOCS, type Problem, report } from './problems.js';
import { Session } from './session.js';
import { StoragePane } from './storage-pane.js';
import type { Store } from './store.js';
import { styles } from './styles.js';

/** The shortest pause between two readings of a store that keeps changing, open and closed. */
const PAUSE_MS = { open: 250, closed: 1_000 };
/** After a slow reading the pause is this many times as long, so the app keeps most of the time. */
const PAUSE_FACTOR = 4;
/** A reading also seems slow if it has waited behind a long write. */
const PAUSE_MS_MAX = 3_000;

const PREFERENCES = 'gossipstore-inspector';

const createPanes = (session: Session, shell: Shell) => ({
  Data: new DataPane(session, shell),
  Conflicts: new ConflictsPane(session, shell),
  Network: new NetworkPane(session, shell),
  Members: new MembersPane(session, shell),
  ...(session.account && { Account: new AccountPane(session.account, session.store) }),
  Activity: new ActivityPane(session, shell),
  Storage: new StoragePane(session, shell),
});

type Panes = ReturnType<typeof createPanes>;

interface Inspected {
  readonly session: Session;
  readonly panes: Panes;
}

/** `<gossipstore-inspector>`. Set its `store`. It leaves no listener when it is removed. */
export class Inspector extends LitElement {
  static override styles = styles;

  #all: Inspected[] = [];
  #shown: Inspected | undefined;
  /** The application's stores while the element is not in a document. */
  #detached: Store[] = [];
  #preferences = { isOpen: false, isBelow: false, tab: 'Data' as keyof Panes, ...loadPreferences() };
  #notice = '';
  #question: string | undefined;
  #timer: ReturnType<typeof setTimeout> | undefined;
  #isOutdated = false;

  /** The store that is shown. Setting it adds a store to those that can be chosen. */
  get store(): Store | undefined {
    return this.#shown?.session.store ?? this.#detached.at(-1);
  }

  set store(store: Store | undefined) {
    if (store && this.isConnected) this.#show(this.#add(store, 'app'));
    else if (store) this.#detached.push(store);
  }

  /** Whether the panel is shown, and not only the pill. */
  get open(): boolean {
    return this.#preferences.isOpen;
  }

  set open(isOpen: boolean) {
    this.#prefer({ isOpen });
  }

  /** Removes a store. Returns how many stores of the application are left. */
  removeStore(store: Store): number {
    this.#all.find(({ session }) => session.store === store)?.session.close();
    this.#all = this.#all.filter(({ session }) => session.store !== store);
    this.#detached = this.#detached.filter((other) => other !== store);
    if (this.store === store) this.#show(this.#all[0]);
    return this.#all.filter(({ session }) => session.kind === 'app').length;
  }

  override connectedCallback(): void {
    super.connectedCallback();
    // A framework may have set the property before the element was defined.
    const early = Object.getOwnPropertyDescriptor(this, 'store');
    Reflect.deleteProperty(this, 'store');
    for (const store of [...this.#detached.splice(0), early?.value]) this.store = store;
  }

  override disconnectedCallback(): void {
    super.disconnectedCallback();
    for (const { session } of this.#all.splice(0)) {
      if (session.kind === 'app') this.#detached.push(session.store);
      session.close();
    }
    this.#shown = undefined;
    clearTimeout(this.#timer);
    this.#timer = undefined;
  }

  override render() {
    if (!this.#shown) return nothing;
    const { session, panes } = this.#shown;
    const { store } = session;
    const { isOpen, isBelow } = this.#preferences;
    const tab = this.#tabIn(panes);
    const { sync, peers, pending, disconnected } = store.status;
    const { problems } = session;
    const conflicts = panes.Conflicts.conflicts.length;
    const counts = { peer: peers.length, 'unsent write': pending, conflict: conflicts, problem: problems.length };
    const facts = Object.entries(counts).flatMap(([noun, count]) => (count > 0 ? plural(count, noun) : []));
    const state = html`<i class="light ${problems.length > 0 ? 'fault' : sync === 'saved' ? 'good' : 'waiting'}"></i> ${session.kind === 'export' ? 'read-only' : [disconnected ? 'offline' : sync, ...facts].join(' · ')}`;
    if (!isOpen) {
      return html`<aside aria-label="GossipStore inspector"><button class="pill toggle" aria-expanded="false" @click=${this.#toggle}><b>GossipStore</b> ${state}</button></aside>`;
    }
    const { run } = this.#shell;
    const addPeer = async () => {
      this.#show(this.#add(await session.openPeer(), 'peer'));
      return 'The peer ends with this page, but the status counts it as a copy.';
    };
    const copyReport = () =>
      navigator.clipboard
        .writeText(report(store))
        .then(() => 'The report is copied. It has no keys, values, addresses or secrets.');
    return html`<aside class="panel ${isBelow ? 'below' : ''}" aria-label="GossipStore inspector" @keydown=${this.#onKeyDown}>
      <div class="bar head">
        <select aria-label="Store" @change=${(event: Event) => this.#show(this.#all[Number(textOf(event))])}>
          ${this.#all.map((other, index) => html`<option value=${index} .selected=${other === this.#shown}>${other.session.store.name}</option>`)}
        </select>
        <span class="grow">${state}</span>
        <button aria-label=${isBelow ? 'Dock at the right' : 'Dock below'} @click=${() => this.#prefer({ isBelow: !isBelow })}>${isBelow ? '→' : '↓'}</button>
        <button class="toggle" aria-label="Close the inspector" @click=${this.#toggle}>×</button>
      </div>
      <div class="bar head">
        ${
          session.kind === 'export'
            ? nothing
            : html`
          <button role="switch" aria-checked=${disconnected === true} @click=${() => run(() => (disconnected ? store.reconnect() : store.disconnect()))}>Offline</button>
          <button @click=${() => run(addPeer)}>Add a peer</button>`
        }
        <button @click=${() => run(copyReport)}>Copy report</button>
        <span class="grow soft" role="status">${this.#notice}</span>
      </div>
      <div class="tabs">
        ${Object.keys(panes).map((name) => html`<button aria-pressed=${name === tab} @click=${() => this.#prefer({ tab: name as keyof Panes })}>${name}${name === 'Conflicts' && conflicts > 0 ? ` ${conflicts}${conflicts >= CONFLICTS_MAX ? '+' : ''}` : ''}</button>`)}
      </div>
      <section class="pane" tabindex="0" aria-label="Inspector: ${tab}">
        ${problems.map((problem) => this.#problem(problem, this.#shown as Inspected))} ${panes[tab]?.render()}
      </section>
    </aside>`;
  }

  /** Returns the preferred tab, if this store has it. */
  #tabIn(panes: Panes): keyof Panes {
    return this.#preferences.tab in panes ? this.#preferences.tab : 'Data';
  }

  #problem({ title, text, page, row }: Problem, { session, panes }: Inspected) {
    const showRow = () => {
      if (row) panes.Data.select(row.collection, row.id);
      this.#prefer({ tab: 'Data' });
    };
    const dismiss = () => {
      session.errorsSeenAt = pastErrors(session.store).at(-1)?.at ?? 0;
      this.requestUpdate();
    };
    return html`<p class="problem"><b>${title}:</b> ${text}. <a href=${DOCS + page} target="_blank" rel="noreferrer">Docs</a>
      ${row ? html`<button class="link" @click=${showRow}>Show the row</button>` : nothing}
      ${page === 'errors.md' ? html`<button class="link" @click=${dismiss}>Dismiss</button>` : nothing}</p>`;
  }

  readonly #shell: Shell = {
    update: () => this.requestUpdate(),
    run: async (action) => {
      this.#question = undefined;
      try {
        const result = await action();
        this.#notice = typeof result === 'string' ? result : '';
      } catch (error) {
        this.#notice = `Failed: ${(error as Error).message}`;
      }
      await this.#load();
    },
    confirm: (label, question, action): TemplateResult => {
      const isAsked = this.#question === question;
      const ask = () => {
        this.#question = question;
        this.requestUpdate();
      };
      const cancel = () => {
        this.#question = undefined;
        this.requestUpdate();
      };
      // A double click is no confirmation.
      const onClick = ({ detail }: MouseEvent) => (isAsked ? detail <= 1 && this.#shell.run(action) : ask());
      return html`<button type="button" class=${isAsked ? 'danger' : ''} @click=${onClick} @blur=${cancel}>${isAsked ? question : label}</button>`;
    },
    peer: async () => {
      const { session } = this.#shown as Inspected;
      const isPeer = ({ session: { kind, store } }: Inspected) =>
        kind === 'peer' && store !== session.store && store.id === session.store.id;
      return (this.#all.find(isPeer) ?? this.#add(await session.openPeer(), 'peer')).session.store;
    },
    add: (store, kind) => this.#show(this.#add(store, kind)),
  };

  #add(store: Store, kind: Session['kind']): Inspected {
    const known = this.#all.find(({ session }) => session.store === store);
    if (known) return known;
    const session = new Session(store, kind, () => this.#shown?.session === session && this.#invalidate());
    const inspected = { session, panes: createPanes(session, this.#shell) };
    // The element may have been removed while a peer was being opened.
    if (this.isConnected) this.#all.push(inspected);
    else session.close();
    return inspected;
  }

  #show(inspected: Inspected | undefined): void {
    const before = this.#shown;
    this.#shown = this.isConnected ? inspected : undefined;
    if (before !== inspected) before?.session.refresh(false).catch(() => {});
    void this.#load();
  }

  #prefer(preferences: { isOpen?: boolean; isBelow?: boolean; tab?: keyof Panes }): void {
    Object.assign(this.#preferences, preferences);
    try {
      localStorage.setItem(PREFERENCES, JSON.stringify(this.#preferences));
    } catch {
      // They last as long as the page then.
    }
    void this.#load();
  }

  readonly #toggle = async (): Promise<void> => {
    this.open = !this.open;
    await this.updateComplete;
    this.renderRoot.querySelector<HTMLElement>('.toggle')?.focus();
  };

  /** The application's shortcuts would take keys that are typed here for their own. */
  readonly #onKeyDown = (event: KeyboardEvent): void => {
    event.stopPropagation();
    if (event.key === 'Escape') void this.#toggle();
  };

  #invalidate(): void {
    this.#isOutdated = true;
    if (this.#timer !== undefined) return;
    const read = async () => {
      const startedAt = performance.now();
      if (!this.#isOutdated || !this.#shown) {
        this.#timer = undefined;
        return;
      }
      this.#isOutdated = false;
      await this.#load();
      const pause = Math.max(PAUSE_MS[this.open ? 'open' : 'closed'], PAUSE_FACTOR * (performance.now() - startedAt));
      if (this.#timer !== undefined) this.#timer = setTimeout(read, Math.min(pause, PAUSE_MS_MAX));
    };
    this.#timer = setTimeout(read);
  }

  /** Reads the data that the panel shows. */
  async #load(): Promise<void> {
    this.requestUpdate();
    if (!this.#shown) return;
    const { session, panes } = this.#shown;
    const { isOpen } = this.#preferences;
    const tab = this.#tabIn(panes);
    try {
      await session.refresh(isOpen);
      for (const pane of new Set<Pane | undefined>([isOpen ? panes[tab] : undefined, panes.Conflicts])) {
        await pane?.load?.();
        this.requestUpdate();
      }
    } catch (error) {
      this.#notice ||= `Failed: ${(error as Error).message}`;
      this.requestUpdate();
    }
  }
}

function loadPreferences(): object {
  try {
    return JSON.parse(localStorage.getItem(PREFERENCES) ?? '{}');
  } catch {
    return {};
  }
}
