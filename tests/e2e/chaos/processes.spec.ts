// Members in Node processes write while they, their lines and their relays fail.
import { expect } from '@playwright/test';
import { SAFE_SIGNALS, type State } from './history.ts';
import { Member } from './member.ts';
import {
  backUp,
  destroyAfter,
  type Fault,
  freeze,
  kill,
  LINE_FAULTS,
  RELAY_DISK_FAULTS,
  relayFreeze,
  relayKill,
  restore,
  skewClock,
} from './process-faults.ts';
import { HEALING, type Run, test } from './run.ts';

const { cut, stall, halfClose, flipBits } = LINE_FAULTS;

test('processes are killed and frozen, lines and relays fail @seeded', async ({ run }) => {
  const members = await setUp(run);
  const faults = { ...LINE_FAULTS, ...RELAY_DISK_FAULTS, skewClock, kill, freeze, relayKill, relayFreeze };
  await Promise.all(members.map((member) => member.start()));
  await run.repeat(async () => {
    const member = run.dice.pick(members);
    const other = run.dice.pick(members.filter((other) => other !== member));
    await Promise.all([run.pickFault(faults)(run, member), run.pickFault(LINE_FAULTS)(run, other)]);
    await run.pause(800);
  });
  await healAndVerify(run, members);
});

test('devices are destroyed as soon as their writes are said to be safe @seeded', async ({ run }) => {
  const members = await setUp(run);
  const destructions = Object.fromEntries(SAFE_SIGNALS.map((signal) => [signal, destroyAfter(signal)]));
  await Promise.all(members.map((member) => member.start()));
  await run.repeat(async () => {
    const member = run.dice.pick(members);
    const fault = run.pickFault({ cut, stall, halfClose, flipBits, relayKill })(run, member);
    await run.pause(800);
    await Promise.all([fault, run.pickFault(destructions)(run, member)]);
  });
  await healAndVerify(run, members);
});

test('folders are restored from backups and cloned @seeded', async ({ run }) => {
  const members = await setUp(run);
  const clone: Fault = (run, member) => restore(run, member, run.dice.pick(members));
  await Promise.all(members.map((member) => member.start().then(() => backUp(run, member))));
  await run.repeat(async () => {
    await run.pickFault<Fault>({ cut, backUp, restore, clone })(run, run.dice.pick(members));
    await run.pause(800);
  });
  await healAndVerify(run, members);
});

test('members are never online together, and mailboxes fail @seeded', async ({ run }) => {
  const members = await setUp(run);
  const faults = { cut, stall, halfClose, flipBits, ...RELAY_DISK_FAULTS, skewClock, relayKill };
  await run.repeat(async () => {
    const member = run.dice.pick(members);
    await member.start();
    await run.pause(1_500);
    await run.pickFault(faults)(run, member);
    if (run.dice.chance(0.5)) await member.call('pause').then(() => member.call('close'));
    await member.kill();
  });
  // One round of visits brings everything to the mailboxes, and a second one to everybody.
  for (const member of members) await visit(run, member);
  const states: State[] = [];
  for (const member of members) states.push(await visit(run, member, true));
  run.verify(historyOf(members), states);
});

/** Starts one or two relays, and returns three to five members. */
async function setUp(run: Run): Promise<Member[]> {
  for (let left = 1 + run.dice.below(2); left > 0; left -= 1) await run.addRelay();
  const members: Member[] = [];
  for (let left = 3 + run.dice.below(3); left > 0; left -= 1) members.push(await addMember(run, members.length));
  return members;
}

async function addMember(run: Run, slot: number): Promise<Member> {
  const member = new Member(slot, await run.addLines(), run.folder, run.dice);
  run.defer(() => member.kill());
  return member;
}

/** Checks the members, and a newcomer who gets everything from the mailboxes. */
async function healAndVerify(run: Run, members: Member[]): Promise<void> {
  await Promise.all(members.map((member) => member.call('pause')));
  await run.agreedStates(() => Promise.all(members.map((member) => member.call('state'))));
  for (const member of members) await untilSaved(run, member);
  // A mailbox may have brought writes of a device that no longer exists.
  const states = await run.agreedStates(() => Promise.all(members.map((member) => member.call('state'))));
  for (const member of members) await untilSaved(run, member);
  await Promise.all(members.map((member) => member.kill()));
  const newcomer = await addMember(run, members.length);
  states.push(await visit(run, newcomer, true));
  run.verify(historyOf([...members, newcomer]), states);
}

/** Opens a member's store until it is in sync with all mailboxes, and returns its state. */
async function visit(run: Run, member: Member, readsFiles = false): Promise<State> {
  await member.open();
  await untilSaved(run, member);
  const [state] = await run.agreedStates(async () => [await member.call('state')]);
  if (readsFiles) await member.call('readFiles');
  await member.call('close');
  await member.kill();
  return state as State;
}

async function untilSaved(run: Run, member: Member): Promise<void> {
  const saved = { mailboxes: run.relays.map(() => ({ state: 'saved' })), files: { pending: 0 } };
  await expect.poll(() => member.call('status'), HEALING).toMatchObject(saved);
}

function historyOf(members: Member[]) {
  return members.flatMap(({ history }) => history);
}
