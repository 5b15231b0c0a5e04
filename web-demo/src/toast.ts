// Short messages at the foot of the page. Errors are shown here too, not only in the console.
import { byId, element } from './dom.js';

/** Long enough to read a sentence and reach the button. */
const INFO_MS = 6_000;
/** Errors take longer to read. */
const ERROR_MS = 15_000;
/** More messages would cover the list. The oldest is removed first. */
const TOASTS_MAX = 3;

interface Action {
  label: string;
  run(): void;
}

export function showInfo(message: string, action?: Action): void {
  show(message, 'status', INFO_MS, action);
}

/** Shows which action failed, and the message of the error, which explains how to fix it. */
export function showError(title: string, error: unknown): void {
  const reason = error instanceof Error ? error.message : String(error);
  show(`${title}: ${reason}`, 'alert', ERROR_MS);
}

function show(message: string, role: 'status' | 'alert', ms: number, action?: Action): void {
  const container = byId('toasts', HTMLElement);
  const close = element('button', { type: 'button', class: 'toast-close', 'aria-label': 'Dismiss' }, '×');
  const toast = element('div', { class: `toast toast-${role}`, role }, element('span', {}, message));
  if (action !== undefined) {
    const button = element('button', { type: 'button', class: 'toast-action' }, action.label);
    button.addEventListener('click', () => {
      toast.remove();
      action.run();
    });
    toast.append(button);
  }
  toast.append(close);
  close.addEventListener('click', () => toast.remove());
  container.append(toast);
  while (container.childElementCount > TOASTS_MAX) container.firstElementChild?.remove();
  expire(toast, ms);
}

/** Removes a message after its time, but not while it has the pointer or the focus. */
function expire(toast: HTMLElement, ms: number): void {
  setTimeout(() => {
    if (toast.matches(':hover, :focus-within')) expire(toast, ms);
    else toast.remove();
  }, ms);
}
