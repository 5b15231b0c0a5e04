/** Three members on a simulated network. Each has another version of the collection `tagged`. */
import type * as Core from '@gossipstore/core';
import type * as Inspect from '@gossipstore/core/inspect';
import type * as Testing from '@gossipstore/core/testing';
import type * as Yjs from '@gossipstore/core/yjs';
import type { Notebook } from '../notes.js';

/** The exports of the package, or of a copy with a bug. */
export type Package = typeof Core & typeof Inspect & typeof Testing & typeof Yjs;

/** The field of each version. It holds a word, a list of words or a set of words. */
export const TAG_FIELDS = ['tag', 'labels', 'tags'] as const;

export interface Device {
  readonly store: Notebook;
  readonly version: number;
  isOnline: boolean;
}

export interface World {
  readonly code: Package;
  readonly network: Testing.Network;
  readonly devices: Device[];
  /** Another store, for copies. */
  readonly elsewhere: Notebook;
  /** The `error` events. */
  readonly errors: unknown[];
}

export async function openWorld(code: Package, seed: number, versions: readonly number[]): Promise<World> {
  const { defineCollection, defineSchema, typed } = code;
  const options = [
    {},
    { upgrade: { labels: { tag: (tag: string) => [tag] } } },
    {
      upgrade: { tags: { labels: (labels: string[]) => new Set(labels), tag: (tag: string) => new Set([tag]) } },
      defaults: { tags: new Set() },
    },
  ];
  const notes = defineCollection(typed<object>(), { docs: { body: code.yjs } });
  const schemaOf = (version: number) =>
    defineSchema({
      collections: { notes, tagged: defineCollection(typed<object>(), options[version] as never) },
    }) as never;
  const network = code.createNetwork({ seed, delay: 1 });
  const devices: Device[] = [];
  const errors: unknown[] = [];
  for (const version of versions) {
    const store = (await network.add(undefined, { schema: schemaOf(version) })) as unknown as Notebook;
    store.addEventListener('error', ({ error }) => errors.push(error));
    devices.push({ store, version, isOnline: true });
  }
  const elsewhere = await code.GossipStore.open(`elsewhere ${seed}`, {
    storage: 'memory',
    relays: [],
    schema: schemaOf(0),
  });
  return { code, network, devices, elsewhere: elsewhere as unknown as Notebook, errors };
}

export function setOnline({ network, devices }: World, device: Device, isOnline: boolean): void {
  if (device.isOnline === isOnline) return;
  device.isOnline = isOnline;
  if (!isOnline) network.cut(device.store);
  else for (const other of devices) if (other.isOnline && other !== device) network.link(device.store, other.store);
}

/** Checks that an action makes no device write. */
export async function expectNoEvent(
  { code, devices }: World,
  invariant: string,
  action: () => Promise<unknown>,
): Promise<void> {
  const own = () =>
    Promise.all(devices.map(async ({ store }) => (await code.vector(store)).filter(({ by }) => by === store.me)));
  const before = await own();
  await action();
  checkEqual(await own(), before, invariant);
}

export function check(holds: unknown, invariant: string): void {
  if (!holds) throw new Error(`violated: ${invariant}`);
}

export function checkEqual(actual: unknown, expected: unknown, invariant: string): void {
  const [ours, theirs] = [actual, expected].map((value) => JSON.stringify(value));
  check(ours === theirs, `${invariant}\n  is     ${ours}\n  should ${theirs}`);
}
