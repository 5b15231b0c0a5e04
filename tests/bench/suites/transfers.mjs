import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { setTimeout } from 'node:timers/promises';
import { openLine } from '../harness/line.mjs';
import { lower, OURS } from '../harness/rows.mjs';
import { inLaboratory, lossyLines, requireNamespaces, TIMEOUT_MS, WARMUP_MS } from './networks/laboratory.mjs';

export const title = 'Long transfers';
export const description = `A new device gets 2,000 random values of 10,000 bytes, at 6 MB a second with a round trip of
100 ms, unless the row names another. *HTTP* moves them as one file, and neither encrypts nor stores it. The upload is one file. The
gallery reads 120 photos of 60 KB at once, at 1 Mbit/s. The member is in another home of
[the laboratory](#real-networks), and its time counts from the first contact.`;
export const parts = ['package', 'relay'];

const VALUE_BYTES = 10_000;
const PHOTO_BYTES = 60_000;
const STORES = 20;

export async function measure(harness) {
  requireNamespaces();
  const count = harness.scale(2_000, 10);
  const site = await harness.serve('transfers/page.mjs');
  const line = await openLine(harness, (await harness.startMailboxRelay()).port);
  const relays = [`ws://127.0.0.1:${line.port}`];
  const invitation = await harness.callOnce(site, 'publish', { args: [count, VALUE_BYTES, relays] });
  const file = `http://127.0.0.1:${await line.addPort(await serveBytes(harness, count * VALUE_BYTES))}`;
  const photos = harness.scale(120, 4);
  const gallery = await harness.callOnce(site, 'publishPhotos', { args: [photos, PHOTO_BYTES, relays] });
  const call = (roundTripMs, bitsPerSecond, name, ...args) => {
    Object.assign(line, { bitsPerSecond, roundTripMs });
    return harness.callOnce(site, name, { args });
  };

  const ways = {
    post: () => call(100, 48e6, 'post', file, count * VALUE_BYTES),
    upload: () => call(100, 48e6, 'upload', count, VALUE_BYTES, relays),
    gallery: () => call(100, 1e6, 'writeBesidePhotos', gallery, photos, relays),
    change: () => call(100, 48e6, 'changeWithoutSockets', STORES, relays),
    member: () => fromMember(harness, count, 0),
    lossy: () => fromMember(harness, count, 1),
  };
  for (const ms of [100, 300, 500]) {
    ways[`HTTP ${ms}`] = () => call(ms, 48e6, 'download', file);
    ways[`mailbox ${ms}`] = () => call(ms, 48e6, 'join', invitation, count, relays);
  }
  const { seconds } = await harness.rounds('20 MB', 3, Object.keys(ways), async (way) => ({
    seconds: (await ways[way]()) ?? Number.POSITIVE_INFINITY,
  }));
  const besideHttp = (name, way, http) =>
    lower(name, 's', { [OURS]: seconds[way], HTTP: seconds[http] }, { rival: 'HTTP' });
  return [
    besideHttp('20 MB from a mailbox', 'mailbox 100', 'HTTP 100'),
    besideHttp('the same at 300 ms', 'mailbox 300', 'HTTP 300'),
    besideHttp('the same at 500 ms', 'mailbox 500', 'HTTP 500'),
    besideHttp('20 MB to a mailbox', 'upload', 'post'),
    besideHttp('20 MB from a member', 'member', 'HTTP 100'),
    lower('the same at 1 % loss', 's', seconds.lossy, { limit: 20 }),
    lower('a small write beside a gallery', 's', seconds.gallery, { limit: 2 }),
    lower('a change without WebSockets, in one of 20 stores', 's', seconds.change, { limit: 3 }),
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

/** Serves so many random bytes, and reads any upload. Returns the port. */
async function serveBytes(harness, length) {
  const body = randomBytes(length);
  const server = createServer((request, response) => {
    const answer = () =>
      response.writeHead(200, { 'access-control-allow-origin': '*' }).end(request.method === 'GET' ? body : '');
    request.resume().on('end', answer);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  harness.defer(() => server.close());
  return server.address().port;
}
