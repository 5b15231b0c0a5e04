import { type ErrorCode, GossipStoreError } from '@gossipstore/core';

/** The messages of the package are for developers. These are for the people who use the app. */
const MESSAGES: Partial<Record<ErrorCode, string>> = {
  AwaitingApproval: 'This link no longer lets anybody in. Ask for a new one.',
  EngineUnavailable: 'A part of the app did not load. Check your connection, and reload.',
  FileUnavailable: 'This photo appears when you are online and its sender has uploaded it.',
  InvalidFile: 'This file is damaged, or of another kind. Choose another one.',
  InvalidInvitation: 'This link is incomplete. Copy all of it, or ask for a new one.',
  InvitationEnded: 'This link has expired or was already used. Ask for a new one.',
  LockedOut: 'Another device has signed this one out. Sign in again.',
  MailboxUnreachable: 'The relay does not answer. Check your connection, and try again.',
  NoSuchAccount: 'This recovery phrase is wrong. Check the twelve words and their order.',
  NotAllowed: 'Your role does not allow this, so your last change is not saved. Ask the owner.',
  NotDurable: 'The browser cannot save right now. The app keeps trying, so check your last change.',
  Outdated: 'Another tab runs a newer version. Reload this one.',
  QuotaExceeded: 'This device is full. Free some space, and check your last change.',
  Removed: 'You are no longer a member of this notebook. Ask its owner for a new link.',
  SignedOut: 'This device is being signed out. Reload to continue.',
  StorageUnavailable: 'The browser does not reach your notes right now. Close other tabs of the app, and try again.',
  StorePartial: 'This notebook has not arrived in full. Try again when it is synced.',
  UnsavedWrites:
    'Some changes may exist only on this device. Try again online, or export the notebooks that do not sync.',
  WritesRejected: 'Your last changes stay on this device. Ask the owner to let you edit again.',
};

export function Problem({ error }: { error: unknown }) {
  if (!error) return null;
  const message = error instanceof GossipStoreError ? MESSAGES[error.code] : typeof error === 'string' && error;
  return (
    <p className="problem" role="alert">
      {message || `That did not work. Try again, or reload. (${error})`}
    </p>
  );
}

/** Stands in for data that is loading, or has failed to load. */
export function Pending({ error }: { error: unknown }) {
  return error ? <Problem error={error} /> : <p className="empty">Loading…</p>;
}

export function Failure({ error }: { error: unknown }) {
  return (
    <main className="sheet stack">
      <h1>Your notes did not open</h1>
      <Problem error={error} />
      <button type="button" className="button primary" onClick={() => location.reload()}>
        Reload
      </button>
    </main>
  );
}
