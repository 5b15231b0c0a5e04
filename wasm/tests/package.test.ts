/**
 * The installed package: the effects of its import, how it finds the wasm, and its error messages
 * if the wasm is missing.
 */
import { execFileSync, spawnSync } from 'node:child_process';
import { cpSync, existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { basename, join, relative } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { build } from 'esbuild';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { findWasm } from '../ts/basics/platform/wasm-source.js';

const built = fileURLToPath(new URL('../dist', import.meta.url));
let folder: string;

beforeAll(() => {
  folder = mkdtempSync(join(tmpdir(), 'gossipstore-package-'));
});
afterAll(() => rmSync(folder, { recursive: true }));

/** Runs a script in a new Node process and returns its output. */
function node(script: string): string {
  return execFileSync(process.execPath, ['--input-type=module', '--eval', script], {
    encoding: 'utf8',
    timeout: 30_000,
  }).trim();
}

it('has no side effects when it is imported', () => {
  const before = 'const before = Object.getOwnPropertyNames(globalThis).join();';
  const forbidden = "globalThis.fetch = () => { throw new Error('fetched'); };";
  const script = `${before} ${forbidden}
    const exported = Object.keys(await import('${pathToFileURL(join(built, 'index.js'))}')).sort().join(' ');
    console.log(exported, before === Object.getOwnPropertyNames(globalThis).join(), process.getActiveResourcesInfo().length);`;
  const exported =
    'GossipStore GossipStoreError LRUCache StoredFile UnreadableValue add assign between confirmed defineCollection defineSchema increment remove typed';
  expect(node(script)).toMatch(new RegExp(`^${exported} true \\d$`));
});

it('imports nothing that a bundler for browsers could find', () => {
  const code = readFileSync(join(built, 'replicated-store.js'), 'utf8');
  // One import, whose name is a parameter. Bundlers also resolve names that are constants.
  const names = [...code.matchAll(/\bimport\(\s*(?:\/\*.*\*\/\s*)*(\S+?)\s*\)/g)].map(([, name]) => name);
  expect(names).toHaveLength(1);
  expect(code).toMatch(new RegExp(`function importOnServer\\(${names[0]}\\)`));
});

it('has an entry point for the cache that imports nothing else', () => {
  const reached = new Set<string>();
  const follow = (file: string) => {
    if (reached.has(file)) return;
    reached.add(file);
    for (const [, next] of readFileSync(join(built, file), 'utf8').matchAll(/from ['"]\.\/([^'"]+)['"]/g))
      follow(next as string);
  };
  const { exports } = JSON.parse(readFileSync(join(built, 'package.json'), 'utf8'));
  follow(exports['./lru'].default.slice(2));
  expect([...reached].filter((file) => !file.startsWith('lru'))).toEqual([]);
});

it('lets bundlers drop the store and the wasm if an app uses only the cache', async () => {
  const entry = join(built, 'index.js');
  const contents = `import { LRUCache } from ${JSON.stringify(entry)}; console.log(new LRUCache());`;
  const { metafile } = await build({
    stdin: { contents, resolveDir: built },
    ...{ bundle: true, format: 'esm', write: false, metafile: true },
  });
  const used = Object.values(metafile.outputs).flatMap(({ inputs }) =>
    Object.entries(inputs).filter(([, { bytesInOutput }]) => bytesInOutput > 0),
  );
  expect(used.map(([file]) => basename(file)).sort()).toEqual(['<stdin>', 'lru-cache.js']);
});

it('exports only existing files, and packs all of them', () => {
  const { exports, devDependencies, scripts } = JSON.parse(readFileSync(join(built, 'package.json'), 'utf8'));
  expect([devDependencies, scripts]).toEqual([undefined, undefined]);
  for (const target of Object.values(exports)) {
    for (const path of typeof target === 'string' ? [target] : Object.values(target as object)) {
      expect(existsSync(join(built, path)), path).toBe(true);
    }
  }
  const [packed] = JSON.parse(execFileSync('npm', ['pack', '--dry-run', '--json'], { cwd: built, encoding: 'utf8' }));
  const files = packed.files.map(({ path }: { path: string }) => path).sort();
  const entries = readdirSync(built, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile());
  const paths = entries.map(({ parentPath, name }) => relative(built, join(parentPath, name)));
  expect(files).toEqual(paths.sort());
  expect(files).toEqual(expect.arrayContaining(['LICENSE-APACHE', 'LICENSE-MIT', 'README.md']));
});

it.each(['es2022,dom', 'es2020,dom', 'es2022,webworker', 'esnext,dom'])(
  'has type declarations that compile with the libraries %s',
  (libraries) => {
    const app = join(folder, 'app.ts');
    writeFileSync(
      app,
      `import { GossipStore, LRUCache } from '${join(built, 'index.js')}';
      const store = await GossipStore.open('x');
      for await (const [key, value] of store.entries<number>()) new LRUCache<string, number>({ maxItems: 1 }).set(key, value);
      export {};`,
    );
    const tsc = fileURLToPath(new URL('../../node_modules/.bin/tsc', import.meta.url));
    const options = ['--noEmit', '--strict', '--target', 'es2022', '--module', 'esnext', '--types', ''];
    const from = ['--moduleResolution', 'bundler', '--lib', libraries, app];
    const { stdout, status } = spawnSync(tsc, [...options, ...from], { cwd: folder, encoding: 'utf8' });
    expect([stdout, status]).toEqual(['', 0]);
  },
);

it('explains what to do if the wasm is missing or wrong, and retries at the next open', () => {
  const copy = join(folder, 'copy');
  cpSync(built, copy, { recursive: true });
  const wasm = join(copy, 'gossipstore_bg.wasm');
  const moved = join(folder, 'moved.wasm');
  cpSync(wasm, moved);
  rmSync(wasm);
  const script = `
    import { cpSync, writeFileSync } from 'node:fs';
    const { GossipStore } = await import('${pathToFileURL(join(copy, 'index.js'))}');
    const attempt = () => GossipStore.open('x').then((store) => store.close().then(() => 'opened'), (e) => e.code + ' ' + e.message);
    console.log(await attempt());
    writeFileSync('${wasm}', 'not wasm');
    console.log(await attempt());
    cpSync('${moved}', '${wasm}');
    console.log(await attempt());`;
  const [missing, wrong, present] = node(script).split('\n');
  expect(missing).toMatch(/^EngineUnavailable .*gossipstore_bg\.wasm: the file cannot be read\. Remedy: serve/);
  expect(wrong).toMatch(/^EngineUnavailable .*not this version's file/);
  expect(present).toBe('opened');
});

describe('over HTTP', () => {
  const answers: Record<string, [status: number, type: string]> = {
    '/there': [200, 'application/wasm'],
    '/aborted-twice': [200, 'application/wasm'],
    '/missing': [404, 'text/plain'],
    '/page': [200, 'text/html; charset=utf-8'],
  };
  let dropped = 0;
  const server = createServer((request, response) => {
    if (request.url === '/aborted-twice' && dropped++ < 2) return request.socket.destroy();
    const [status, type] = answers[request.url ?? ''] ?? [500, 'text/plain'];
    response.writeHead(status, { 'content-type': type }).end('body');
  });
  let origin: string;

  beforeAll(async () => {
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  });
  afterAll(() => server.close());

  it('returns the response unchanged', async () => {
    const response = (await findWasm(new URL('/there', origin))) as Response;
    expect(await response.text()).toBe('body');
  });

  it('retries a request that fails, as in a page that the user leaves and returns to', async () => {
    const response = (await findWasm(new URL('/aborted-twice', origin))) as Response;
    expect([response.status, dropped]).toEqual([200, 3]);
  });

  it.each([
    ['/missing', 'the server answered 404'],
    ['/page', 'the server answered with a page'],
  ])('explains why %s is not the engine', async (path, message) => {
    const attempt = findWasm(new URL(path, origin));
    await expect(attempt).rejects.toMatchObject({
      code: 'EngineUnavailable',
      message: expect.stringContaining(message),
    });
  });

  it('treats an Electron window as a page, although it has a file URL and Node', async () => {
    const wasmUrl = new URL('../dist/gossipstore_bg.wasm', import.meta.url);
    expect(await findWasm(wasmUrl)).toBeInstanceOf(Uint8Array);
    Object.assign(process, { type: 'renderer' });
    try {
      // Unlike Electron's `fetch`, that of Node cannot read files.
      await expect(findWasm(wasmUrl)).rejects.toMatchObject({ message: expect.stringContaining('the request failed') });
    } finally {
      Reflect.deleteProperty(process, 'type');
    }
  });

  it('reports a failed request', async () => {
    const attempt = findWasm(new URL('http://127.0.0.1:1/nobody'));
    await expect(attempt).rejects.toMatchObject({ code: 'EngineUnavailable', cause: expect.anything() });
  });
});
