// The stored screen of a return visit, in Chromium and Firefox.
import { STORIES } from '../screen-story.mjs';
import { loadPackage, servePage } from '../webkit/page.mjs';
import { test } from '../world.ts';

for (const [name, story] of Object.entries(STORIES)) {
  test(`a return visit ${name}`, { tag: '@firefox' }, async ({ newContext, relay }) => {
    await using cleanups = new AsyncDisposableStack();
    const origin = await servePage({ after: (cleanup: () => Promise<void>) => cleanups.defer(cleanup) });
    const page = await (await newContext({})).newPage();
    const browser = { goto: page.goto.bind(page), run: page.evaluate.bind(page) };
    await story({ load: () => loadPackage(browser, origin), run: browser.run }, `ws://127.0.0.1:${relay.port}`);
  });
}
