import { higher, lower, OURS } from '../harness/rows.mjs';

export const title = 'The API in a page';
export const description = `100,000 keys in memory, and 5,000 stored cards with React. Batches are slower than
those of Yjs, which only keeps a reference to each object. GossipStore encodes the object at once, so that a later
change of it has no effect, and hashes it, so that no member can change it unnoticed.`;
export const parts = ['package', 'relay'];

export async function measure(harness) {
  return [...(await measureKeys(harness)), ...(await measureCards(harness))];
}

async function measureKeys(harness) {
  const origin = await harness.serve('api/memory.mjs');
  const rates = await harness.rounds('keys in memory', 5, [OURS, 'Yjs'], (name) =>
    harness.callOnce(origin, 'measureRates', { args: [name, harness.scale(100_000, 1_000)] }),
  );
  return Object.entries(rates).map(([what, samples]) => higher(what, 'keys/s', samples, { rival: 'Yjs' }));
}

async function measureCards(harness) {
  const origins = await harness.serveEach({ [OURS]: 'api/gossipstore.jsx', SyncedStore: 'api/yjs.jsx' });
  const query = `?cards=${harness.scale(5_000, 50)}`;
  const contexts = {};
  for (const [name, origin] of Object.entries(origins)) {
    contexts[name] = await harness.newContext();
    await harness.callOnce(origin + query, 'fill', { context: contexts[name] });
  }
  const { opening } = await harness.rounds('stored cards', 5, Object.keys(origins), async (name) => ({
    opening: await harness.callOnce(origins[name] + query, 'timeToAllPainted', { context: contexts[name] }),
  }));

  const url = `${origins[OURS]}${query}&relay=${await harness.startRelay()}`;
  const reader = await harness.openTab(url, contexts[OURS]);
  const writer = await harness.openTab(`${url}#${await reader.call('invite')}`);
  for (const tab of [reader, writer]) await tab.call('timeToAllPainted');
  const { remoteEdit, domEdit } = await harness.rounds('edits', 20, [OURS], async (_, round) => {
    const text = `Renamed ${round}`;
    const [paintedAt, writtenAt] = await Promise.all([reader.call('titlePainted', text), writer.call('rename', text)]);
    return { remoteEdit: paintedAt - writtenAt, domEdit: await reader.call('timeDomEdit', `Changed ${round}`) };
  });
  return [
    lower('stored cards, from navigation to painted', 'ms', opening, { rival: 'SyncedStore' }),
    lower('from an edit of a card in another browser to painted', 'ms', remoteEdit),
    lower('of that, painting a change of the DOM', 'ms', domEdit),
  ];
}
