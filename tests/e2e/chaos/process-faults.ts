// The faults that strike members in Node, their lines and their relays. Each ends before it
// resolves.
import { cpSync, existsSync, readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import type { LineFault } from '../line.ts';
import type { Relay } from '../world.ts';
import type { Member } from './member.ts';
import type { Run } from './run.ts';

export type Fault = (run: Run, member: Member) => Promise<unknown>;

/** How long a member waits to hear that its writes are safe, before the fault is left out. */
const SAFE_TIMEOUT_MS = 8_000;

const DAY_MS = 86_400_000;
const CLOCK_SKEWS_MS = [0, 0, 2_000, -2_000, 600_000, -600_000, 2 * DAY_MS, -2 * DAY_MS];

export const LINE_FAULTS = {
  cut: onLines('cut', 3_000),
  stall: onLines('stall', 4_000),
  blackHole: onLines('blackHole', 300),
  halfClose: onLines('halfClose', 500),
  flipBits: onLines('flipBits', 2_000),
};

export const RELAY_DISK_FAULTS = {
  relayBackup: restartRelay(({ folder }) => copy(folder, backupOf(folder))),
  relayRestore: restartRelay(({ folder }) => copy(backupOf(folder), folder)),
  relayWipe: restartRelay(({ folder }, run) => {
    for (const name of run.dice.chance(0.5) ? readdirSync(folder) : ['mailboxes']) remove(join(folder, name));
  }),
};

export const relayKill = restartRelay(() => {});

export const relayFreeze: Fault = (run) => freeze(run, run.dice.pick(run.relays));

export const skewClock: Fault = (run, member) => member.skewClock(run.dice.pick(CLOCK_SKEWS_MS));

export async function kill(run: Run, member: Member): Promise<void> {
  await member.kill();
  await run.pause(1_000);
  await member.start();
}

export async function freeze(run: Run, process: Pick<Member, 'signal'>): Promise<void> {
  process.signal('SIGSTOP');
  await run.pause(4_000);
  process.signal('SIGCONT');
}

/** Kills a member and deletes its folder, as soon as it says that its writes are safe. */
export function destroyAfter(signal: string): Fault {
  return async (run, member) => {
    await member.call('pause');
    if (!(await member.endsWithin(SAFE_TIMEOUT_MS, 'untilSafe', signal))) return member.call('run');
    await member.kill();
    remove(member.directory);
    run.count('destroyed');
    return member.start();
  };
}

/** Copies the folder of a closed store, in half of the cases with writes that nobody else has. */
export async function backUp(run: Run, member: Member): Promise<void> {
  if (run.dice.chance(0.5)) for (const line of member.lines) line.cut();
  await run.pause(1_500);
  await member.call('pause');
  await member.call('close');
  await member.kill();
  copy(member.directory, backupOf(member.directory));
  for (const line of member.lines) line.restore();
  await member.start();
}

/** Gives a member whose writes are safe the backup of `source`. */
export async function restore(run: Run, member: Member, source: Member = member): Promise<void> {
  await member.call('pause');
  if (!(await member.endsWithin(SAFE_TIMEOUT_MS, 'syncedWithPeer'))) return member.call('run');
  await member.kill();
  copy(backupOf(source.directory), member.directory);
  run.count('restored');
  await member.start();
}

function onLines(fault: LineFault, msMax: number): Fault {
  return async (run, member) => {
    const lines = run.dice.chance(0.6) ? member.lines : [run.dice.pick(member.lines)];
    for (const line of lines) line.inject(fault, run.dice);
    await run.pause(msMax);
    for (const line of lines) line.restore();
  };
}

function restartRelay(changeDisk: (relay: Relay, run: Run) => void): Fault {
  return async (run) => {
    const relay = run.dice.pick(run.relays);
    await relay.kill();
    changeDisk(relay, run);
    await run.pause(1_500);
    await relay.start();
  };
}

function backupOf(folder: string): string {
  return `${folder}-backup`;
}

function copy(from: string, to: string): void {
  if (!existsSync(from)) return;
  remove(to);
  cpSync(from, to, { recursive: true });
}

function remove(folder: string): void {
  rmSync(folder, { recursive: true, force: true });
}
