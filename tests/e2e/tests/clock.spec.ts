// Wrong clocks: a laptop with an empty battery, a system that takes UTC for local time, a relay
// without a time server.
import { expect, type JoinOptions, test } from '../world.ts';

const HOUR_MS = 3_600_000;

/** Options for a person whose clock is ahead of everyone else's by a number of hours. */
const clockAhead = (hours: number): JoinOptions => ({
  setUp: async (page) => {
    await page.addInitScript((ms) => {
      const { now } = Date;
      Date.now = () => now() + ms;
    }, hours * HOUR_MS);
  },
});

for (const hours of [-72, -25, -2, 2, 25, 72]) {
  test(`people find each other although some clocks are ${hours} hours ahead`, {
    tag: hours === -25 ? [] : '@gate',
  }, async ({ join }) => {
    // For these two people, the relay's clock is the wrong one.
    const [ada, ben] = [await join('Ada', clockAhead(hours)), await join('Ben', clockAhead(hours))];
    await ada.add('milk');
    await expect(ben.row('milk')).toBeVisible();
    const cy = await join('Cy');
    await expect(cy.row('milk')).toBeVisible();
    const clockAheadMs = async () => (await ada.status).relays[0]?.clockAheadMs ?? 0;
    expect(Math.round((await clockAheadMs()) / HOUR_MS)).toBe(-hours);
    expect((await cy.status).relays[0]?.clockAheadMs).toBeUndefined();
  });
}
