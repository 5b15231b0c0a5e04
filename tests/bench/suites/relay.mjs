import { higher, lower, processorLimit } from '../harness/rows.mjs';

export const title = 'The relay under load';
export const description = `One run on Linux, over loopback and without TLS. The relay shares the machine with its
load: 5,000 idle native members without mailboxes, then also 200 busy circuits and 600 newcomers. The static program
of \`npm run release\` needs about a quarter more memory than a build for glibc.`;
export const parts = [];

export async function measure(harness) {
  const [load] = await harness.cargoBench('relay', 'load');
  return [
    lower('after SIGTERM, until members go on through another relay', 's', load.drainSeconds, { limit: 5 }),
    lower('memory with the idle members', 'MB', load.idleMegabytes, { limit: 400 }),
    lower('peak memory', 'MB', load.peakMegabytes),
    lower('processor', '% of a core', load.processorPercent),
    higher('throughput of each circuit', 'KB/s', load.circuitKilobytesPerSecond, { limit: 20 }),
    lower('refusals', 'requests', load.refusals, { limit: 0 }),
    lower('a newcomer connects', 'ms', load.connectMillis.p50),
    lower('a newcomer connects, 99th percentile', 'ms', load.connectMillis.p99),
    lower('a newcomer gets its reservation', 'ms', load.reserveMillis.p50),
    lower('a newcomer gets its reservation, 99th percentile', 'ms', load.reserveMillis.p99, processorLimit(50)),
  ];
}
