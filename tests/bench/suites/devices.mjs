import { lower } from '../harness/rows.mjs';

export const title = 'A relay for 5,000 devices with 20 stores each';
export const description = `One run on Linux, over loopback and without TLS. The relay requires tokens and keeps mailboxes in a
folder. It shares the machine with its load: 100,000 real native replicas, which need about 10 GB. Each has written once, and
is then idle. It takes about 20 minutes.`;
export const parts = [];

export async function measure(harness) {
  const [load] = await harness.cargoBench('relay', 'load', ['stores']);
  return [
    lower('peak memory', 'MB', load.megabytes, { limit: 1_000 }),
    lower('processor', '% of a core', load.processorPercent),
    lower('stores with an error', 'stores', load.unserved, { limit: 0 }),
    lower('refusals', 'requests', load.refusals, { limit: 0 }),
    lower('the smallest mailbox', 'bytes', load.mailboxBytes),
  ];
}
