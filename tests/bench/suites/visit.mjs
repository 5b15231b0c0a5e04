import { openLine } from '../harness/line.mjs';
import { lower, OURS } from '../harness/rows.mjs';
import { addressOf, CONTENDERS, originOf, serveRows, serveSites } from './start/sites.mjs';

export const title = 'The first visit';
export const description = `A slow phone follows an invitation, and shows 50 of 200 rows from the mailbox. The line has
1.6 Mbit/s and a round trip of 150 ms, and each new connection takes two more. The processor is throttled four times,
and the cache is empty. Vite builds the pages, which are sent with Brotli. The rivals fetch their rows as one file from
a second server, and have a title only then. [The size of the download](../choose.md#the-size-of-the-download) explains the bytes.`;
export const parts = ['package', 'relay'];

export async function measure(harness) {
  const sites = await serveSites(harness);
  const rows = await serveRows(harness, 200);
  const line = await openLine(harness, (await harness.startMailboxRelay()).port);
  const args = [`${originOf(rows)}/rows.json`, 1, { relays: [`ws://127.0.0.1:${line.port}`] }];
  const invitation = await harness.callOnce(originOf(sites[OURS]), 'publish', { args });
  const files = originOf(await line.addPort(rows));
  Object.assign(line, { bitsPerSecond: harness.scale(1.6e6, 1e8), roundTripMs: 150 });

  const visits = await harness.rounds('first visits', 5, CONTENDERS, async (name) => {
    const context = await harness.newContext();
    const page = await context.newPage();
    await (await context.newCDPSession(page)).send('Emulation.setCPUThrottlingRate', { rate: 4 });
    line.down = 0;
    await page.goto(addressOf(await line.addPort(sites[name]), { source: name === OURS ? invitation : files }));
    const { shownAt, titledAt } = await page.evaluate(() => window.loaded.firstRows());
    const kilobytes = line.down / 1_000;
    await context.close();
    return { seconds: shownAt / 1_000, titleSeconds: titledAt / 1_000, kilobytes };
  });
  return [
    lower('from the link to the title', 's', visits.titleSeconds, { rival: 'Yjs' }),
    lower('from the link to the first rows', 's', visits.seconds, { rival: 'Yjs' }),
    lower('downloaded', 'KB', visits.kilobytes, { limit: 960 }),
  ];
}
