// Rows and keys, a page at a time.
import { confirmed, type GossipStoreError, type Row, StoredFile } from '@gossipstore/core';
import { problemOf, storedRows } from '@gossipstore/core/inspect';
import { html, nothing } from 'lit';
import { keyed } from 'lit/directives/keyed.js';
import { download } from './download.js';
import { fromJson, plural, show, time, toJson } from './format.js';
import { type Pane, type Shell, table, textOf } from './pane.js';
import type { Session } from './session.js';
import { type Store, setKeepingExpiry } from './store.js';

const PAGE_ENTRIES = 50;
const COLUMNS_MAX = 12;
const FLASH_MS = 1_200;

/** The fields in which a conflict is most likely to show in the app. */
const PROSE_FIELDS = ['title', 'name', 'text'];

/** A row, or a plain key as a row with the field `value`. */
interface Entry {
  readonly id: string;
  readonly fields: Readonly<Record<string, unknown>>;
  readonly by: string | undefined;
  readonly at: number | undefined;
  readonly expiresAt: number | undefined;
  readonly row?: Row<Record<string, unknown>>;
  readonly problem?: string | undefined;
}

export class DataPane implements Pane {
  readonly #session: Session;
  readonly #shell: Shell;
  /** The empty name stands for the plain keys. */
  #collection: string | undefined;
  #filter = '';
  /** The last entry of each earlier page. */
  #pages: Entry[] = [];
  #entries: readonly Entry[] = [];
  #total = 0;
  /** As it was when it was selected, so that changes do not disturb the typing. */
  #selected: Entry | undefined;

  constructor(session: Session, shell: Shell) {
    this.#session = session;
    this.#shell = shell;
  }

  select(collection: string, filter: string): void {
    this.#collection = collection;
    this.#filter = filter;
    this.#pages = [];
    this.#entries = [];
    this.#selected = undefined;
  }

