import { startS3 } from '../../../scripts/s3.mjs';
import { higher, lower } from '../harness/rows.mjs';

export const title = 'A relay on a bucket';
export const description = `One run on Linux, over loopback and without TLS. The relay requires tokens, and keeps its mailboxes in
SeaweedFS, which counts the requests. The idle device has 20 open stores. The relay gets SIGKILL while 20 devices write to it. Then a
new relay starts with its key.`;
export const parts = [];

export async function measure(harness) {
  const bucket = await startS3(harness.folder);
  harness.defer(bucket.stop);
  const options = { features: 's3', env: bucket.env };
  const [{ requests, ...load }] = await harness.cargoBench('relay', 'load', ['bucket'], options);
  const requestRows = (what, [gets, puts], guard) => [
    lower(`${what}: reads`, 'GETs', gets),
    lower(`${what}: writes`, 'PUTs', puts, guard),
  ];
  return [
    lower('idle: polls of an open store', 'GETs an hour', load.getsPerStoreHour),
    higher('killed: acknowledged by the relay', 'writes', load.acknowledged),
    lower('killed: missing at a new relay with its key', 'writes', load.lost, { limit: 0 }),
    ...requestRows('a new mailbox', requests.creation),
    ...requestRows('opening a store', requests.opening),
    ...requestRows('an upload of small writes', requests.smallWrite, { limit: 1 }),
    ...requestRows('a file of 10 MiB', requests.file, { limit: 43 }),
  ];
}
