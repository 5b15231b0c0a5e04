import type { Account } from '@gossipstore/core/account';
import { useState } from 'react';
import { type Progress, signOut } from './device.js';
import { Action, Step, TaskStatus } from './parts.js';
import { useTask } from './task.js';

export function SignOut({ account, onBack }: { account: Account; onBack(): void }) {
  const [progress, setProgress] = useState<Progress>();
  const remedy = account.status === 'signed-out' ? 'Sign in again to send them.' : 'Try again when you are online.';
  const task = useTask({ UnsavedWrites: `Some changes may be only on this device, so nothing was deleted. ${remedy}` });
  const start = (discard: boolean) =>
    task.run((signal) => signOut(account, { discard, signal, onProgress: (...progress) => setProgress(progress) }));
  return (
    <Step>
      <p>This deletes your boards from this device. Your passkey or your 12 words bring them back.</p>
      <TaskStatus task={task} busy="Checking that all is saved…" progress={progress} />
      <div className="actions">
        <Action onClick={onBack}>Back</Action>
        <Action kind="primary" task={task} onClick={() => start(false)}>
          {task.failure ? 'Try again' : 'Sign out'}
        </Action>
      </div>
      {task.failure?.code === 'UnsavedWrites' && (
        <Action kind="danger" onClick={() => start(true)}>
          Discard them and sign out
        </Action>
      )}
    </Step>
  );
}
