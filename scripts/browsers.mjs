// Checks the built package against the oldest browsers that the README names, by MDN's data.
//
// It finds new syntax, static members such as `URL.canParse`, constructors, and methods whose name
// only new APIs have. It does not know types, so it misses a new method with an old name.
import { readdirSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { Failure, main } from './console.mjs';
import { PACKAGE_DIST, ROOT } from './paths.mjs';

const ALLOWED = [
  // The package checks that these exist.
  ...['Symbol.dispose', 'Symbol.asyncDispose'],
  // These are methods of Yjs, of `WebAssembly.Table`, of the debug engine and of the package.
  ...['.toArray()', '.destroy()', '.grow()', '.run()', '.last()'],
];

/** esbuild demands the latest Unicode for any property. The package uses only old ones. */
const SUPPORTED = { 'regexp-unicode-property-escapes': true };

/** Returns the oldest version of each browser from the README's sentence, by MDN's names. */
export function oldestBrowsers(readme) {
  const [, chrome, firefox, safari] = /Chrome and Edge (\d+), Firefox (\d+), Safari ([\d.]*\d)/.exec(readme) ?? [];
  if (!chrome) throw new Failure('README.md names no oldest browsers', 'restore its sentence');
  return { chrome, firefox, safari, safari_ios: safari };
}

/** Returns the APIs in some code that one of the browsers lacks, each with these browsers. */
export function unsupported(code, browsers) {
  const data = createRequire(import.meta.url)('@mdn/browser-compat-data');
  const classes = { ...data.api, ...data.javascript.builtins };
  const lacking = ({ __compat }) => Object.keys(browsers).filter((name) => !supports(__compat, name, browsers[name]));
  const found = new Map();
  const check = (name, features) => {
    const lacks = features.filter((feature) => feature?.__compat).map(lacking);
    if (lacks.length > 0 && lacks.every((names) => names.length > 0)) found.set(name, lacks[0]);
  };
  for (const [, name] of code.matchAll(/\bnew ([A-Z]\w+)/g)) {
    if (!new RegExp(`\\b(class|var) ${name}\\b`).test(code)) check(name, [classes[name]]);
  }
  for (const [use, name, member] of code.matchAll(/(?<![.\w])([A-Z]\w+|navigator|indexedDB)\.(\w+)/g)) {
    const owner = classes[{ navigator: 'Navigator', indexedDB: 'IDBFactory' }[name] ?? name];
    check(use, [owner?.[`${member}_static`] ?? owner?.[member]]);
  }
  for (const method of new Set(Array.from(code.matchAll(/\.(\w+)\(/g), ([, name]) => name))) {
    const isOwn = new RegExp(`^\\s*(async |static )*${method}(\\(.*\\) \\{$|: | = )`, 'm').test(code);
    if (!isOwn)
      check(
        `.${method}()`,
        Object.values(classes).flatMap((owner) => [owner[method], owner[`${method}_static`]]),
      );
  }
  return found;
}

function supports({ support }, browser, oldest) {
  const isOldEnough = ({ version_added: added, version_removed: removed, flags, prefix }) =>
    !flags && !prefix && Number.parseFloat(String(added).replace('≤', '')) <= Number(oldest) && removed !== added;
  return [support[browser] ?? []].flat().some(isOldEnough);
}

async function checkPackage() {
  const { transformSync } = await import('esbuild');
  const browsers = oldestBrowsers(readFileSync(join(ROOT, 'README.md'), 'utf8'));
  const target = ['chrome', 'firefox', 'safari'].map((name) => name + browsers[name]);
  const problems = [];
  // The plug-in for Vite runs in Node.
  const files = readdirSync(PACKAGE_DIST, { recursive: true }).filter((name) => /(?<!vite)\.js$/.test(name));
  for (const file of files) {
    const source = readFileSync(join(PACKAGE_DIST, file), 'utf8');
    const { code } = transformSync(source, { target: 'esnext', legalComments: 'none' });
    const lowered = transformSync(source, { target, supported: SUPPORTED, legalComments: 'none' });
    if (code !== lowered.code) problems.push(`${file}: its syntax`);
    for (const [name, lacking] of unsupported(code, browsers)) {
      if (!ALLOWED.includes(name)) problems.push(`${file}: ${name} (${lacking.join(', ')})`);
    }
  }
  if (problems.length === 0) return;
  throw new Failure(
    `the oldest browsers of README.md lack:\n  ${problems.join('\n  ')}`,
    'use an older API, guard the use and list it in scripts/browsers.mjs, or raise the versions',
  );
}

if (import.meta.main) await main(checkPackage);
