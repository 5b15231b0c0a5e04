// Takes the picture of the board for the README and the docs: `npm run picture`. It plays the tour
// with a real relay and a second browser.
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { build, buildAnyPackage } from './build.mjs';
import { CHROMIUM_FLAGS } from './chromium.mjs';
import { main } from './console.mjs';
import { DEMO_DIST, findChromium, ROOT, relayBinary } from './paths.mjs';
import { freePort, startRelay } from './relay.mjs';
import { setup } from './setup.mjs';

async function play(browser, origin) {
  const open = async (url) => {
    const page = await browser.newPage({ viewport: { width: 1440, height: 920 }, deviceScaleFactor: 1.25 });
    await page.goto(url);
    return page;
  };
  const ada = await open(origin);
  const [board, phone] = [ada.getByRole('main'), ada.getByRole('complementary')];
  await board.getByText('with Ben').waitFor();
  await board.getByRole('button', { name: /^Move “Sardines/ }).press('ArrowUp');
  await board.getByText('Do it for me').click();
  await board.getByText('Switch off').click();
  await board.getByLabel('Got it').click();
  await phone.getByLabel('Got it').click();
  const cleo = await open(await ada.evaluate(() => window.gossipstore.store.link()));
  await board.getByText('with Cleo, directly').waitFor();
  await phone.getByRole('switch').click();
  await phone.getByRole('button', { name: 'Friday', exact: true }).click();
  await phone.getByRole('button', { name: 'Like 5' }).click();
  await ada.mouse.move(0, 0);
  await cleo.getByLabel('Shoes for cobblestones').check();
  await cleo.getByRole('article', { name: /^Surf/ }).hover({ position: { x: 215, y: 25 } });
  await board.locator('[data-card=surf] .cursor').waitFor();
  await board.getByText('in the encrypted mailbox').waitFor();
  await ada.evaluate(() => document.querySelector('main').scrollTo(0, 0));
  await ada.screenshot({ path: join(ROOT, 'docs', 'public', 'board.png'), animations: 'disabled' });
}

await main(async () => {
  await setup(['chromium']);
  await buildAnyPackage();
  await build({ profile: 'dev', parts: ['relay', 'demo'] });
  // Imported late, because they need npm packages.
  const [{ chromium }, { serve }] = await Promise.all([import('@playwright/test'), import('./serve.mjs')]);
  const folder = mkdtempSync(join(tmpdir(), 'gossipstore-'));
  const relay = await startRelay({ binary: relayBinary('dev'), port: await freePort(), identity: join(folder, 'key') });
  const site = await serve(DEMO_DIST, 0, { settings: { relays: [relay.address] } });
  const browser = await chromium.launch({ executablePath: findChromium(), args: CHROMIUM_FLAGS });
  try {
    await play(browser, site.origin);
  } finally {
    await Promise.all([browser.close(), site.close(), relay.stop()]);
    rmSync(folder, { recursive: true });
  }
});