  async load(): Promise<void> {
    this.#collection ??= this.#session.collections[0];
    const [collection, filter, after] = [this.#collection, this.#filter, this.#pages.at(-1)];
    const [entries, total] = await (collection ? this.#loadRows(collection, after) : this.#loadKeys(after));
    if (collection !== this.#collection || filter !== this.#filter || after !== this.#pages.at(-1)) return;
    this.#entries = entries;
    this.#total = total;
  }

  render() {
    const { run } = this.#shell;
    const collection = this.#collection ?? '';
    const entries = this.#entries.slice(0, PAGE_ENTRIES);
    const columns = [...new Set(entries.flatMap(({ fields }) => Object.keys(fields)))].slice(0, COLUMNS_MAX);
    const hasExpiry = entries.some(({ expiresAt }) => expiresAt !== undefined);
    const option = (name: string) =>
      html`<option value=${name} .selected=${name === collection}>${name || 'Plain keys'}</option>`;
    return html`<div class="bar">
        <select aria-label="Collection" @change=${(event: Event) => run(() => this.select(textOf(event), ''))}>${[...this.#session.collections, ''].map(option)}</select>
        <input type="search" class="grow" aria-label="Filter" placeholder=${collection ? 'Start of an id, or field=value' : 'Start of a key'}
          .value=${this.#filter} @input=${(event: Event) => run(() => this.select(collection, textOf(event)))} />
        <span class="soft">${plural(this.#total, collection ? 'row' : 'key')} in all</span>
        <button aria-label="Previous page" ?disabled=${this.#pages.length === 0} @click=${() => run(() => void this.#pages.pop())}>‹</button>
        <button aria-label="Next page" ?disabled=${this.#entries.length <= PAGE_ENTRIES} @click=${() => run(() => void this.#pages.push(entries.at(-1) as Entry))}>›</button>
      </div>
      ${this.#selected ? keyed(this.#selected, this.#editor(this.#selected)) : nothing}
      ${table(
        [collection ? 'id' : 'key', ...columns, 'by', 'at', ...(hasExpiry ? ['expires'] : [])],
        entries.map((entry) => this.#line(entry, columns, hasExpiry)),
        'There is nothing here.',
      )}`;
  }

  #edit(entry: Entry | undefined): void {
    this.#selected = entry;
    this.#shell.update();
  }

  #line(entry: Entry, columns: readonly string[], hasExpiry: boolean) {
    const { id, fields, by, at, expiresAt, problem, row } = entry;
    const changedAt = this.#session.changedAt.get(`${this.#collection ?? ''}\0${id}`) ?? -Infinity;
    return html`<tr class=${performance.now() - changedAt < FLASH_MS ? 'flash' : ''}>
      <th scope="row"><button class="link" @click=${() => this.#edit(entry)}>${id.slice(0, 60)}</button>
        ${problem ? html`<span class="fault">does not fit</span>` : nothing}</th>
      ${columns.map((name) => html`<td class=${row && Object.hasOwn(row.conflicts, name) ? 'waiting' : ''}>${Object.hasOwn(fields, name) ? show(fields[name], 60) : ''}</td>`)}
      <td class="soft">${this.#session.nameOf(by)}</td><td class="soft">${at === undefined ? '' : time(at)}</td>
      ${hasExpiry ? html`<td class="soft">${expiresAt === undefined ? '' : time(expiresAt)}</td>` : nothing}
    </tr>`;
  }

  #editor(entry: Entry) {
    const { run, confirm } = this.#shell;
    const isReadOnly = this.#session.kind === 'export';
    const fields = Object.entries(entry.fields).map(([name, value]) => ({ name, value, json: toJson(value) }));
    const save = (event: SubmitEvent) => {
      event.preventDefault();
      const form = new FormData(event.target as HTMLFormElement);
      run(async () => {
        const inputs = fields.map((field, index) => ({ ...field, text: form.get(`${index}`) as string | null }));
        const changed = inputs.filter(({ text, json }) => text !== null && text !== json);
        const name = String(form.get('name') ?? '');
        if (name && Object.hasOwn(entry.fields, name)) throw new Error(`there is a field ${name} already`);
        const values = [...changed, ...(name ? [{ name, text: form.get('value') }] : [])].map(
          ({ name, text }) => [name, text === 'undefined' ? undefined : fromJson(String(text))] as const,
        );
        await this.#checkUnchanged(
          entry,
          values.map(([name]) => name),
        );
        if (values.length > 0) await this.#write(this.#session.store, entry, Object.fromEntries(values));
        this.#selected = undefined;
      });
    };
    const copy = async () => {
      const json = toJson(entry.fields);
      await navigator.clipboard.writeText(json ?? show(entry.fields, 1e6));
      return json ? 'Copied as JSON.' : 'Copied as it is shown. JSON cannot express all of it.';
    };
    const texts = fields.filter(({ value }) => typeof value === 'string');
    const text = texts.find(({ name }) => PROSE_FIELDS.includes(name)) ?? texts[0];
    return html`<form class="box" aria-label="Edit" @submit=${save}>
      <b>${entry.id}</b> ${entry.problem ? html`<p class="fault">The app does not see this row, because ${entry.problem}.</p>` : nothing}
      ${fields.map(
        ({ name, value, json }, index) => html`<label class="field"><span>${name}</span>
          ${json === undefined || isReadOnly ? html`<output>${show(value, 2_000)}</output>` : html`<input name=${index} value=${json} spellcheck="false" />`}</label>`,
      )}
      ${fields.map(({ name, value }) => (value instanceof StoredFile ? this.#downloadButton(value, value.name || name) : nothing))}
      ${
        entry.row && !isReadOnly
          ? html`<p class="field"><input name="name" aria-label="New field" placeholder="new field" /><input name="value" aria-label="Its value as JSON" placeholder="JSON" /></p>
        <p class="soft">Values are JSON. <code>undefined</code> removes a field.</p>`
          : nothing
      }
      <p class="bar">
        ${
          isReadOnly
            ? nothing
            : html`<button class="primary">Save</button>
          ${confirm('Delete', 'Delete for everybody?', () => this.#delete(entry.id))}
          ${text ? confirm('Make a conflict', `Change ${text.name} for everybody?`, () => this.#makeConflict(entry, text.name)) : nothing}`
        }
        <button type="button" @click=${() => run(copy)}>Copy</button>
        <button type="button" @click=${() => this.#edit(undefined)}>Close</button>
      </p>
    </form>`;
  }

  #downloadButton(file: StoredFile, name: string) {
    const save = async () => download(await file.blob(), name);
    return html`<button type="button" @click=${() => this.#shell.run(save)}>Download ${name.slice(0, 40)}</button> `;
  }

  /** Throws, and shows the present values, if these fields have changed since they were shown. */
  async #checkUnchanged(entry: Entry, names: readonly string[]): Promise<void> {
    const { store } = this.#session;
    const { id, fields } = entry;
    const row = this.#collection ? await storedRows(store, this.#collection).get(id) : { value: await store.get(id) };
    if (!row) throw new Error('this row was deleted meanwhile, so nothing was written');
    const present = (name: string) => (row as Entry['fields'])[name];
    const changed = names.filter((name) => toJson(present(name)) !== toJson(fields[name]));
    if (changed.length === 0) return;
    this.#selected = {
      ...entry,
      fields: { ...fields, ...Object.fromEntries(changed.map((name) => [name, present(name)])) },
    };
    throw new Error(
      `${changed.join(', ')} has changed meanwhile, so nothing was written; the form shows the new value`,
    );
  }

  async #write(store: Store, { id, fields: before }: Entry, fields: Entry['fields']): Promise<void> {
    if (this.#collection) return storedRows(store, this.#collection).update(id, fields);
    if (fields.value === undefined) throw new Error('a key needs a value; use Delete to remove it');
    try {
      // A counter reads like a number, and `set` would turn it into one.
      if (Number.isInteger(before.value) && Number.isInteger(fields.value))
        return await store.increment(id, Number(fields.value) - Number(before.value));
    } catch (error) {
      if ((error as GossipStoreError).code !== 'NotACounter') throw error;
    }
    return setKeepingExpiry(store, id, fields.value);
  }

  async #delete(id: string): Promise<void> {
    const { store } = this.#session;
    await (this.#collection ? storedRows(store, this.#collection).delete(id) : store.delete(id));
    this.#selected = undefined;
  }

  /**
   * Changes a field at a peer that is offline for that moment, and then confirms its value here. So
   * that value wins, and the app keeps a valid row whatever its schema says of the other.
   */
  async #makeConflict(entry: Entry, name: string): Promise<string> {
    const peer = await this.#shell.peer();
    await peer.synced({ signal: AbortSignal.timeout(15_000) });
    await peer.disconnect();
    try {
      await this.#checkUnchanged(entry, [name]);
      const value = entry.fields[name];
      await this.#write(peer, entry, { [name]: `${value} (peer)` });
      await this.#write(this.#session.store, entry, { [name]: entry.row ? confirmed(value) : value });
    } finally {
      await peer.reconnect();
    }
    this.#selected = undefined;
    return 'See Conflicts.';
  }

  async #loadRows(name: string, after: Entry | undefined): Promise<[Entry[], number]> {
    const { store } = this.#session;
    const rows = storedRows(store, name);
    const isId = this.#filter.includes('=') && (await rows.get(this.#filter)) !== undefined;
    const [, field, text] = (!isId && /^([^=]+)=(.+)$/.exec(this.#filter)) || [];
    const prefix = field || (!isId && this.#filter.endsWith('=')) ? '' : this.#filter;
    const where = field
      ? { [field]: looseJson(text as string) }
      : prefix
        ? { id: { gte: prefix, lt: `${prefix}\u{10FFFF}` } }
        : undefined;
    const found = await rows.find({ where, after: after?.row, limit: PAGE_ENTRIES + 1 });
    const entries = found.map(async (row) => {
      const { id, updatedAt: at, updatedBy: by, conflicts: _, ...fields } = row;
      return { id, fields, by, at, expiresAt: await rows.expiresAt(id), row, problem: problemOf(store, name, row) };
    });
    return [await Promise.all(entries), await rows.count()];
  }

  async #loadKeys(after: Entry | undefined): Promise<[Entry[], number]> {
    const { store } = this.#session;
    const load = async (id: string): Promise<Entry> => {
      const [{ values }, expiresAt] = await Promise.all([store.getSiblings(id), store.expiresAt(id)]);
      const [winner] = values;
      return { id, fields: { value: winner?.value }, by: winner?.by, at: winner?.at, expiresAt };
    };
    const entries: Promise<Entry>[] = [];
    for await (const id of store.keys({ prefix: this.#filter, gt: after?.id, limit: PAGE_ENTRIES + 1 })) {
      entries.push(load(id));
    }
    return [await Promise.all(entries), store.size];
  }
}

/** In a filter, a text needs no quotes. */
function looseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return text;
  }
}
