import { once } from 'node:events';
import { cpSync, mkdirSync, mkdtempSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { build } from 'vite';
import { dim, Failure, run, start } from '../../../scripts/console.mjs';
import { PACKAGE_DIST } from '../../../scripts/paths.mjs';
import { freePort } from '../../../scripts/relay.mjs';
import { serve } from '../../../scripts/serve.mjs';
import { loadCities } from '../harness/cities.mjs';
import { lower, OURS } from '../harness/rows.mjs';
import { median } from '../harness/statistics.mjs';
import { IDLE_MS } from './start/sites.mjs';

export const title = 'Other encrypted stores that sync';
export const description = `Each stores 20,000 cities of 10 fields in Chromium, and shows 50 of them by name. The first four rows are
measured offline, and a write counts when the device has stored it. The new query sorts by a field without a declared index. Jazz has no
queries, and loads all rows at each visit. A second device gets all rows from the server, over loopback. The servers of Evolu and Jazz keep
them in memory, and Evolu's runs on SQLite as wasm. Visits count from the navigation, and a return visit times out after a minute.`;
export const parts = ['package', 'relay'];

const VISIT_TIMEOUT_MS = 60_000;

const MODULES = { [OURS]: 'gossipstore', Evolu: 'evolu', Jazz: 'jazz' };

export async function measure(harness) {
  const count = harness.scale(20_000, 200);
  const cities = (await loadCities(count)).map((city, n) => ({ ...city, isVisited: n % 5 === 0 }));
  const { project, origin } = await buildSite(harness, cities);

  async function measureOne(name) {
    const server = await startServer(harness, project, name);
    const newDevice = () => harness.newContext(mkdtempSync(join(harness.folder, 'profile-')));
    const visit = (device, options = {}) =>
      harness.openTab(`${origin}/${MODULES[name]}.html#${encodeURIComponent(JSON.stringify(options))}`, device);

    let device = await newDevice();
    let tab = await visit(device);
    const insert = await tab.call('insert', 'rows.json');
    await setTimeout(IDLE_MS);
    const query = await tab.call('newQuery');
    const edit = median(await tab.call('edits'));
    await setTimeout(IDLE_MS);
    await tab.close();
    tab = await visit(device);
    const tooLate = setTimeout(VISIT_TIMEOUT_MS, Number.POSITIVE_INFINITY, { ref: false });
    const shownAt = await Promise.race([tab.call('shownAt'), tooLate]);
    await device.close();

    device = await newDevice();
    tab = await visit(device, { server: server.url });
    await tab.call('insert', 'rows.json');
    const invitation = await tab.call('invite');
    const arrive = async () => {
      const other = await newDevice();
      const joined = await visit(other, { server: server.url, invitation });
      return joined.call('arrivedAt', count).finally(() => other.close());
    };
    // Evolu does not tell when its upload is complete. So a device that has all rows shows that.
    await arrive();
    await device.close();
    const arrivedAt = await arrive();
    server.stop();
    const times = { insert, shownAt, query, edit, arrivedAt };
    // A round takes minutes.
    console.log(dim(`    ${name}: ${Object.values(times).map(Math.round).join(', ')} ms`));
    return times;
  }

  const samples = await harness.rounds('visits', 3, Object.keys(MODULES), measureOne);
  const guard = { rival: 'Evolu' };
  return [
    lower('the import', 'ms', samples.insert, guard),
    lower('a return visit', 'ms', samples.shownAt, guard),
    lower('the first use of a new query', 'ms', samples.query, guard),
    lower('an edit', 'ms', samples.edit, guard),
    lower('a second device', 'ms', samples.arrivedAt, guard),
  ];
}

/** Installs the rivals into a temporary project, and serves a page for each contender. */
async function buildSite(harness, rows) {
  const project = join(harness.folder, 'project');
  cpSync(join(import.meta.dirname, 'peers'), project, { recursive: true });
  const flags = ['--no-audit', '--no-fund', '--ignore-scripts', '--legacy-peer-deps'];
  await run('Evolu and Jazz', 'npm', ['install', ...flags], { cwd: project });
  mkdirSync(join(project, 'node_modules', '@gossipstore'));
  symlinkSync(PACKAGE_DIST, join(project, 'node_modules', '@gossipstore', 'core'));
  const input = Object.values(MODULES).map((module) => {
    const page = join(project, `${module}.html`);
    writeFileSync(page, `<!doctype html><script type="module" src="./${module}.mjs"></script>`);
    return page;
  });
  await build({ root: project, logLevel: 'error', worker: { format: 'es' }, build: { rolldownOptions: { input } } });
  writeFileSync(join(project, 'dist', 'rows.json'), JSON.stringify(rows));
  const { origin, close } = await serve(join(project, 'dist'));
  harness.defer(close);
  return { project, origin };
}

async function startServer(harness, project, name) {
  if (name === OURS) return { url: `ws://127.0.0.1:${(await harness.startMailboxRelay()).port}`, stop() {} };
  const port = await freePort();
  const server = start(process.execPath, ['servers.mjs', name, String(port)], { cwd: project });
  const stop = () => server.kill();
  harness.defer(stop);
  server.stderr.pipe(process.stderr);
  // Its first output means that it is listening.
  await Promise.race([once(server.stdout, 'data'), once(server, 'exit')]);
  if (server.exitCode !== null) throw new Failure(`the server of ${name} has ended`);
  return { url: `ws://127.0.0.1:${port}`, stop };
}
