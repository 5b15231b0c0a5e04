import { mkdtempSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { lower, processorLimit } from '../harness/rows.mjs';
import { median } from '../harness/statistics.mjs';

export const title = 'Accounts';
export const description = `An account with 50 stores of one entry each, and a relay on the same machine. A new device
signs in with the phrase, which includes loading the engine. It then signs the others out, without having opened a store
before. Encryption is measured with a disconnected store of 100,000 entries as in *Durable storage*, in an account with
and one without \`encrypt\`. The browser is restarted before opening, which includes unlocking.`;
export const parts = ['package', 'relay'];

const PLAIN = 'plain';
const ENCRYPTED = 'encrypted';

/** The most that encryption may add to a time, in percent. */
const COST_MAX = 20;

export async function measure(harness) {
  const origin = await harness.serve('accounts/page.mjs');
  const { port } = await harness.startMailboxRelay();
  const url = `${origin}?relay=ws://127.0.0.1:${port}`;
  return [...(await measureStores(harness, url)), ...(await measureEncryption(harness, url))];
}

async function measureStores(harness, url) {
  const count = harness.scale(50, 3);
  const times = await harness.rounds('signing in, and signing others out', 5, [PLAIN], async () => {
    const phrase = await harness.callOnce(url, 'createWithStores', { args: [count] });
    const tab = await harness.openTab(url);
    const signIn = await tab.call('timeToSignIn', phrase, count);
    return { signIn, lockOut: await tab.call('timeToSignOutOthers', phrase, count).finally(tab.close) };
  });
  return [
    lower('signing in, until the list of stores is shown', 'ms', times.signIn[PLAIN], processorLimit(2_000)),
    lower('signing others out of all stores', 'ms', times.lockOut[PLAIN], processorLimit(10_000)),
  ];
}

async function measureEncryption(harness, url) {
  const count = harness.scale(100_000, 200);
  const filled = {};

  /** Starts a browser for `work`, and closes it while the page is open, as a user would. */
  const visit = async (profile, work) => {
    const context = await harness.newContext(profile);
    // A browser is busy just after its start.
    await setTimeout(harness.scale(500, 0));
    return work(await harness.openTab(url, context)).finally(() => context.close());
  };

  const written = await harness.rounds('writing', 7, [PLAIN, ENCRYPTED], (kind) => {
    const profile = mkdtempSync(join(harness.folder, 'profile-'));
    return visit(profile, async (tab) => {
      filled[kind] = { profile, phrase: await tab.call('createWithStore', kind === ENCRYPTED) };
      const single = await tab.call('timeToWriteEach', harness.scale(500, 10));
      const all = await tab.call('timeToWriteAll', count);
      // An idle store writes its pages, which the next opening reads.
      await setTimeout(harness.scale(5_000, 0));
      return { single, all };
    });
  });
  const opened = await harness.rounds('opening', 9, [PLAIN, ENCRYPTED], (kind) =>
    visit(filled[kind].profile, (tab) => tab.call('timesToRead', filled[kind].phrase, count)),
  );
  return [
    ...costRows('opening until the first read', opened.first),
    ...costRows('opening until all values are read', opened.all),
    ...costRows('500 single writes, each awaited', written.single),
    ...costRows('writing all entries at once', written.all),
  ];
}

function costRows(what, samples) {
  const cost = 100 * (median(samples[ENCRYPTED]) / median(samples[PLAIN]) - 1);
  return [
    lower(`${what}: without encryption`, 'ms', samples[PLAIN]),
    lower(`${what}: added by encryption`, '%', cost, { limit: COST_MAX }),
  ];
}
