// Large lists: the page stays responsive while many entries arrive.
import { expect, test } from '../world.ts';

const COUNT = 10_000;
/**
 * The longest task allowed. Drawing all entries at once takes two to five seconds. The limit is
 * generous, because other processes slow the page down too.
 */
const TASK_MS_MAX = 1_000;

interface Recording {
  /**
   * The durations of all tasks longer than 50 ms, in milliseconds. Not every browser reports them.
   */
  longTasks: number[];
  /** The number of rows at the moment when a key press had its effect. */
  rowsWhenTyped?: number;
  /** The values that the progress bar showed. */
  bar: number[];
  /** The texts of the topmost row, recorded whenever rows were drawn. */
  topRows: Set<string>;
}

declare global {
  interface Window {
    recording: Recording;
  }
}

/** Records what the page does, from the start on. Does not delay the page. */
function startRecording(): void {
  const recording: Recording = { longTasks: [], bar: [], topRows: new Set() };
  window.recording = recording;
  if (PerformanceObserver.supportedEntryTypes.includes('longtask')) {
    new PerformanceObserver((entries) => {
      for (const { duration } of entries.getEntries()) recording.longTasks.push(Math.round(duration));
    }).observe({ type: 'longtask', buffered: true });
  }
  document.addEventListener('DOMContentLoaded', () => {
    const list = document.querySelector('#list') as HTMLElement;
    new MutationObserver(() => {
      recording.topRows.add(list.querySelector('.text')?.textContent ?? '');
    }).observe(list, { childList: true, subtree: true });
    const bar = document.querySelector('progress') as HTMLProgressElement;
    new MutationObserver(() => {
      if (!bar.hidden) recording.bar.push(bar.value);
    }).observe(bar, { attributes: true });
    document.querySelector('#new-text')?.addEventListener('input', () => {
      recording.rowsWhenTyped ??= list.querySelectorAll('.row').length;
    });
  });
}

test(
  `the page stays responsive while ${COUNT} entries arrive`,
  { tag: ['@alone', '@long'] },
  async ({ join }, info) => {
    test.setTimeout(180_000);
    const ada = await join('Ada');
    await ada.page.evaluate(async (count) => {
      const entries = Array.from({ length: count }, (_, n): [string, unknown] => [
        `item/${String(n).padStart(5, '0')}`,
        { text: `entry ${n}`, done: false },
      ]);
      await window.gossipstore?.store.setMany(entries);
    }, COUNT);
    await expect(ada.page.locator('#count')).toHaveText(`${COUNT} of ${COUNT} open`, { timeout: 60_000 });

    const ben = await join('Ben', { initScript: startRecording });
    const bar = ben.page.getByRole('progressbar');
    await ben.rows.first().waitFor();
    await ben.newText.press('x');
    // Wait inside the page: polling from outside would add work to the page.
    await ben.page.evaluate(
      (count) =>
        new Promise<void>((resolve) => {
          const countElement = document.querySelector('#count') as HTMLElement;
          const check = () => countElement.textContent === `${count} of ${count} open` && resolve();
          new MutationObserver(check).observe(countElement, { childList: true, characterData: true, subtree: true });
          check();
        }),
      COUNT,
    );
    const recording = await ben.page.evaluate(() => ({ ...window.recording, topRows: [...window.recording.topRows] }));
    await expect(ben.rows).toHaveCount(COUNT);
    await expect(bar).toBeHidden();

    info.annotations.push({ type: 'tasks of more than 50 ms', description: recording.longTasks.join(', ') || 'none' });
    expect(Math.max(0, ...recording.longTasks)).toBeLessThan(TASK_MS_MAX);
    expect(recording.rowsWhenTyped).toBeLessThan(COUNT);
    expect(recording.bar.length).toBeGreaterThan(0);
    // The newest entries are drawn first, so that later ones do not push down what the user is
    // looking at. They may arrive in a few batches.
    expect(recording.topRows.at(-1)).toBe(`entry ${COUNT - 1}`);
    expect(recording.topRows.length).toBeLessThan(10);
  },
);

test('an open editor keeps the focus while many rows are inserted around it', { tag: '@long' }, async ({ join }) => {
  const [ada, ben] = [await join('Ada'), await join('Ben')];
  for (const [key, text] of [
    ['item/a', 'lowest'],
    ['item/z', 'highest'],
  ]) {
    await ada.page.evaluate(
      ([key, text]) => window.gossipstore?.store.set(key as string, { text, done: false }),
      [key, text],
    );
  }
  for (const [n, text] of ['lowest', 'highest'].entries()) {
    await ben.row(text).locator('.text').click();
    const editor = ben.page.locator('.editor');
    await editor.fill(`${text} of`);
    // More rows than a group may hold, so that the group of the editor is split.
    await ada.page.evaluate(async (n) => {
      const entries = Array.from({ length: 300 }, (_, m): [string, unknown] => [
        `item/m${n}${m}`,
        { text: 'between', done: false },
      ]);
      await window.gossipstore?.store.setMany(entries);
    }, n);
    await expect(ben.rows).toHaveCount(2 + 300 * (n + 1));
    await expect(editor).toBeFocused();
    await editor.pressSequentially(' all');
    await editor.press('Enter');
    await expect(ada.row(`${text} of all`)).toBeVisible();
  }
  const keys = await ben.rows.evaluateAll((rows) => rows.map((row) => row.getAttribute('data-key')));
  expect(keys).toEqual([...keys].sort().reverse());
});
