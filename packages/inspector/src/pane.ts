import { html, type TemplateResult } from 'lit';
import type { Session } from './session.js';
import type { Store } from './store.js';

/** The services of the inspector for its panes. */
export interface Shell {
  /** Draws the pane again. */
  update(): void;
  /** Runs an action, shows its error or its message, and reads the pane again. */
  run(action: () => unknown): void;
  /** Returns a button that asks before it runs its action. */
  confirm(label: string, question: string, action: () => unknown): TemplateResult;
  /** Returns a linked peer of the shown store, which it adds if there is none. */
  peer(): Promise<Store>;
  add(store: Store, kind: Session['kind']): void;
}

/** One tab of the inspector for one store. It holds only the data that it shows. */
export interface Pane {
  load?(): Promise<void>;
  render(): TemplateResult;
}

export const textOf = ({ target }: Event): string => (target as HTMLInputElement).value;

export function table(headers: readonly string[], rows: readonly unknown[], empty: string): TemplateResult {
  if (rows.length === 0) return html`<p class="empty">${empty}</p>`;
  return html`<table><thead><tr>${headers.map((header) => html`<th>${header}</th>`)}</tr></thead><tbody>${rows}</tbody></table>`;
}
