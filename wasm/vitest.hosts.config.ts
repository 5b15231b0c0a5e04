// Runs the tests of the API on each host of `tests/hosts/table.ts`, as a project with its name.
import { playwright } from '@vitest/browser-playwright';
import { defineConfig, type Plugin, type TestProjectInlineConfiguration } from 'vitest/config';
import { CHROMIUM_FLAGS } from '../scripts/chromium.mjs';
import { findChromium } from '../scripts/paths.mjs';
import { HOSTS, type Host } from './tests/hosts/table.ts';
import base from './vitest.config.ts';

/** The files whose stores come from `open` and `member` of `tests/store.ts`. */
const FILES = [
  'batch,changes,counter,entries,expiry,range,siblings',
  'collections,concurrent-fields,fields,forms,form-inputs,arrival-model,queries,schemas',
  'call-order,document-history,history,transaction,view-atomicity,views',
  'backup,copies,documents,files',
  'marks,row-history,search',
];
const TESTS = `tests/{${FILES.join()}}.test.ts`;

const { GOSSIPSTORE_SEED, GOSSIPSTORE_FIRST_SEED } = process.env;

/** Replaces the imports that need Node by functions that skip the test. */
const withoutNode: Plugin = {
  name: 'without-node',
  enforce: 'pre',
  transform: (code, id) =>
    id.includes('/wasm/tests/')
      ? code.replace(/import (\{[^}]*\}) from '(?:node:[^']+|\.\/accounts\.js)'/g, 'const $1 = globalThis.onlyInNode')
      : undefined,
};

function project(name: string, host: Host): TestProjectInlineConfiguration {
  const test = { name, provide: { host }, include: [TESTS] };
  // `tests/model.test.ts` has the model in Chromium, with a leader and a follower.
  if (host.runsIn === 'node') return { extends: true, test: { ...test, include: [TESTS, 'tests/hosts/*.test.ts'] } };
  const provider = playwright({ launchOptions: { executablePath: findChromium(), args: CHROMIUM_FLAGS } });
  const instances = [{ browser: 'chromium' as const, name }];
  const browser = { enabled: true, headless: true, screenshotFailures: false, provider, instances };
  return {
    extends: true,
    plugins: [withoutNode],
    define: { 'process.env': JSON.stringify({ GOSSIPSTORE_SEED, GOSSIPSTORE_FIRST_SEED }) },
    test: { ...test, name: `${name} in Chromium`, setupFiles: 'tests/hosts/in-chromium.ts', browser },
  };
}

export default defineConfig({
  ...base,
  test: { ...base.test, projects: Object.entries(HOSTS).map(([name, host]) => project(name, host)) },
});
