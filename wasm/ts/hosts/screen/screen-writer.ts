/** Stores the screen of an open store, after each pause in the writes of its engine. */
import { databaseName, reopenDatabase } from '../../basics/platform/databases.js';
import { setRealTimeout } from '../../basics/platform/timers.js';
import type { Status } from '../../gossipstore.js';
import type { LocalHost } from '../engine/local-host.js';
import type { Calls } from '../requests/host.js';
import { readDiskState, SCREEN_KEY, type ScreenRecord } from './screen-record.js';

const PAUSE_MS = 500;

export class ScreenWriter {
  readonly #request: Calls['open']['request'];
  readonly #host: LocalHost;
  readonly #isReplaced: () => Promise<boolean>;
  /** `written` if the engine has written since the present pause began. */
  #state: 'idle' | 'pausing' | 'written' = 'idle';

  /** @param isReplaced whether another tab has taken the store over, also unnoticed */
  constructor(request: Calls['open']['request'], host: LocalHost, isReplaced: () => Promise<boolean>) {
    // The visits after a join come without its invitation.
    this.#request = { ...request, invitation: undefined, store: undefined };
    this.#host = host;
    this.#isReplaced = isReplaced;
  }

  onWrite(): void {
    if (this.#state !== 'idle') {
      this.#state = 'written';
      return;
    }
    this.#state = 'pausing';
    setRealTimeout(() => {
      const isQuiet = this.#state === 'pausing';
      this.#state = 'idle';
      // After a failure, the next visit only waits for the engine.
      if (isQuiet) this.#save().catch(() => {});
      else this.onWrite();
    }, PAUSE_MS);
  }

  async #save(): Promise<void> {
    const host = this.#host;
    const identity = host.engine && host.state?.opened.database;
    const database = identity && (await reopenDatabase(databaseName(this.#request.name), identity));
    if (!database) return;
    try {
      const disk = await readDiskState(database, this.#request);
      // The engine can vouch for the disk only if no other tab has written before that was read.
      if (!disk || (await this.#isReplaced())) return;
      const [offset, from = 0, until = 0] = host.engine?.checkPreview(disk.patch) ?? [];
      if (offset === undefined || this.#state !== 'idle') return;
      const opened = host.opened();
      const status = toFirstStatus(opened.status);
      if (!status) return;
      const screen: ScreenRecord = {
        digest: disk.digest,
        opened: { ...opened, status, revision: 0, presences: [] },
        preview: [offset, from, until],
      };
      await database.write(identity, (objects) => objects.put(screen, SCREEN_KEY), 'relaxed');
    } finally {
      database.database.close();
    }
  }
}

/**
 * Returns the status of the next opening, before its network has started. `undefined` for an
 * unusual one, which only the engine can judge anew.
 */
function toFirstStatus(status: Status): Status | undefined {
  const { arrived, partial, writesRejected, invitationRefused, storage, pending } = status;
  if (!arrived || partial || writesRejected || invitationRefused || storage.problem || storage.unsaved)
    return undefined;
  const relays = status.relays.map(({ address }) => ({ address, state: 'connecting' as const }));
  const network = relays.length > 0 ? 'connecting' : 'offline';
  const sync = pending === 0 ? 'saved' : network === 'offline' ? 'offline' : 'checking';
  const { lost: _, ...kept } = storage;
  const { disconnected: __, ...lasting } = status;
  return { ...lasting, sync, network, peers: [], relays, mailboxes: [], storage: kept };
}
