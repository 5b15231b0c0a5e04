/**
 * Laws of rows. They need no model of the merge rules, so they also hold where those rules
 * are wrong. Each story has rows of its own, and crosses the thresholds of the engine: long values,
 * long batches, defaults, counters, a month away, and garbage collection.
 */
import type * as Testing from '@gossipstore/core/testing';
import { Dice } from '../../../scripts/random.mjs';
import { MEMBERS, Story } from './story.js';
import { FRAME, World } from './world.js';

/** Without concurrent writes, undo returns to the state before, and redo to the state after. */
export function checkUndo(testing: typeof Testing, seed: number, count: number): Promise<number> {
  return runStories(testing, seed, count, async (story, dice) => {
    const [first, tab] = [dice.pick(MEMBERS), dice.pick([...MEMBERS, FRAME])];
    for (let steps = dice.below(12); steps > 0; steps -= 1) {
      await (dice.chance(0.15) ? story.writeInLongBatch(first) : story.step(first));
    }
    await story.settle();
    const states = [await story.state(tab)];
    for (let [steps, at] = [60, 0]; steps > 0; steps -= 1) {
      if (dice.chance(0.02)) await story.stayAway();
      const direction = dice.pick(['step', 'step', 'step', 'undo', 'undo', 'redo'] as const);
      if (direction === 'step') {
        await (dice.chance(0.1) ? story.writeInLongBatch(tab) : story.step(tab));
        states.splice(++at, states.length, await story.state(tab));
      } else if (states[at + (direction === 'undo' ? -1 : 1)]) {
        at += direction === 'undo' ? -1 : 1;
        const result = await story.reverse(tab, direction);
        story.expect(await story.state(tab), states[at], `the state after ${direction}`);
        story.expect(result, { outcome: 'complete', kept: [] }, `the result of ${direction}`);
      }
    }
  });
}

/** Without concurrent writes, a restore reads like its backup, whatever was restored before. */
export function checkRestore(testing: typeof Testing, seed: number, count: number): Promise<number> {
  return runStories(testing, seed, count, async (story, dice) => {
    const backups: { file: Blob; state: unknown }[] = [];
    for (let rounds = 3; rounds > 0; rounds -= 1) {
      const tab = dice.pick(MEMBERS);
      const { store } = story.tab(tab);
      const read = async () => [await story.state(tab), await store.get(story.name)];
      for (let steps = 8; steps > 0; steps -= 1) {
        if (dice.chance(0.5)) backups.push({ file: await store.export(), state: await read() });
        for (let writes = dice.below(4); writes > 0; writes -= 1) await story.step(tab);
        if (dice.chance(0.05)) await story.writeInLongBatch(tab);
        if (dice.chance(0.05)) await story.stayAway();
        await story.count(tab);
        const backup = dice.chance(0.5) && dice.pick(backups);
        if (!backup) continue;
        story.log.push(`${tab} restores backup ${backups.indexOf(backup)} of ${backups.length}`);
        await store.restore(backup.file);
        story.expect(await read(), backup.state, 'the state after a restore');
      }
      await story.settle();
    }
  });
}

/**
 * A written value is shown, is listed as a conflict, or was replaced by somebody who had it. An
 * undo reverses the last step, or says what has stayed.
 */
export function checkNothingLost(testing: typeof Testing, seed: number, count: number): Promise<number> {
  return runStories(testing, seed, count, async (story, dice) => {
    const check = async () => {
      await story.settle();
      const lost = await story.lost(dice.pick(MEMBERS));
      story.expect(lost.join(', '), '', 'the list of lost values');
    };
    for (let steps = 1; steps <= 40; steps += 1) {
      const [tab, other] = [dice.pick(MEMBERS), dice.pick(MEMBERS)];
      const roll = dice.below(100);
      if (roll < 14 && tab !== other) await story.meet(tab, other);
      else if (roll < 22) await story.undoLastStep(tab);
      else if (roll < 25) await story.stayAway();
      else if (roll < 33) await story.saveOldRow(tab);
      else if (roll < 38) await story.writeInLongBatch(tab);
      else await story.step(tab);
      if (steps % 10 === 0) await check();
    }
  });
}

async function runStories(
  testing: typeof Testing,
  seed: number,
  count: number,
  tell: (story: Story, dice: Dice) => Promise<void>,
): Promise<number> {
  const dice = new Dice(seed);
  const world = new World(testing, `laws ${seed}`, [], dice);
  await world.open();
  let checks = 0;
  for (let n = 0; n < count; n += 1) {
    const story = new Story(world, `s${n}`, dice);
    await tell(story, dice).catch((error) => {
      throw new Error(`story ${n}: ${error}\n${story.log.join('\n')}`);
    });
    checks += story.checks;
    await story.end();
  }
  if (world.errors.length > 0) throw world.errors[0];
  await world.close();
  return checks;
}
