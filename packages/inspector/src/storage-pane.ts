// Where the data of this device is.
import { html, nothing } from 'lit';
import { download } from './download.js';
import { bytes } from './format.js';
import type { Pane, Shell } from './pane.js';
import { Session } from './session.js';

export class StoragePane implements Pane {
  readonly #session: Session;
  readonly #shell: Shell;

  constructor(session: Session, shell: Shell) {
    this.#session = session;
    this.#shell = shell;
  }

  render() {
    const { store, kind } = this.#session;
    const { run, confirm, add } = this.#shell;
    const { storage, tab, pending, files } = store.status;
    const facts = {
      'Kept in': storage.kind,
      'Keys and values': bytes(storage.usedBytes),
      Files: bytes(files.bytes),
      Quota: storage.quotaBytes === undefined ? 'unknown' : bytes(storage.quotaBytes),
      'Safe from eviction': storage.persisted ? 'yes' : 'no',
      'This tab': tab,
      'Writes not stored yet': storage.unsaved ?? 0,
      'Writes without a copy elsewhere': pending,
      'Files without a copy elsewhere': files.pending && `${files.pending} (${bytes(files.pendingBytes)})`,
      'Values still to fetch': storage.missing ?? 0,
    };
    const save = async () => download(await store.export({ onStale: console.warn }), `${store.name}.gossipstore`);
    const openExport = ({ target }: Event) => {
      const [file] = (target as HTMLInputElement).files ?? [];
      if (file) run(async () => add(await Session.openExport(file), 'export'));
    };
    const question =
      pending > 0
        ? 'Delete from this device, with the key of its member, and lose the writes that have no copy?'
        : 'Delete from this device, with the key of its member? A peer that was added here keeps no copy.';
    const forget = () => store.forget({ discard: true }).then(() => 'The store is deleted. Reload the page.');
    return html`<table><tbody>${Object.entries(facts).map(([name, fact]) => html`<tr><th scope="row">${name}</th><td>${fact}</td></tr>`)}</tbody></table>
      <p class="bar"><button @click=${() => run(save)}>Export</button> ${kind === 'app' ? confirm('Forget', question, forget) : nothing}</p>
      <label class="bar">Open an export, read-only <input type="file" @change=${openExport} /></label>`;
  }
}
