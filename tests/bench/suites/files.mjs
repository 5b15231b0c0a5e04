import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { appendFileSync, createReadStream, createWriteStream, mkdtempSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { setTimeout } from 'node:timers/promises';
import { dim } from '../../../scripts/console.mjs';
import { folderBytes } from '../harness/folder-bytes.mjs';
import { heapBytes } from '../harness/heap.mjs';
import { openLine } from '../harness/line.mjs';
import { higher, lower, OURS } from '../harness/rows.mjs';

export const title = 'Files, mailboxes, expiry and restore';
export const description = `One run. Each device is a browser with a profile on the disk, and bytes are counted on
its line to a real relay. The *photos* are 200 of 2 MB in 20 albums, and a title is changed after each album. *HTTP* is a
\`PUT\` and a \`GET\` of the same file at a server that keeps it on the disk. It neither encrypts, nor stores the file
in the browser. *Memory* is the peak of wasm and JavaScript together, beyond that of the open store. The clocks of the
five replicas are right, and one and two years behind and ahead; those that are not ahead write the keys.`;
export const parts = ['package', 'relay'];

const YEAR_MS = 365 * 24 * 3_600_000;
const ALBUM_PHOTOS = 10;

export async function measure(harness) {
  const origin = await harness.serve('files/page.mjs');
  const rows = [];
  for (const part of [photos, largeValues, largeFile, slowLine, expiry, restore]) {
    console.log(dim(`  … ${part.name}`));
    const relay = await harness.startMailboxRelay();
    rows.push(...(await part(harness, (options) => openDevice(harness, origin, relay, options), relay)));
  }
  return rows;
}

async function photos(harness, newDevice) {
  const count = harness.scale(200, 20);
  const writer = await newDevice();
  for (let first = 0; first < count; first += ALBUM_PHOTOS) {
    // The last album takes 16 seconds.
    if (first + ALBUM_PHOTOS === count) writer.line.bitsPerSecond = 10e6;
    await writer.call('addPhotos', first, ALBUM_PHOTOS, true);
    if (first + ALBUM_PHOTOS === count) break;
    await writer.call('synced');
    await writer.call('setTitle', `album ${first}`);
  }
  await writer.call('uploading');
  const busy = await writer.call('setTitle', 'busy');
  if (busy.filesPending === 0) throw new Error('the photos were not under way');
  writer.line.bitsPerSecond = Number.POSITIVE_INFINITY;
  await writer.call('synced');
  const before = writer.line.up;
  await writer.call('setTitle', 'last');
  const smallBytes = writer.line.up - before;
  await writer.close();

  const reader = await newDevice();
  await reader.call('see', 'title', 'last');
  const bytesForKeys = reader.line.down;
  if ((await reader.call('size')) !== count + 1) throw new Error('a key is missing');
  await reader.call('deletePhotos', count * 0.95);
  await reader.call('setTitle', 'tidy');
  await reader.close();

  const late = await newDevice({ files: 'all' });
  await late.call('see', 'title', 'tidy');
  if ((await late.call('readPhotos')) !== count / 20) throw new Error('a photo is missing');
  await late.close();
  return [
    lower('photos: uploaded in all', 'MB', writer.line.up / 1e6, { limit: 440 }),
    lower('photos: uploaded for a small write, with HTTP', 'bytes', smallBytes, { limit: 4_000 }),
    lower('photos: a small write reaches the mailbox, beside an album at 10 Mbit/s', 'ms', busy.ms),
    lower('photos: a new device that is alone has all keys after', 'KB', bytesForKeys / 1e3, { limit: 1_000 }),
    lower('photos: after 95 % are deleted, a new device reads the rest with', 'MB', late.line.down / 1e6, {
      limit: 25,
    }),
  ];
}

async function largeValues(harness, newDevice) {
  const count = harness.scale(200, 20);
  const cache = { maxMemoryBytes: 16e6 };
  const writer = await newDevice({ cache });
  for (let first = 0; first < count; first += ALBUM_PHOTOS) {
    await writer.call('addPhotos', first, ALBUM_PHOTOS, false);
    await writer.call('synced');
    await writer.call('setTitle', `album ${first}`);
  }
  await writer.close();
  const reader = await newDevice({ cache });
  await reader.call('synced');
  if ((await reader.call('size')) !== count + 1) throw new Error('a key is missing');
  const wasm = await reader.call('wasmMegabytes');
  await reader.call('deletePhotos', count * 0.95);
  await reader.call('synced');
  // The merge follows the deletions.
  for (let up; up !== reader.line.up >> 16; await setTimeout(3_000)) up = reader.line.up >> 16;
  await reader.close();
  const late = await newDevice({ cache });
  await late.call('synced');
  await late.close();
  return [
    lower('photos as `Uint8Array`: uploaded in all', 'MB', writer.line.up / 1e6, { limit: 440 }),
    lower('photos as `Uint8Array`: wasm of a new device with a cache of 16 MB', 'MB', wasm, { limit: 72 }),
    lower('photos as `Uint8Array`: its download after 95 % are deleted', 'MB', late.line.down / 1e6, { limit: 25 }),
  ];
}

async function largeFile(harness, newDevice) {
  const { megabytes, added, uploaded, streamed, memory, range } = await transfer(
    harness,
    newDevice,
    harness.scale(1_000, 8),
  );
  return [
    higher('1 GB: adding', 'MB/s', (megabytes * 1e3) / added),
    higher('1 GB: uploading, over loopback', 'MB/s', uploaded),
    higher('1 GB: streaming on a new device, over loopback', 'MB/s', streamed),
    lower('1 GB: memory', 'MB', memory / 1e6, { limit: 32 }),
    lower('1 GB: downloaded for a range of 1,000 bytes', 'KB', range / 1e3, { limit: 1_100 }),
  ];
}

async function slowLine(harness, newDevice) {
  const { uploaded, streamed } = await transfer(harness, newDevice, harness.scale(100, 2), 100e6);
  return [
    higher('100 MB: uploading, at 100 Mbit/s', 'MB/s', uploaded, { rival: 'HTTP' }),
    higher('100 MB: streaming on a new device, at 100 Mbit/s', 'MB/s', streamed, { rival: 'HTTP' }),
  ];
}

async function expiry(harness, newDevice, relay) {
  const count = harness.scale(100_000, 1_000);
  const devices = [];
  for (const years of [0, -1, -2, 1, 2]) devices.push(await newDevice({ clockErrorMs: years * YEAR_MS }));
  for (const device of devices) await device.call('synced');
  for (const [n, share] of [0.4, 0.3, 0.3].entries()) {
    await devices[n].call('setSessions', n * count, share * count, { ttl: harness.scale(20_000, 1_000) });
    await devices[n].call('synced');
    await devices[n].call('uploaded');
  }
  const before = folderBytes(relay.folder);
  await Promise.all(devices.map((device) => device.call('emptied', count + 1, devices.length - 1)));
  // The keys are hidden now. The last ones are deleted up to 70 seconds later.
  await setTimeout(harness.scale(70_000, 0));
  const disks = await Promise.all(devices.map((device) => device.call('settledRecordBytes', harness.scale(10_000, 0))));
  for (const device of devices) await device.close();
  // The relay keeps replaced packs for ten minutes, so a download is measured instead of its disk.
  const late = await newDevice();
  await late.call('synced');
  await late.close();
  return [
    lower('100,000 keys with a `ttl`: the disk of the relay', 'KB', before / 1e3),
    lower('when they have expired: a new device downloads', 'KB', late.line.down / 1e3, { limit: 4_000 }),
    lower('when they have expired: the largest of the five disks', 'KB', Math.max(...disks) / 1e3, { limit: 4_000 }),
  ];
}

async function restore(harness, newDevice) {
  const device = await newDevice();
  await device.call('setSessions', 0, harness.scale(100_000, 1_000));
  await device.call('synced');
  const { ms, events } = await device.call('restore');
  await device.close();
  return [
    lower('restore of 100,000 keys, of which 10 have changed', 'ms', ms),
    lower('events of that restore', 'events', events, { limit: 10 }),
  ];
}

/**
 * Sends a file from one device to another, through the mailbox and by plain HTTP. Rates are in
 * MB/s.
 */
async function transfer(harness, newDevice, megabytes, bitsPerSecond) {
  const path = join(mkdtempSync(join(harness.folder, 'file-')), 'video.mp4');
  for (let n = 0; n < megabytes; n += 1) appendFileSync(path, randomBytes(1e6));
  const port = await serveFile(harness, `${path}.copy`);
  const url = `http://127.0.0.1:${bitsPerSecond ? (await openLine(harness, port, bitsPerSecond)).port : port}/`;
  const rates = (ours, http) => ({ [OURS]: (megabytes * 1e3) / ours, HTTP: (megabytes * 1e3) / http });

  const writer = await newDevice({ bitsPerSecond, isDirect: !bitsPerSecond });
  await writer.page.locator('input').setInputFiles(path);
  await writer.call('synced');
  const [httpUp, httpDown] = [await writer.call('uploadByHttp', url), await writer.call('streamByHttp', url)];
  const writing = await peakMemory(writer, async () => [
    await writer.call('addChosenFile'),
    await writer.call('upload'),
  ]);
  await writer.close();

  const sampler = await newDevice();
  await sampler.call('synced');
  const before = sampler.line.down;
  await sampler.call('readRange', 1e6, 1e6 + 1_000);
  await sampler.close();

  const reader = await newDevice({ bitsPerSecond, isDirect: !bitsPerSecond });
  await reader.call('synced');
  const reading = await peakMemory(reader, () => reader.call('streamFile'));
  await reader.close();
  return {
    megabytes,
    added: writing.result[0],
    uploaded: rates(writing.result[1], httpUp),
    streamed: rates(reading.result, httpDown),
    memory: Math.max(writing.bytes, reading.bytes),
    range: sampler.line.down - before,
  };
}

/**
 * Returns the result of `work`, and by how much the live memory has grown at most, sampled each
 * second.
 */
async function peakMemory({ page, call }, work) {
  const used = async () => (await heapBytes(page)) + (await call('wasmMegabytes')) * 1e6;
  const before = await used();
  const done = work().then((result) => ({ result }));
  let bytes = 0;
  for (;;) {
    const outcome = await Promise.race([done, setTimeout(1_000)]);
    bytes = Math.max(bytes, (await used()) - before);
    if (outcome) return { ...outcome, bytes };
  }
}

/**
 * @param {{ isDirect?: boolean }} options `isDirect` leaves out the line, which costs processor
 * time
 */
async function openDevice(harness, origin, relay, { clockErrorMs, bitsPerSecond, isDirect, ...options } = {}) {
  const context = await harness.newContext(mkdtempSync(join(harness.folder, 'profile-')));
  if (clockErrorMs) await context.addInitScript(`{ const { now } = Date; Date.now = () => now() + ${clockErrorMs}; }`);
  const line = await openLine(harness, relay.port, bitsPerSecond);
  const tab = await harness.openTab(origin, context);
  await tab.call('open', isDirect ? relay.port : line.port, options);
  return { ...tab, line, close: () => context.close() };
}

async function serveFile(harness, path) {
  const server = createServer(async (request, response) => {
    response.setHeader('access-control-allow-origin', '*').setHeader('access-control-allow-methods', 'PUT');
    response.setHeader('access-control-allow-headers', '*').setHeader('cache-control', 'no-store');
    if (request.method === 'GET') return pipeline(createReadStream(path, { highWaterMark: 1 << 20 }), response);
    if (request.method === 'PUT') await pipeline(request, createWriteStream(path, { flush: true }));
    response.end();
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  harness.defer(() => server.close().closeAllConnections());
  return server.address().port;
}
