// The stored screen of a return visit, in Safari's engine.
import { test } from 'node:test';
import { STORIES } from '../screen-story.mjs';
import { loadPackage, serveRelay, startBrowser } from './page.mjs';

for (const [name, story] of Object.entries(STORIES)) {
  test(`a return visit ${name}`, { timeout: 90_000 }, async (t) => {
    const { browser, origin } = await startBrowser(t);
    const driver = { load: () => loadPackage(browser, origin), run: browser.run.bind(browser) };
    await story(driver, await serveRelay(t));
  });
}
