/** `export`, `import` and `restore`: their order among the other calls of an opening. */

import { unlessAborted } from '../../basics/abort.js';
import { checkFile } from '../../basics/check.js';
import { isShutOut } from '../../calls/access.js';
import { checkRead, type ReadOptions } from '../../data/values/stored-file.js';
import {
  applyBackup,
  checkComplete,
  checkExport,
  checkRestore,
  type ExportOptions,
  type Restored,
  type RestoreOptions,
  readBackup,
  reportStale,
  writeBackup,
} from '../../files/backup.js';
import { untilCopied } from '../../rows/copies.js';
import type { Internals } from './internals.js';
import { revertDocuments } from './revert.js';
import { scrubDocuments } from './scrub.js';

type Backup = Blob | ArrayBuffer | Uint8Array;

export async function exportBackup(internals: Internals, options: ExportOptions | undefined): Promise<Blob> {
  const { pending, scheduler, files } = internals;
  const checked = checkExport(options);
  checked.signal?.throwIfAborted();
  pending.flush();
  // Later calls wait, also for the mailboxes, so that the backup has none of their writes.
  const exported = await scheduler.exclusive(async () => {
    if (!checked.allowPartial) {
      const refreshed = scheduler.callNow({ call: 'refreshMailboxes', needsAll: true });
      const stale = await unlessAborted(refreshed, checked.signal);
      checkComplete('export', await scheduler.callNow({ call: 'status' }));
      if (stale) reportStale(stale, checked);
    }
    // A backup must succeed on a full disk, too: it may be the only way to save the data.
    await scrubDocuments(internals).catch(internals.reportError);
    return scheduler.callNow({ call: 'export' });
  });
  // Nobody sends a file to a device that is shut out.
  return writeBackup(exported, files, checked, !isShutOut(internals.status.current.access));
}

export async function importBackup(
  internals: Internals,
  backup: Backup,
  options: ReadOptions | undefined,
): Promise<void> {
  const { scheduler, files, pending, views, writer } = internals;
  const blob = checkFile('import', backup);
  const checked = checkRead('import', options);
  const apply = async (snapshot: Uint8Array) =>
    views.expect(await writer.history.forgetAfter(scheduler.callNow({ call: 'import', snapshot })));
  pending.flush();
  internals.ranges.invalidate();
  await pending.add(scheduler.exclusive(async () => applyBackup(await readBackup(blob), files, checked, apply)));
  await untilShown(internals);
}

export async function restoreBackup(
  internals: Internals,
  backup: Backup,
  options: RestoreOptions | undefined,
): Promise<Restored> {
  const { scheduler, files, pending, views, writer } = internals;
  const blob = checkFile('restore', backup);
  const { keepNewKeys: keepsNew = false, fromOtherStore = false, allowPartial, ...rest } = checkRestore(options);
  const apply = async (snapshot: Uint8Array) => {
    if (!allowPartial) checkComplete('restore', await scheduler.callNow({ call: 'status' }));
    const began = await scheduler.callNow({ call: 'beginRestore' });
    const request = { call: 'restore', snapshot, keepsNew, fromOtherStore, began } as const;
    const { revision, ...restored } = await writer.history.forgetAfter(scheduler.callNow(request));
    views.expect(revision);
    internals.editors.supersedeAll();
    return revertDocuments(restored, internals);
  };
  const copied = untilCopied('the backup was not restored', files.replica);
  const restore = async () => {
    await copied;
    return applyBackup(await readBackup(blob), files, rest, apply);
  };
  pending.flush();
  internals.ranges.invalidate();
  const restored = await pending.add(scheduler.exclusive(restore));
  await untilShown(internals);
  return restored;
}

/** Waits until views and open documents show all replies so far. */
async function untilShown({ views, documents }: Internals): Promise<void> {
  await Promise.all([views.settled(), documents.refresh()]);
}
