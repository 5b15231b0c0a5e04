import { readFileSync } from 'node:fs';
import { Agent, request } from 'node:http';
import { setTimeout } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { PACKAGE_DIST } from '../../../scripts/paths.mjs';
import { lower } from '../harness/rows.mjs';

export const title = 'Members and public links';
export const description = `The package in Node, with a real relay on Linux. A removal counts until the mailbox has the log
and the new key. The *visitors* are the poll of one real visitor, sent again as often as 5,000 would, over 50 connections.`;
export const parts = ['package', 'relay'];

const POLL_SECONDS = 10;

export async function measure(harness) {
  const { GossipStore } = await import(pathToFileURL(`${PACKAGE_DIST}/index.js`));
  const { addMember } = await import(pathToFileURL(`${PACKAGE_DIST}/adapters/testing.js`));
  const relay = await harness.startMailboxRelay();
  const owner = await GossipStore.open('members', { relays: [`ws://127.0.0.1:${relay.port}`] });
  harness.defer(() => owner.close());
  await owner.set('key', 'value');
  const ids = [];
  while (ids.length < harness.scale(104, 10)) {
    const member = await addMember(owner, { name: `Member ${ids.length}` });
    ids.push(member.me);
    await member.close();
  }
  const link = await owner.link({ public: true });
  await owner.synced();

  const times = [];
  for (const id of ids.slice(0, 5)) {
    const start = process.cpuUsage();
    await owner.members.remove(id);
    await owner.synced();
    const { user, system } = process.cpuUsage(start);
    times.push((user + system) / 1_000);
  }
  const poll = await recordPoll(() => GossipStore.join(link, { name: 'visitor' }));
  return [
    lower('a removal among 100 members: processor time', 'ms', times.sort((a, b) => a - b)[2]),
    lower('the poll of a visitor', 'bytes', poll.length),
    lower('5,000 visitors: processor of the relay', '% of a core', await serve(relay, poll, harness.scale(5_000, 500))),
  ];
}

/** Returns the request that a visitor sends when it has read everything. */
async function recordPoll(open) {
  const { fetch } = globalThis;
  const visitor = await open();
  await visitor.synced();
  await setTimeout(1_000);
  const poll = await new Promise((resolve) => {
    globalThis.fetch = (url, options) => {
      resolve(Uint8Array.from(options.body));
      return fetch(url, options);
    };
  });
  globalThis.fetch = fetch;
  await visitor.close();
  return poll;
}

/**
 * Sends the polls of so many visitors for one interval. Returns the relay's share of a core, in
 * percent.
 */
async function serve({ port, pid }, poll, visitors) {
  const ticks = () =>
    readFileSync(`/proc/${pid}/stat`, 'utf8')
      .split(' ')
      .slice(13, 15)
      .reduce((sum, n) => sum + Number(n), 0);
  const agent = new Agent({ keepAlive: true, maxSockets: 50 });
  const send = () =>
    new Promise((resolve, reject) => {
      const onAnswer = (answer) =>
        answer
          .resume()
          .on('end', () => (answer.statusCode === 200 ? resolve() : reject(new Error(`status ${answer.statusCode}`))));
      request(`http://127.0.0.1:${port}/mailbox`, { method: 'POST', agent }, onAnswer).on('error', reject).end(poll);
    });
  const before = ticks();
  await Promise.all(
    Array.from({ length: visitors }, (_, n) => setTimeout((n * POLL_SECONDS * 1_000) / visitors).then(send)),
  );
  agent.destroy();
  return (ticks() - before) / POLL_SECONDS;
}
