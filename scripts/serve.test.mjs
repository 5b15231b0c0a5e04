// The headers that the server adds to those of `serve-static`.
import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { serve } from './serve.mjs';

const folder = mkdtempSync(join(tmpdir(), 'gossipstore-'));
mkdirSync(join(folder, 'site', 'assets'), { recursive: true });
for (const file of ['secret.txt', 'site/index.html', 'site/sw.js', 'site/assets/core.wasm'])
  writeFileSync(join(folder, file), file);
const site = await serve(join(folder, 'site'));

after(async () => {
  await site.close();
  rmSync(folder, { recursive: true });
});

for (const [path, type, caching] of [
  ['/?query', /^text\/html/, /^no-cache$/],
  ['/sw.js', /^text\/javascript/, /^no-cache$/],
  ['/assets/core.wasm', /^application\/wasm$/, /immutable/],
]) {
  test(`serves ${path} with its type and its rule for caches`, async () => {
    const { headers } = await fetch(site.origin + path);
    assert.match(headers.get('content-type'), type);
    assert.match(headers.get('cache-control'), caching);
    assert.equal(headers.get('content-security-policy'), "frame-ancestors 'self'");
  });
}

test('refuses paths that are outside the folder, missing or malformed', async () => {
  for (const path of ['/..%2fsecret.txt', '/assets/..%2f..%2fsecret.txt', '/%00', '/%', '/absent', '/assets']) {
    const response = await fetch(site.origin + path);
    assert.deepEqual([Math.floor(response.status / 100), await response.text()], [4, ''], path);
  }
});

test('rejects if the port is taken', () => assert.rejects(serve(folder, site.port), { code: 'EADDRINUSE' }));
