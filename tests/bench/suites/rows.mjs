import { mkdtempSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { serve } from '../../../scripts/serve.mjs';
import { loadCities } from '../harness/cities.mjs';
import { heapBytes } from '../harness/heap.mjs';
import { lower, OURS, processorLimit } from '../harness/rows.mjs';

export const title = 'Rows and queries';
export const description = `100,000 cities of GeoNames, each a row of 10 fields. A view shows the 50 largest of one
country. Each library has its own profile on the disk, and the browser is restarted before opening. A *known* query was
shown at the last visit, or has a declared index in Dexie. A longest task of 0 means none over 50 ms. The million rows
repeat the cities.`;
export const parts = ['package'];

const MODULES = { [OURS]: 'rows/gossipstore.mjs', Dexie: 'rows/dexie.mjs', TinyBase: 'rows/tinybase.mjs' };
const ALL = Object.keys(MODULES);

export async function measure(harness) {
  const count = harness.scale(100_000, 2_000);
  const origins = await serveWithCities(harness, count);
  const visit = async (name, profile, work) => {
    const context = await harness.newContext(profile);
    // A browser is busy just after its start.
    await setTimeout(harness.scale(500, 0));
    return work(await harness.openTab(origins[name], context)).finally(() => context.close());
  };
  const profiles = {};
  const imported = await harness.rounds('importing', 1, ALL, (name) => {
    profiles[name] = mkdtempSync(join(harness.folder, 'profile-'));
    return visit(name, profiles[name], (tab) => tab.call('measureImport', 1));
  });
  // Each round asks for another country, and then for the same one again.
  const opened = await harness.rounds('opening', 5, ALL, async (name, round) => {
    const first = await visit(name, profiles[name], async (tab) => ({
      ...(await tab.call('measureOpening', round)),
      edit: await tab.call('measureEdits'),
      ...(await tab.call('measureQueries', round)),
      heap: (await heapBytes(tab.page)) / 1e6,
      wasm: await tab.call('wasmMegabytes'),
    }));
    return {
      ...first,
      known: (await visit(name, profiles[name], (tab) => tab.call('measureOpening', round))).firstRows,
    };
  });
  const million = await harness.rounds('a million rows', 1, [OURS], async (name) => {
    const profile = mkdtempSync(join(harness.folder, 'profile-'));
    await visit(name, profile, (tab) => tab.call('measureImport', 10));
    const first = await visit(name, profile, async (tab) => ({
      ...(await tab.call('measureOpening', 0)),
      edit: await tab.call('measureEdits'),
      wasm: await tab.call('wasmMegabytes'),
    }));
    return { ...first, known: (await visit(name, profile, (tab) => tab.call('measureOpening', 0))).firstRows };
  });
  return [
    lower('one edit until it is shown', 'ms', opened.edit, { rival: 'Dexie' }),
    lower('open to first rows, a known query', 'ms', opened.known, { rival: 'Dexie' }),
    lower('open to first rows, a new query', 'ms', opened.firstRows, { rival: 'TinyBase' }),
    lower('another query of the same fields', 'ms', opened.query, { rival: 'Dexie' }),
    lower('longest task in opening', 'ms', opened.longestTask, processorLimit(50)),
    lower('import', 'ms', imported.duration, { rival: 'Dexie' }),
    lower('longest task in the import', 'ms', imported.longestTask),
    lower('memory of JavaScript', 'MB', opened.heap, { limit: 5 }),
    lower('memory of wasm', 'MB', opened.wasm, { limit: 60 }),
    lower('a million rows: one edit until it is shown', 'ms', million.edit, processorLimit(3)),
    lower('a million rows: open to first rows, a known query', 'ms', million.known),
    lower('a million rows: open to first rows, a new query', 'ms', million.firstRows),
    lower('a million rows: memory of wasm', 'MB', million.wasm, { limit: 170 }),
  ];
}

/** Serves each contender's page with the file `cities.json`. Returns the origins. */
async function serveWithCities(harness, count) {
  const cities = await loadCities(count);
  const origins = {};
  for (const [name, module] of Object.entries(MODULES)) {
    const folder = await harness.bundle(module);
    writeFileSync(join(folder, 'cities.json'), JSON.stringify(cities));
    const server = await serve(folder);
    harness.defer(() => server.close());
    origins[name] = server.origin;
  }
  return origins;
}
