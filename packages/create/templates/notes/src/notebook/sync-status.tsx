import type { Access, Status } from '@gossipstore/core';
import { useStatus } from '@gossipstore/core/react';
import { Check, CloudOff, Eye, type LucideIcon, RefreshCw, TriangleAlert } from 'lucide-react';
import type { Notebook } from '../data/notebook';

const NO_ACCESS: Partial<Record<Access, string>> = {
  waiting: 'Your link has ended. Ask for a new one, or ask the owner to accept you.',
  refused: 'Your link was revoked. Ask for a new one.',
  removed: 'You were removed. Ask for a new link.',
  left: 'You have left. Ask for a new link to come back.',
  'signed-out': 'Not syncing. Sign in again.',
};

export const hasNoAccess = ({ access }: Status) => access in NO_ACCESS;

export function SyncStatus({ notebook }: { notebook: Notebook }) {
  const status = useStatus(notebook);
  const [Icon, text, tone = ''] = describe(status);
  return (
    <p className={`status ${tone}`}>
      <Icon />{' '}
      <span aria-live={tone ? 'polite' : 'off'}>
        {text}
        {status.access === 'waiting' && (
          <>
            {' '}
            Your code: <code>{notebook.me}</code>
          </>
        )}
      </span>
    </p>
  );
}

function describe(status: Status): [LucideIcon, string, tone?: 'warning'] {
  const { access, sync, network, storage, outdated, mailboxes } = status;
  const rejected = status.pending > 0 ? ' Your last changes may be only on this device.' : '';
  if (NO_ACCESS[access]) return [TriangleAlert, NO_ACCESS[access] + rejected, 'warning'];
  if (outdated) return [TriangleAlert, 'There is a newer version. Reload this tab.', 'warning'];
  if (storage.problem) return [TriangleAlert, 'Cannot save here. Trying again…', 'warning'];
  if (sync === 'blocked' && access === 'reader')
    return [TriangleAlert, 'Not synced. Ask the owner to let you edit again.', 'warning'];
  if (sync === 'blocked') return [TriangleAlert, 'Not synced. Keep this tab open, and remove large photos.', 'warning'];
  if (sync === 'offline' || network === 'offline')
    return [CloudOff, 'Offline. Changes stay here, and sync later.', 'warning'];
  if (mailboxes.some(({ hasStrandedWrites }) => hasStrandedWrites))
    return [TriangleAlert, 'Some changes are held back until their author is online again.', 'warning'];
  if (sync === 'checking' || access === 'joining') return [RefreshCw, 'Connecting…'];
  if (sync === 'saving') return [RefreshCw, 'Syncing…'];
  return access === 'reader'
    ? [Eye, 'View only. Ask the owner to let you edit.']
    : [Check, 'Synced, end-to-end encrypted'];
}
