// The apps never let the recovery phrase reach the disk. Locking a thief out rests on that.
import type { Page } from '@playwright/test';
import { launchProfile } from '../browsers.ts';
import { test as base, expect } from '../devices.ts';
import { Deployment } from '../notes/deployment.mjs';
import { Device } from '../notes/device.mjs';
import { PlaywrightDriver } from '../notes/playwright-driver.mjs';
import { filesWith } from '../profile.ts';
import { chromiumOnly } from '../world.ts';

interface Profile {
  readonly notesUrl: string;
  /** Starts the browser, and ends it after the work. That writes all its state to the disk. */
  during<T>(work: (page: Page) => Promise<T>): Promise<T>;
  /** Returns the files with any three consecutive words of a phrase. */
  filesWith(phrase: string): string[];
}

const test = base.extend<{ profile: Profile }>({
  profile: async ({ browsers, newFolder, playwright }, use) => {
    chromiumOnly(browsers);
    const folder = newFolder();
    const deployment = new Deployment();
    await deployment.start();
    await use({
      // A passkey needs a domain.
      notesUrl: deployment.url.replace('127.0.0.1', 'localhost'),
      async during(work) {
        const context = await launchProfile(playwright, 'chromium', folder);
        return work(await context.newPage()).finally(() => context.close());
      },
      filesWith(phrase) {
        const words = phrase.split(' ');
        const triples = words.slice(2).map((_, index) => words.slice(index, index + 3));
        const texts = triples.flatMap((triple) => [triple.join(' '), triple.join('","')]);
        return filesWith(folder, texts);
      },
    });
    await deployment.destroy();
  },
});

test('notes: no file has the phrase after a sign-up, a sign-out and a sign-in', async ({ profile }) => {
  const deviceOf = async (page: Page) => {
    await page.goto(profile.notesUrl);
    return new Device('Ada', new PlaywrightDriver(page));
  };
  const phrase = await profile.during(async (page) => {
    const ada = await deviceOf(page);
    await ada.type('Your name', 'Ada');
    await ada.press('Create account');
    // The browser ends while the page shows the words.
    return ada.read('.phrase');
  });
  await profile.during(async (page) => {
    const ada = await deviceOf(page);
    await ada.press('Yes, open my notes');
    await ada.untilSynced();
    await ada.press('Account of Ada', 'Sign out', 'I have an account');
    await ada.type('Recovery phrase', phrase);
    await ada.press('Sign in', 'Account of Ada');
    await ada.type('Recovery phrase', phrase);
    await ada.press('Sign out');
    await ada.shows('h1', 'Notes that stay yours');
    await page.evaluate(() => localStorage.setItem('control', 'lilac otter quartz'));
  });
  expect(profile.filesWith(phrase)).toEqual([]);
  expect(profile.filesWith('lilac otter quartz'), 'the search finds what is stored').not.toEqual([]);
});

test('board: no file has the phrase after a sign-up, a sign-out and a sign-in @gate', async ({ profile }) => {
  const phrase = await profile.during(async (page) => {
    const press = async (...names: string[]) => {
      for (const name of names) await page.getByRole('button', { name, exact: true }).click();
    };
    const dialog = page.getByRole('dialog');
    const signOut = async () => {
      await expect(dialog).toHaveAccessibleName('My boards');
      await press('Sign out', 'Sign out');
      await expect(page.getByRole('button', { name: 'Keep my boards' })).toBeVisible();
    };
    const session = await page.context().newCDPSession(page);
    await session.send('WebAuthn.enable');
    const abilities = { hasResidentKey: true, hasUserVerification: true, isUserVerified: true };
    await session.send('WebAuthn.addVirtualAuthenticator', {
      options: { protocol: 'ctap2', transport: 'internal', ...abilities },
    });
    await page.goto(`${profile.notesUrl}../`);
    await press('Keep my boards', 'Create a passkey');
    const shown = dialog.getByRole('list', { name: /words/ }).getByRole('listitem');
    await expect(shown).toHaveCount(12);
    const words = await shown.allTextContents();
    await press('I have saved them');
    const labels = dialog.getByText(/^Word \d+$/);
    await expect(labels).toHaveCount(3);
    for (const label of await labels.allTextContents())
      await dialog.getByLabel(label, { exact: true }).pressSequentially(words[Number(label.slice(5)) - 1] as string);
    await page.keyboard.press('Enter');
    await signOut();
    await press('Keep my boards', 'Sign in');
    await dialog.getByLabel('Your 12 words').pressSequentially(words.join(' '));
    await press('Use these words');
    await signOut();
    return words.join(' ');
  });
  expect(profile.filesWith(phrase)).toEqual([]);
});
