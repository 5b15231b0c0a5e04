// Transactions become visible as a whole, whether they arrive through gossip or in a session.
import { expect, test } from '../world.ts';

test.use({ relayOption: '--no-mailboxes' });

const KEYS = Array.from({ length: 50 }, (_, n) => `together/${String(n).padStart(2, '0')}`);
const ROUNDS = 8;

/**
 * A small transaction fits into one gossip message. A large one is fetched in a session of several
 * frames.
 */
for (const { way, padding } of [
  { way: 'gossip', padding: 10 },
  { way: 'a session', padding: 8_000 },
]) {
  test(`a transaction of 50 keys that arrives through ${way} is never partly visible`, async ({ join }) => {
    const [ada, ben] = [await join('Ada'), await join('Ben')];
    await ada.waitForSync(1);
    await ben.waitForSync(1);

    // Ben's page reads all keys over and over, as fast as it can, until the last round has arrived.
    const polling = ben.page.evaluate(
      async ({ keys, last }) => {
        const store = window.gossipstore?.store;
        const snapshots: { rounds: (number | undefined)[]; polls: number }[] = [];
        const channel = new MessageChannel();
        for (let latest = ''; ;) {
          const values = (await store?.getMany(keys)) as ({ round: number } | undefined)[];
          const rounds = [...new Set(values.map((value) => value?.round))];
          if (latest !== JSON.stringify(rounds)) snapshots.push({ rounds, polls: 0 });
          latest = JSON.stringify(rounds);
          (snapshots.at(-1) as { polls: number }).polls += 1;
          if (rounds.length === 1 && rounds[0] === last) return snapshots;
          // Wait for a task, not a microtask, so that incoming messages are processed.
          await new Promise((resolve) => {
            channel.port1.onmessage = resolve;
            channel.port2.postMessage(null);
          });
        }
      },
      { keys: KEYS, last: ROUNDS },
    );
    await ada.page.evaluate(
      async ({ keys, rounds, padding }) => {
        for (let round = 1; round <= rounds; round++) {
          await window.gossipstore?.store.transaction((tx) => {
            for (const key of keys) tx.set(key, { round, padding: 'x'.repeat(padding) });
          });
          // Pause for a frame or two, so that the rounds arrive one by one.
          await new Promise(requestAnimationFrame);
        }
      },
      { keys: KEYS, rounds: ROUNDS, padding },
    );

    const snapshots = await polling;
    for (const { rounds } of snapshots) expect(rounds).toHaveLength(1);
    const rounds = snapshots.map(({ rounds: [round] }) => round ?? 0);
    expect(rounds[0]).toBe(0);
    expect(rounds.at(-1)).toBe(ROUNDS);
    expect([...rounds].sort((a, b) => a - b)).toEqual(rounds);
    expect(snapshots.reduce((sum, { polls }) => sum + polls, 0)).toBeGreaterThan(ROUNDS);
  });
}
