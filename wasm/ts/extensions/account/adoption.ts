/**
 * Moves a store from before signing in into the account. Its member stays the same. The old
 * database holds the member's secret, so the account gets a new one and the old one is deleted.
 */
import { GossipStoreError } from '../../basics/errors.js';
import { relaysOf } from '../../data/relay-set.js';
import type { GossipStore } from '../../replicated-store.js';
import { whyUnstored } from '../../stores/on-device/saving.js';
import { call, core, withStore } from './calls.js';
import type { Session } from './session.js';
import { whyNotInMailbox } from './sign-out.js';
import { type Listed, withSuffix } from './store-list.js';
import type { Tabs } from './tabs.js';

/** Each step can be repeated, and the last one deletes nothing that the others have not copied. */
export async function adopt(session: Session, tabs: Tabs, name: string, signal?: AbortSignal): Promise<Listed> {
  const { storage } = session.replicas.device;
  if (!(await core.hasStore(name, storage))) {
    throw new GossipStoreError(
      'NoSuchStore',
      `this device has no store \`${name}\` outside the account; check the name`,
    );
  }
  const open = (relays?: string[]) =>
    core.open({
      ...core.checkOpen(name, { storage }),
      ...(relays && session.replicas.admission(relays)),
      name,
      relays,
      isInPassing: true,
    });
  const own = await withStore(open(), async ({ status }) => relaysOf(status));
  const relays = own.length > 0 ? own : session.relays;
  const entry = await withStore(open(relays), async (old) => {
    const { memberOf } = await core.loadWasm();
    const find = () => session.entries.find(({ id, membership }) => id === old.id && memberOf(membership) === old.me);
    const reason = await whyNotInMailbox(old, signal);
    // A lock-out has followed an interrupted call, so the old database can no longer upload.
    const isStranded = old.status.access === 'signed-out' && find() !== undefined;
    if (reason !== undefined && !isStranded) throw notAdopted(reason);
    const member = await call(old, 'member');
    const entry = await tabs.inTurn(async () => {
      await session.refresh();
      // Under the same name, it could take the place of the account's store on another device.
      const listedName = session.isTaken(name) ? withSuffix(name, old.id) : name;
      return find() ?? session.add(listedName, relays, undefined, member);
    });
    const ofList = await whyNotInMailbox(session.store, signal);
    if (ofList !== undefined) throw notAdopted(ofList);
    const needed = await vectorOf(old);
    await withStore(session.openEntry(entry), async (copy) => {
      await untilRead(copy, signal);
      if (isStranded && copy.status.access !== 'reader')
        await copy.import(await old.export({ onMissingFile() {}, onStale() {} }));
      const vector = await vectorOf(copy);
      if ([...(isStranded ? await vectorOf(old) : needed)].some(([author, last]) => (vector.get(author) ?? 0) < last)) {
        throw notAdopted('its mailboxes do not give this member all of its data');
      }
    });
    const unsaved = await (isStranded ? whyUnstored(old.internals) : whyNotInMailbox(old, signal));
    if (unsaved !== undefined) throw notAdopted(unsaved);
    // While it is open, so that the last check needs no new connection.
    await core.forget(name, storage, isStranded, { isAdopted: true });
    return entry;
  });
  await session.refresh();
  return session.entries.find(({ slot }) => slot === entry.slot) ?? entry;
}

async function vectorOf(store: GossipStore): Promise<Map<string, number>> {
  const vector = await store.internals.scheduler.call({ call: 'vector' });
  return new Map(vector.map(({ author, last }) => [author, last]));
}

async function untilRead(store: GossipStore, signal: AbortSignal | undefined): Promise<void> {
  const reason = await whyNotInMailbox(store, signal, ({ arrived, partial }) => arrived && !partial);
  if (reason !== undefined) throw notAdopted(reason);
}

function notAdopted(reason: string): GossipStoreError {
  const remedy = 'the store is unchanged; call `adopt` again when it is online and nothing writes to it';
  return new GossipStoreError(
    'UnsavedWrites',
    `a store moves into an account through its mailbox, and ${reason}; ${remedy}`,
  );
}
