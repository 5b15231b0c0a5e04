// Makes tabs fail: closed, crashed, suspended or slow.
import type { CDPSession, Page } from '@playwright/test';

/** By which factor the processor of a tab is slowed down. */
const CPU_SLOWDOWN = 200;

/** Ways in which a tab can fail. */
export const TAB_FAULTS = ['closed', 'crashed', 'frozen', 'stopped', 'paused', 'slow'] as const;
export type TabFault = (typeof TAB_FAULTS)[number];

/**
 * Blocks a tab with a dialog, as if it were frozen. Returns a function that lets it run again.
 * `Page.setWebLifecycleState` has no effect here, because Playwright keeps all tabs visible. A
 * debugger would not do either: while it pauses a tab, messages to the tab are discarded.
 * @param sendsFreeze whether the tab gets a `freeze` event before, as when a browser freezes it
 */
async function stop(page: Page, sendsFreeze: boolean): Promise<() => Promise<void>> {
  const opened = page.waitForEvent('dialog');
  const answered = page.evaluate(async (sendsFreeze) => {
    if (sendsFreeze) document.dispatchEvent(new Event('freeze'));
    // Let the tab finish its immediate response to the event.
    await new Promise((resolve) => setTimeout(resolve));
    alert('nothing runs until this is closed');
  }, sendsFreeze);
  const dialog = await opened;
  return async () => {
    await dialog.accept();
    await answered;
  };
}

/** Makes a tab fail. Returns a function that ends the failure, if the tab can recover. */
export async function injectFault(page: Page, fault: TabFault): Promise<(() => Promise<void>) | undefined> {
  if (fault === 'closed') {
    await page.close();
    return undefined;
  }
  const cdp: CDPSession = await page.context().newCDPSession(page);
  switch (fault) {
    case 'crashed': {
      const crashed = page.waitForEvent('crash');
      // The command gets no answer, because the tab is gone.
      cdp.send('Page.crash').catch(() => {});
      await crashed;
      await page.close();
      return undefined;
    }
    case 'frozen':
      return stop(page, true);
    case 'stopped':
      return stop(page, false);
    case 'paused': {
      await cdp.send('Debugger.enable');
      const paused = new Promise((resolve) => cdp.once('Debugger.paused', resolve));
      // Pause the tab in a task of its own. If it were paused in a task of the store that has begun
      // a transaction, the other tabs would have to wait for that transaction.
      await page.evaluate(() => {
        setTimeout(() => {
          // biome-ignore lint/suspicious/noDebugger: it is what the test is about.
          debugger;
        });
      });
      await paused;
      return async () => {
        await cdp.send('Debugger.disable');
      };
    }
    case 'slow':
      await cdp.send('Emulation.setCPUThrottlingRate', { rate: CPU_SLOWDOWN });
      return async () => {
        await cdp.send('Emulation.setCPUThrottlingRate', { rate: 1 });
      };
  }
}
