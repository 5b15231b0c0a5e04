import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { setTimeout } from 'node:timers/promises';
import { openLine } from '../harness/line.mjs';
import { lower, OURS } from '../harness/rows.mjs';
import { inLaboratory, lossyLines, requireNamespaces, TIMEOUT_MS, WARMUP_MS } from './networks/laboratory.mjs';

export const title = 'Long transfers';
export const description = `A new device gets 2,000 random values of 10,000 bytes, at 6 MB a second with a round trip of
100 ms. *HTTP* fetches them as one file, and neither decrypts nor stores it. The member is in another home of
[the laboratory](#real-networks), and its time counts from the first contact.`;
export const parts = ['package', 'relay'];

const VALUE_BYTES = 10_000;

export async function measure(harness) {
  requireNamespaces();
  const count = harness.scale(2_000, 10);
  const site = await harness.serve('transfers/page.mjs');
  const line = await openLine(harness, (await harness.startMailboxRelay()).port);
  const relays = [`ws://127.0.0.1:${line.port}`];
  const invitation = await harness.callOnce(site, 'publish', { args: [count, VALUE_BYTES, relays] });
  const file = `http://127.0.0.1:${await line.addPort(await serveBytes(harness, count * VALUE_BYTES))}`;
  Object.assign(line, { bitsPerSecond: 48e6, roundTripMs: 100 });

  const ways = {
    HTTP: () => harness.callOnce(site, 'download', { args: [file] }),
    mailbox: () => harness.callOnce(site, 'join', { args: [invitation, count, relays] }),
    member: () => fromMember(harness, count, 0),
    lossy: () => fromMember(harness, count, 1),
  };
  const { seconds } = await harness.rounds('20 MB', 3, Object.keys(ways), async (way) => ({
    seconds: (await ways[way]()) ?? Number.POSITIVE_INFINITY,
  }));
  const besideHttp = (way) => ({ [OURS]: seconds[way], HTTP: seconds.HTTP });
  return [
    lower('20 MB from a mailbox', 's', besideHttp('mailbox'), { rival: 'HTTP' }),
    lower('20 MB from a member', 's', besideHttp('member'), { rival: 'HTTP' }),
    lower('the same at 1 % loss', 's', seconds.lossy, { limit: 20 }),
  ];
}

/** Returns the seconds from the first peer until an empty tab has all values. */
function fromMember(harness, count, lossPercent) {
  return inLaboratory(harness, OURS, async (connect) => {
    const before = (ada) => ada.fill(count).then(() => setTimeout(harness.scale(WARMUP_MS, 0)));
    const { ben } = await connect({ routers: lossyLines(lossPercent), before });
    const doneAt = await ben.waitForEntries(count, TIMEOUT_MS);
    return (doneAt - (await ben.statuses()).find(({ peers }) => peers.length > 0).at) / 1_000;
  });
}

/** Serves so many random bytes. Returns the port. */
async function serveBytes(harness, length) {
  const body = randomBytes(length);
  const server = createServer((_, response) =>
    response.writeHead(200, { 'access-control-allow-origin': '*' }).end(body),
  );
  await once(server.listen(0, '127.0.0.1'), 'listening');
  harness.defer(() => server.close());
  return server.address().port;
}
