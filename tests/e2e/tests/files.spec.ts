// Files between browsers: through the mailbox, over WebRTC, and while tabs and the relay are
// killed.
import type { GossipStore, StoredFile } from '@gossipstore/core';
import type { Page } from '@playwright/test';
import { synced } from '../store.ts';
import { expect, RELAY_NOT_REACHED, test } from '../world.ts';

/** Stores random bytes as a file, and returns their SHA-256. */
function addFile(page: Page, megabytes: number): Promise<string> {
  return page.evaluate(async (megabytes) => {
    const blob = new Blob(Array.from({ length: megabytes * 16 }, () => crypto.getRandomValues(new Uint8Array(62_500))));
    await window.gossipstore?.store.set('file', blob);
    return new Uint8Array(await crypto.subtle.digest('SHA-256', await blob.arrayBuffer())).join();
  }, megabytes);
}

function hashOfFile(page: Page): Promise<string> {
  return page.evaluate(async () => {
    const file = (await (window.gossipstore as { store: GossipStore }).store.get('file')) as StoredFile;
    return new Uint8Array(
      await crypto.subtle.digest('SHA-256', await new Response(file.stream()).arrayBuffer()),
    ).join();
  });
}

test('a file reaches somebody who is never online with its writer @quick @firefox', async ({ join }) => {
  const ada = await join('Ada');
  const hash = await addFile(await ada.newTab(), 3);
  await synced(ada.page);
  await ada.page.context().close();

  const ben = await join('Ben', { expectedErrors: [RELAY_NOT_REACHED] });
  await synced(ben.page);
  expect(ben.line.bytes).toBeLessThan(100_000);
  expect(await hashOfFile(ben.page)).toBe(hash);
  await ben.goOffline();
  await ben.page.reload();
  await ben.page.waitForFunction(() => window.gossipstore !== undefined);
  expect(await hashOfFile(await ben.newTab())).toBe(hash);
});

test('an upload resumes after the relay is killed and after the tab is gone', async ({ join, relay }) => {
  const ada = await join('Ada', { expectedErrors: [RELAY_NOT_REACHED, /Failed to load resource/] });
  await synced(ada.page);
  await ada.goOffline();
  const hash = await addFile(ada.page, 24);
  const follower = await ada.newTab();
  const stalledAt = async (bytes: number) => {
    ada.line.stallAt(bytes);
    await expect.poll(() => ada.line.bytes, { timeout: 45_000 }).toBeGreaterThan(bytes);
  };
  await stalledAt(6e6);
  await relay.kill();
  await relay.start();
  await stalledAt(14e6);
  await ada.page.close();
  ada.line.cut();
  ada.line.restore();
  await synced(follower);
  // Each interruption repeats at most the four parts that a fast line has under way.
  expect(ada.line.bytes).toBeLessThan(24e6 + 2 * 4 * 512 * 1024);
  await follower.close();

  const ben = await join('Ben');
  await synced(ben.page);
  expect(await hashOfFile(ben.page)).toBe(hash);
});

test.describe('without a mailbox', () => {
  test.use({ relayOption: '--no-mailboxes' });

  test('a file is fetched directly from its writer, and is pending until then', async ({ join }) => {
    const [ada, ben] = [await join('Ada'), await join('Ben', { expectedErrors: [RELAY_NOT_REACHED] })];
    await Promise.all([ada.waitForDirect(1), ben.waitForDirect(1)]);
    // On a busy machine, the transfer would try whether the relay is faster.
    ben.line.cut();
    const hash = await addFile(ada.page, 5);
    await synced(ada.page);
    expect(await ada.status).toMatchObject({ sync: 'blocked', files: { pending: 1 } });
    expect(await hashOfFile(ben.page)).toBe(hash);
    await expect.poll(() => ada.status).toMatchObject({ sync: 'saved', pending: 0 });
  });
});

test('a file that is opened from its object URL runs scripts only if the app allows it', async ({ join }) => {
  const { page } = await join('Ada');
  const show = (allowScripts: boolean) =>
    page.evaluate(async (allowScripts) => {
      const { store } = window.gossipstore as { store: GossipStore };
      const svg = '<svg xmlns="http://www.w3.org/2000/svg" onload="top.document.title = 1234"/>';
      await store.set('file', new Blob([svg], { type: 'image/svg+xml' }));
      const src = URL.createObjectURL(await ((await store.get('file')) as StoredFile).blob({ allowScripts }));
      document.body.append(Object.assign(document.createElement('iframe'), { src }));
    }, allowScripts);
  await Promise.all([page.waitForEvent('download'), show(false)]);
  await expect(page).not.toHaveTitle('1234');
  await show(true);
  await expect(page).toHaveTitle('1234');
});
