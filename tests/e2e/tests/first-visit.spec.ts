// A page that opens a store while the engine is still being downloaded.
import { PACKAGE_DIST } from '../../../scripts/paths.mjs';
import { serve } from '../../../scripts/serve.mjs';
import { chromiumOnly, expect, test } from '../world.ts';

test('the relay is dialled during the download, and the engine uses that connection', async ({
  browsers,
  launched,
  relay,
}) => {
  // Playwright does not report the WebSockets of Firefox.
  chromiumOnly(browsers);
  const site = await serve(PACKAGE_DIST);
  const [browser] = launched.values();
  const page = await browser?.newPage();
  if (!page) throw new Error('no browser was launched');
  try {
    let sockets = 0;
    page.on('websocket', () => (sockets += 1));
    const dialled = page.waitForEvent('websocket');
    await page.route('**/*.wasm', (route) => dialled.then(() => route.continue()));
    // Any document of the origin can import the package.
    await page.goto(`${site.origin}/package.json`);
    await page.evaluate(async (relay) => {
      const { GossipStore } = await import(`${location.origin}/index.js`);
      const store = await GossipStore.open('list', { relays: [relay] });
      await store.synced();
    }, `ws://127.0.0.1:${relay.port}`);
    expect(sockets).toBe(1);
  } finally {
    await page.close();
    await site.close();
  }
});
