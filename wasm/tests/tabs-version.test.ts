/**
 * A change of the messages between tabs needs a new `TABS_VERSION`.
 *
 * Method: hashes the built declarations of the messages and of all types that they refer to, those
 * from Rust included. Comments, layout and the names of types do not count.
 */
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { TABS_VERSION } from '../ts/hosts/requests/host.js';

/** The hash of each version. Add a line for a new version, and leave the others as they are. */
const HASHES: Record<number, string> = {
  17: '69c73ab6ab90fa93',
  18: 'f6c818e64e507e53',
  19: 'a6d5808ffde62136',
  20: 'c5908df67bfbf1e5',
  21: 'a261d9b060a21209',
  22: '6677d3995372227c',
  23: '8c5357c48f0e3732',
  24: 'a9f8ef98e509cbba',
  25: '80ef75149ac412cd',
  26: 'fc96a76ca84ef381',
  27: '471b6c672e204db9',
  28: 'ca1dd6ffecd97c71',
  29: '7002e957497e5a55',
  30: 'b80cb6dd58e6a8d6',
  31: 'd893d21fdb8d1952',
  32: '7f87c08d16385c91',
  33: '22434cb05e33fbf9',
  34: '22434cb05e33fbf9',
  35: '22434cb05e33fbf9',
  36: 'c636a01d2a4dd11d',
  37: 'bc997572b6abf349',
  38: 'c9efa09ec63518ba',
  39: 'b5362ab7cfd33515',
  40: 'e8242188c71212d2',
  41: 'ae8e3c3d4649e248',
  42: '11108c4e3d34d407',
  43: '11108c4e3d34d407',
  44: '7917d212683e8246',
  45: 'd3563f8f6dac46bd',
  46: '4c82c4fa7b8580c7',
  47: '48dbde4431e4f600',
  48: 'ee0cf07c5a21e974',
};

/** A type in another file, a string, the name of a property, or any other name. */
const TOKEN = /import\('([^']+)'\)\.(\w+)|'[^']*'|(?<=(?:[{[(;,]|readonly)\s*)\w+\??:|(\w+)/g;

it('has a new version for each change of the messages', () => {
  const remedy = 'the messages between tabs have changed; raise TABS_VERSION, and add its hash to HASHES';
  expect(hashOfMessages(), remedy).toBe(HASHES[TABS_VERSION]);
});

it.each([
  ['a request', 'keepsNew', 'keeps'],
  ['an event', "'reopened'", "'restarted'"],
  ['a nested field of the status', 'pendingBytes', 'waitingBytes'],
  ['an operation', 'keyLengths', 'units'],
  ['a shared option', "'connection'", "'link'"],
  ['an error code', "'NoSuchRow'", "'NoRow'"],
])('notices a change of %s', (_, before, after) => {
  expect(hashOfMessages((source) => source.replaceAll(before, after))).not.toBe(hashOfMessages());
});

it('ignores the name of a type', () => {
  expect(hashOfMessages((source) => source.replaceAll('PeerStatus', 'Peer'))).toBe(hashOfMessages());
});

function hashOfMessages(change = (source: string) => source): string {
  const hash = createHash('sha256');
  const numbers = new Map<string, string>();
  const files = new Map<string, string[]>();

  /** Hashes the declaration of a name once, and returns its number. Other names stay. */
  const visit = (file: URL, name: string): string => {
    const statements = files.get(file.href) ?? change(readDeclarations(file)).split(/^(?=[a-z])/m);
    files.set(file.href, statements);
    const find = (pattern: string) => statements.find((statement) => statement.match(pattern));
    const imported = find(`^import .*\\b${name}\\b.* from`)?.match(/'(.*)'/)?.[1];
    if (imported) return visit(new URL(imported, file), name);
    const declaration = find(`^(export )?(declare )?(type|interface|const) ${name}\\b`);
    const id = `${file} ${name}`;
    if (declaration && !numbers.has(id)) {
      numbers.set(id, `#${numbers.size}`);
      const resolved = declaration.replace(TOKEN, (token, path, foreign, local) =>
        path ? visit(new URL(path, file), foreign) : local ? visit(file, local) : token,
      );
      hash.update(resolved.replace(/^export|\s/g, ''));
    }
    return numbers.get(id) ?? name;
  };

  const messages = new URL('../dist/hosts/tabs/messages.js', import.meta.url);
  for (const name of ['Announcement', 'ToLeader', 'ToFollower']) visit(messages, name);
  return hash.digest('hex').slice(0, 16);
}

/** Returns the declarations of a module, without comments and with one kind of quotes. */
function readDeclarations(module: URL): string {
  const source = readFileSync(new URL(module.href.replace(/\.js$/, '.d.ts')), 'utf8');
  return source.replace(/\/\*.*?\*\//gs, '').replace(/\\?["']/g, "'");
}
