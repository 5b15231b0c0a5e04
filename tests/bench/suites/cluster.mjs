import { startClusterServices } from '../../../scripts/cluster-services.mjs';
import { outputOf } from '../../../scripts/console.mjs';
import { withFolder } from '../../../scripts/paths.mjs';
import { setup } from '../../../scripts/setup.mjs';
import { lower } from '../harness/rows.mjs';

export const title = 'A cluster';
export const description = `One run on Linux, over loopback and without TLS. Three processes use PostgreSQL with its default settings and no standby,
and SeaweedFS. All share the machine with their clients. 20 pairs are linked through HAProxy when one process gets SIGKILL; the figure is
the slowest pair, as the median of three kills. Real devices make 500 edits of 60 bytes in one store. Then 1,000 mailboxes get one
request each, among copies of their rows that fit the machine's memory. Those edits follow a checkpoint, so they write whole pages to the
write-ahead log (WAL).`;
export const parts = [];

export async function measure(harness) {
  await setup(['postgres', 's3', 'haproxy']);
  const [{ meetAgainSeconds, devices, sizes }] = await withFolder(async (folder) => {
    const { env, stop } = await startClusterServices(folder);
    harness.versions.add(
      (await outputOf(`${env.GOSSIPSTORE_POSTGRES}/postgres`, ['--version'])).replace(/.*?\) (\S+).*/, 'PostgreSQL $1'),
    );
    return harness.cargoBench('relay', 'load', ['cluster'], { features: 'cluster', env }).finally(stop);
  });
  const editRows = (what, { walBytes, puts, requests }, walLimit) => [
    lower(`an edit, ${what}: WAL`, 'KB', walBytes / 1000, { limit: walLimit }),
    lower(`an edit, ${what}: writes to the bucket`, 'PUTs', puts, { limit: 0.05 }),
    lower(`an edit, ${what}: requests to the relay`, 'requests', requests),
  ];
  const sizeRows = (size) =>
    [
      ['a poll', 'ms', size.pollMillis.p50],
      ['an edit', 'ms', size.editMillis.p50],
      ['a start', 'ms', size.startMillis.p50],
      ['processor time of the database for a poll', 'µs', size.pollMicros],
      ['processor time of the database for an edit', 'µs', size.editMicros],
      ['processor time of the database for a search', 'µs', size.searchMicros],
      ['WAL of the first edit after a checkpoint', 'KB', size.coldWalBytes / 1000],
      ['size of the database for each mailbox', 'KB', size.bytesPerMailbox / 1000],
    ].map(([what, ...rest]) => lower(`${size.mailboxes.toLocaleString('en')} mailboxes: ${what}`, ...rest));
  return [
    lower('killed: until all pairs have the next write', 's', meetAgainSeconds, { limit: 5 }),
    lower('idle: polls of an open store', 'requests an hour', devices.pollsPerStoreHour),
    ...editRows('one writer', devices.oneWriter, 8),
    ...editRows('two writers in turn', devices.twoWriters, 11),
    lower('a file of 10 MiB: writes to the bucket', 'PUTs', devices.filePuts, { limit: 23 }),
    ...sizes.flatMap(sizeRows),
  ];
}
