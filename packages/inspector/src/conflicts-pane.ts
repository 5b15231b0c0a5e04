// Concurrent values, side by side.
import type { Sibling } from '@gossipstore/core';
import { type Dot, dots, storedRows } from '@gossipstore/core/inspect';
import { html, nothing } from 'lit';
import { show, time } from './format.js';
import type { Pane, Shell } from './pane.js';
import type { Session } from './session.js';
import { setKeepingExpiry } from './store.js';

/** How many conflicts are shown. The next ones appear as these are resolved. */
export const CONFLICTS_MAX = 50;

interface Conflict {
  readonly place: string;
  readonly versions: readonly Sibling[];
  readonly dots: readonly Dot[];
  /** Whether these are updates of a row that was deleted at the same time. */
  readonly isDeleted?: boolean;
  keep(value: unknown): Promise<void>;
  discard?(): Promise<void>;
}

export class ConflictsPane implements Pane {
  readonly #session: Session;
  readonly #shell: Shell;
  conflicts: readonly Conflict[] = [];

  constructor(session: Session, shell: Shell) {
    this.#session = session;
    this.#shell = shell;
  }

  async load(): Promise<void> {
    const { store, collections } = this.#session;
    const found: Conflict[] = [];
    for await (const key of store.conflicts({ limit: CONFLICTS_MAX })) {
      const { values, context } = await store.getSiblings(key);
      found.push({
        place: key,
        versions: values,
        dots: await dots(store, key),
        keep: (value) => setKeepingExpiry(store, key, value, context),
      });
    }
    for (const name of collections) {
      const rows = storedRows(store, name);
      for (const { id, deleted, fields } of found.length < CONFLICTS_MAX ? await rows.conflicts() : []) {
        for (const [field, versions = []] of found.length < CONFLICTS_MAX ? Object.entries(fields) : []) {
          found.push({
            place: `${name} › ${id} › ${field}`,
            versions,
            dots: await dots(store, [name, id, field]),
            isDeleted: deleted,
            keep: (value) => rows.upsert(id, { [field]: value }),
            discard: () => rows.delete(id),
          });
        }
      }
    }
    this.conflicts = found;
  }

  render() {
    if (this.conflicts.length === 0)
      return html`<p class="empty">There are no conflicts. To see one, select a row in Data and press “Make a conflict”.</p>`;
    const { run, confirm } = this.#shell;
    const canEdit = this.#session.kind !== 'export';
    const conflict = ({ place, versions, dots, isDeleted, keep, discard }: Conflict) => html`<div class="box">
      <b>${place}</b>
      ${isDeleted ? html`<p>The row was deleted at the same time. ${canEdit ? confirm('Discard', 'Discard for everybody?', () => discard?.()) : nothing}</p>` : nothing}
      <div class="versions">
        ${versions.map(
          ({ value, by, at }, index) => html`<div class="version">
            <output>${show(value, 400)}</output>
            <p class="soft">${this.#session.nameOf(by)} ${dots.filter((dot) => dot.by === by).map(({ n }) => `#${n} `)}· ${time(at)}${index === 0 && !isDeleted ? ' · shown' : ''}</p>
            ${canEdit && isDeleted ? confirm('Bring back', 'Make a row without its other fields?', () => keep(value)) : nothing}
            ${canEdit && !isDeleted ? html`<button aria-label="Keep ${show(value, 40)}" @click=${() => run(() => keep(value))}>Keep</button>` : nothing}
          </div>`,
        )}
      </div>
    </div>`;
    return html`${this.conflicts.map(conflict)}`;
  }
}
