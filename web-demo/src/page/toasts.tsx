// Short messages at the bottom of the page.
import { GossipStoreError } from '@gossipstore/core';
import { X } from 'lucide-react';
import { useSyncExternalStore } from 'react';
import { describeError } from './words.js';

interface Toast {
  readonly text: string;

  readonly action?: { readonly label: string; run(): unknown };
  readonly isFault?: boolean;
  /** Whether it stays until it is closed. A fault does, too. */
  readonly stays?: boolean;
}

const DURATION_MS = 10_000;
const TOASTS_MAX = 3;

let toasts: readonly Toast[] = [];
const changes = new EventTarget();

function setToasts(next: readonly Toast[]): void {
  toasts = next;
  changes.dispatchEvent(new Event('change'));
}

function subscribe(listener: () => void): () => void {
  changes.addEventListener('change', listener);
  return () => changes.removeEventListener('change', listener);
}

const close = (toast: Toast) => setToasts(toasts.filter((other) => other !== toast));

export function showToast(toast: Toast): void {
  setToasts([...toasts.filter(({ text }) => text !== toast.text), toast].slice(-TOASTS_MAX));
  if (!toast.stays && !toast.isFault) setTimeout(() => close(toast), DURATION_MS);
}

/** Says an error in words. The console gets its details. */
export function showError(error: unknown): void {
  console.warn(error);
  // The status shows these.
  if (
    error instanceof GossipStoreError &&
    /^(SyncFailed|MailboxUnreachable|Removed|LockedOut|AwaitingApproval|Invitation.*)$/.test(error.code)
  )
    return;
  showToast({ text: describeError(error), isFault: true });
}

export function Toasts() {
  return (
    <div className="toasts" role="status">
      {useSyncExternalStore(subscribe, () => toasts).map((toast) => (
        <p key={toast.text} className={toast.isFault ? 'toast fault' : 'toast'}>
          <span>{toast.text}</span>
          {toast.action && (
            <button type="button" className="button small" onClick={() => [close(toast), toast.action?.run()]}>
              {toast.action.label}
            </button>
          )}
          <button type="button" className="icon" aria-label="Close this message" onClick={() => close(toast)}>
            <X />
          </button>
        </p>
      ))}
    </div>
  );
}
