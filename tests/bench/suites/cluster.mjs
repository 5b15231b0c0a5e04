import { startS3 } from '../../../scripts/s3.mjs';
import { higher, lower } from '../harness/rows.mjs';

const DEVICES = Number(process.env.GOSSIPSTORE_DEVICES ?? 300);

export const title = 'Three relays on one bucket';
export const description = `One run on Linux, over loopback and without TLS. The relays form a cluster, require tokens, and keep their
mailboxes in SeaweedFS, which counts the requests. The devices are those of the suite \`devices\`, with 20 stores each, and name two relays.
Relays, bucket and devices share the machine, which limits the number of devices; \`GOSSIPSTORE_DEVICES\` sets it. One relay gets
SIGKILL while 20 devices write only to it. Then a relay with a new key is added, and one with the key of the killed relay.`;
export const parts = [];

export async function measure(harness) {
  const bucket = await startS3(harness.folder);
  harness.defer(bucket.stop);
  const devices = harness.scale(DEVICES, 3);
  const options = { features: 's3', env: bucket.env };
  const [{ idle, requests, ...load }] = await harness.cargoBench('relay', 'load', ['cluster', `${devices}`], options);
  const requestRows = (what, [gets, puts], guard) => [
    lower(`${what}: reads`, 'GETs', gets),
    lower(`${what}: writes`, 'PUTs', puts, guard),
  ];
  return [
    higher('load', 'devices', devices),
    lower('idle: peak memory of a relay', 'MB', idle.megabytes),
    lower('idle: processor of a relay', '% of a core', idle.processorPercent),
    lower('idle: mailboxes of a store', 'copies', idle.copies),
    lower('idle: polls of an open store', 'GETs an hour', idle.getsPerStoreHour),
    lower('killed: the last of 20 pairs has met again after', 's', load.meetingSeconds, { limit: 60 }),
    lower('killed: every store has two copies again after', 's', load.copyingSeconds),
    lower('killed: peak memory of a remaining relay', 'MB', load.survivorMegabytes),
    lower('killed: refusals by the remaining relays', 'requests', load.refusals),
    higher('killed: acknowledged by that relay alone', 'writes', load.acknowledged),
    lower('killed: missing at a new relay with its key', 'writes', load.lost, { limit: 0 }),
    lower('added: it has joined after', 's', load.joiningSeconds),
    lower('added: of 100 stores, not readable through it', 'stores', load.unread, { limit: 0 }),
    ...requestRows('a new mailbox', requests.creation),
    ...requestRows('opening a store', requests.opening),
    ...requestRows('an upload of small writes', requests.smallWrite, { limit: 1 }),
    ...requestRows('a file of 10 MiB', requests.file, { limit: 5 }),
  ];
}
