// A sleeping machine, such as a laptop with a closed lid: nothing runs on it, and it sends no
// messages.
import { launchSuspendable } from '../browsers.ts';
import { expect, test } from '../world.ts';

test.use({ stallFactor: 1 });

test('reconnects within five seconds after a long sleep, during which the others dropped the connection', {
  tag: ['@alone', '@gate'],
}, async ({ join, playwright }) => {
  const machine = await launchSuspendable(playwright.chromium);
  const [ada, ben] = [await join('Ada', { browser: machine.browser }), await join('Ben')];
  await Promise.all([ada.waitForDirect(1), ben.waitForDirect(1)]);
  machine.sleep();
  try {
    await expect(ben.badge).toHaveAttribute('data-peers', '0', { timeout: 45_000 });
    await ben.add('while Ada slept');
  } finally {
    machine.wake();
  }
  await expect(ada.row('while Ada slept')).toBeVisible({ timeout: 5_000 });
  await Promise.all([ada.waitForDirect(1), ben.waitForDirect(1)]);
  await ada.add('awake');
  await expect(ben.row('awake')).toBeVisible();
});
