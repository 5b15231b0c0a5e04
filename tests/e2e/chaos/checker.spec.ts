// The checker finds errors that are planted into the result of a real run.
import { GossipStore } from '@gossipstore/core';
import { connect } from '@gossipstore/core/testing';
import { expect, test } from '@playwright/test';
import { check } from './checker.ts';
import type { Entry, Invocation, OperationKind, State } from './history.ts';
import { schema, Workload } from './workload.mjs';

const history: Entry[] = [];
const states: State[] = [];

const OPERATIONS: OperationKind[] = [
  'append',
  'remove',
  'add',
  'transact',
  'reply',
  'push',
  'overwrite',
  'type',
  'edit',
  'like',
  'insert',
  'discard',
  'attach',
  'expire',
  'restore',
];

/** Returns an operation whose effect no other one has removed. */
function operationOf(kind: OperationKind): Required<Invocation> | undefined {
  const invocations = history.filter((entry) => entry.type === 'invoke') as Required<Invocation>[];
  return invocations.find((it) => it.kind === kind && !invocations.some(({ key }) => key === `append/${it.id}`));
}

type Plant = (state: State, operation: Required<Invocation>, history: Entry[]) => unknown;

const add = ({ stored }: State, key: string, amount: number) => (stored[key] = Number(stored[key]) + amount);

const ERRORS: [violation: string, operation: OperationKind, plant: Plant][] = [
  ['write-lost', 'append', ({ stored }, { id }) => delete stored[`append/${id}`]],
  ['write-lost', 'add', (state, { key, digit }) => add(state, key, -(4 ** digit))],
  ['write-lost', 'transact', ({ stored }, { id }) => [0, 1, 2].map((part) => delete stored[`part/${id}/${part}`])],
  ['write-lost', 'reply', ({ stored }, { id }) => delete stored[`thread/${id}`]],
  ['write-lost', 'push', ({ stored }, { key }) => (stored[key] = [])],
  ['write-lost', 'overwrite', ({ stored }, { id }) => (stored[`order/${id}`] = 'first')],
  ['write-lost', 'type', ({ tokens }, { id }) => tokens.splice(tokens.indexOf(id), 1)],
  ['write-lost', 'edit', ({ rows }, { key, id }) => delete rows[key]?.[id]],
  ['write-lost', 'insert', ({ rows }, { id }) => (rows[`inserted/${id}`] = { n: 1 })],
  ['write-lost', 'attach', ({ stored }, { id }) => delete stored[`file/${id}`]],
  ['write-lost', 'expire', ({ stored }, { id }) => delete stored[`lasting/${id}`]],
  ['write-lost', 'restore', ({ stored }, { id }) => delete stored[`restored/${id}`]],
  ['not-expired', 'expire', ({ stored }, { id }) => (stored[`brief/${id}`] = 1)],
  ['applied-twice', 'like', ({ rows }, { key, digit }) => (rows[key] = { sum: 2 * 4 ** digit })],
  ['delete-undone', 'discard', ({ rows }, { key }) => (rows[key] = {})],
  ['view-differs', 'edit', ({ latestRows }) => latestRows.shown.reverse()],
  ['applied-twice', 'add', (state, { key, digit }) => add(state, key, 4 ** digit)],
  ['applied-twice', 'push', ({ stored }, { key, id }) => (stored[key] as string[]).push(id)],
  ['applied-twice', 'type', ({ tokens }, { id }) => tokens.push(id)],
  ['delete-undone', 'remove', ({ stored }, { key }) => (stored[key] = {})],
  ['damaged', 'append', ({ stored }, { id }) => (stored[`append/${id}`] = { id, isIntact: false })],
  ['invented', 'append', ({ stored }) => (stored['append/nobody.1'] = {})],
  ['invented', 'add', (state, { key }) => add(state, key, 4 ** 20)],
  ['invented', 'push', ({ stored }, { key }) => (stored[key] as string[]).push('nobody.1')],
  ['invented', 'type', ({ tokens }) => tokens.push('nobody.1')],
  ['transaction-in-part', 'transact', ({ stored }, { id }) => delete stored[`part/${id}/1`]],
  ['effect-without-cause', 'reply', ({ stored }, { id }) => (stored[`thread/${id}`] = { to: 'thread/none' })],
  ['members-differ', 'append', ({ stored }) => (stored.extra = 1)],
  ['view-differs', 'append', ({ views }) => Object.assign(views['append/'] ?? {}, { 'append/stale': 1 })],
  ['change-missed', 'append', ({ mirror }) => (mirror.stale = 1)],
  ['size-differs', 'append', (state) => (state.size += 1)],
  ['documents-differ', 'type', ({ tokens }) => tokens.reverse().push('x')],
  [
    'view-goes-back',
    'add',
    ({ actor }, _, log) => log.push({ type: 'anomaly', actor, kind: 'view-goes-back', about: '' }),
  ],
  ['unexpected-error', 'add', ({ actor }, _, log) => log.push({ type: 'error', actor, code: 'Internal', message: '' })],
  [
    'unexpected-error',
    'type',
    ({ actor }, _, log) => log.push({ type: 'error', actor, code: 'Superseded', message: '' }),
  ],
];

// The tests share one run.
test.describe.configure({ mode: 'default' });

test.beforeAll(async () => {
  const secret = crypto.getRandomValues(new Uint8Array(32));
  const options = { schema, secret, storage: 'memory', relays: [] } as const;
  const ada = await GossipStore.open('ada', options);
  const ben = await GossipStore.join(await ada.link({ withoutRelays: true }), { ...options, name: 'ben' });
  const stores = [ada, ben] as const;
  await connect(...stores);
  const log = (entries: Entry[]) => history.push(...entries);
  const workloads = await Promise.all(
    stores.map((store, slot) =>
      Workload.start(store, { actor: store.name, slot, list: store.name, firstAddition: 0, seed: slot }, log),
    ),
  );
  for (const workload of workloads) workload.run();
  await expect.poll(() => OPERATIONS.every(operationOf), { intervals: [100] }).toBe(true);
  await Promise.all(workloads.map((workload) => workload.pause()));
  await Promise.all(stores.map((store) => store.synced()));
  await Promise.all(workloads.map((workload) => workload.readFiles()));
  states.push(...(await Promise.all(workloads.map((workload) => workload.state()))));
  await Promise.all(stores.map((store) => store.close()));
});

test('accepts a run without faults', () => {
  expect(check(history, states)).toEqual([]);
});

for (const [violation, kind, plant] of ERRORS) {
  test(`finds ${violation} after ${kind}`, () => {
    const spoiled = structuredClone({ history, states });
    plant(spoiled.states[0] as State, operationOf(kind) as Required<Invocation>, spoiled.history);
    expect(check(spoiled.history, spoiled.states).map(({ kind }) => kind)).toContain(violation);
  });
}
