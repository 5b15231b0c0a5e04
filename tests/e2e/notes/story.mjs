// One story for all browsers. Each chapter begins where the previous one has ended.
import { join } from 'node:path';
import { expect } from '@playwright/test';
import { ROOT } from '../../../scripts/paths.mjs';

const PHOTO = join(ROOT, 'packages/create/templates/notes/src/note/welcome.webp');
const PHOTO_WIDTH = 1_280;

const TEXT = '.ql-editor';
const NOTES = '[aria-label=Notes] b';
const PREVIEW = '[aria-label=Notes] [aria-current=true] p';
const BANNER = '.banner > p';
const TOAST = '.toast p';
const STATUS = '.list .status';

export class Story {
  /** Called with a device that shows a rare state, for further checks. */
  inspect = async (_device) => {};
  #phrase;
  /** The expected text of the shared note. */
  #text = '';

  /** Ada owns the notebook, and Ben is her guest. */
  constructor(deployment, ada, ben) {
    Object.assign(this, { deployment, ada, ben });
  }

  /** @param phone a third browser, which becomes Ada's phone */
  async runAll(phone) {
    await this.share();
    await this.editOffline();
    await this.deleteAndRestore();
    await this.losePhone(phone);
    await this.findPhone(phone);
    await this.updateBesideOldTab();
    await this.changeRoles();
  }

  async share() {
    const { deployment, ada, ben } = this;
    this.#phrase = await ada.signUp(deployment.url);
    await ada.shows('.title', 'Welcome');
    await ada.press('New note');
    await ada.shows('.title', '');
    await ada.type('Title', 'Soup');
    await this.#write(ada, 'Leeks.');
    await ada.type('Add photos', PHOTO);
    await ada.press('Share', 'Create link');
    const link = await ada.read('dialog input');
    await ada.press('Close');

    await ben.signUp(link);
    await ben.shows('dialog q', 'Ada’s notes');
    await ben.press('Join', 'Soup');
    await this.#expectNote(ben);
  }

  async editOffline() {
    const { ada, ben } = this;
    await this.whileOffline([ada, ben], async () => {
      for (const [device, title, text] of [
        [ada, ' A', ' Salt.'],
        [ben, ' B', ' Dill.'],
      ]) {
        await this.#expectNote(device);
        await device.type('Title', title);
        await device.append(text);
        await device.shows(PREVIEW, `Leeks.${text}`);
      }
      await ada.press('Checklist');
    });
    // Yjs orders concurrent insertions by random ids.
    await ada.shows(TEXT, expect.stringMatching(/^Leeks\. (Salt\. Dill|Dill\. Salt)\.$/));
    this.#text = await ada.read(TEXT);
    await ben.shows(`${TEXT} [data-list=unchecked]`, this.#text);
    await this.#expectNote(ben);
    await ada.shows('.conflict button', 'Soup B by Ben', 'Soup A by Ada');
    await this.inspect(ada);
    await ben.press('Soup A by Ada');
    await ada.shows(BANNER);
    for (const device of [ada, ben]) await device.shows('.title', 'Soup A');
  }

  async deleteAndRestore() {
    const { ada, ben } = this;
    await ben.press('Delete');
    await ada.shows(NOTES, 'Welcome');
    await ada.press('Welcome', 'Trash (1)', 'Soup A', 'Restore');
    await ben.shows(NOTES, 'Soup A', 'Welcome');
    for (const device of [ada, ben]) await this.#expectNote(device);
    await ada.type('Search all notes', 'dil');
    await ada.shows('[aria-label=Results] b', 'Soup A');
  }

  async losePhone(phone) {
    const { deployment, ada, ben } = this;
    await phone.driver.goto(deployment.url);
    await phone.press('I have an account');
    await phone.type('Recovery phrase', this.#phrase);
    await phone.press('Sign in', 'Soup A');
    await this.#expectNote(phone);
    await this.whileOffline([phone], async () => {
      await phone.type('Title', ' stolen');
      await phone.shows(NOTES, 'Soup A stolen', 'Welcome');
      await phone.driver.reload();
      await phone.shows('.title', 'Soup A stolen');
      await phone.driver.goto('about:blank');
    });

    await ada.driver.reload();
    await ada.untilSynced();
    await ada.press('Account of Ada');
    await ada.type('Recovery phrase', this.#phrase);
    await ada.press('Lock out other devices');
    await ada.shows('dialog [role=alert]', expect.stringContaining('are locked out'));
    await ada.press('Close');
    const stolenText = this.#text;
    await this.#write(ada, ' Secret.');
    await this.#expectNote(ben);

    await phone.driver.goto(deployment.url);
    await phone.press('Soup A stolen');
    await phone.shows(BANNER, 'This device was locked out, and no longer syncs.');
    await phone.shows(STATUS, expect.stringContaining('Not syncing. Sign in again.'));
    await this.inspect(phone);
    await this.#write(ben, ' Safe.');
    await this.#expectNote(ada);
    await phone.shows(TEXT, stolenText);
    for (const device of [ada, ben]) await device.shows(NOTES, 'Soup A', 'Welcome');
  }

  /** Both directions work again, so only the lock-out has held the changes back. */
  async findPhone(phone) {
    const { ben } = this;
    await phone.press('Sign in again');
    await phone.type('Recovery phrase', this.#phrase);
    await phone.press('Sign in');
    await this.#expectNote(phone);
    await ben.shows('.title', 'Soup A stolen');

    await phone.press('Account of Ada', 'Sign out');
    await phone.shows('h1', 'Notes that stay yours');
    await phone.shows(TOAST);
    await phone
      .expectResult(async () => (await indexedDB.databases()).filter(({ name }) => name.includes('account')))
      .toEqual([]);
  }

  async updateBesideOldTab() {
    const { deployment, ada, ben } = this;
    const button = '.actions > .primary';
    await ada.shows(TOAST);
    await deployment.update('New note', 'Write');
    const oldTab = await ada.driver.tab();
    const newTab = await ada.driver.newTab();
    await ada.driver.goto(deployment.url);
    await ada.shows(TOAST, 'A new version is ready.');
    await ada.press('Reload');
    await ada.shows(button, 'Write');
    await ada.press('Soup A stolen');
    // The photo moves the text down when it has loaded, so a click before that can miss.
    await this.#expectNote(ada);
    await this.#write(ada, ' New tab.');

    await ada.driver.switchTo(oldTab);
    await this.#expectNote(ada);
    await ada.shows(button, 'New note');
    await this.inspect(ada);
    await this.#write(ada, ' Old tab.');
    await ada.press('Reload');
    await ada.shows(button, 'Write');
    await this.#expectNote(ada);
    await ada.driver.switchTo(newTab);
    for (const device of [ada, ben]) await this.#expectNote(device);
  }

  async changeRoles() {
    const { ada, ben } = this;
    await ada.press('Share');
    await ada.choose('Role of Ben', 'reader');
    await ben.shows(STATUS, 'View only. Ask the owner to let you edit.');
    await ben.shows('.note button, .ql-editor[contenteditable=true]');
    await ada.shows('li:not([aria-busy]) select', 'reader');
    await ada.press('Remove Ben', 'Remove');
    await ada.shows('[aria-label=Members] b', 'Ada');
    await ben.shows(STATUS, expect.stringContaining('You were removed. Ask for a new link.'));

    await ada.press('Create link');
    await ben.driver.goto(await ada.read('dialog input'));
    await ben.press('Join');
    await ben.press('Soup A stolen');
    await this.#expectNote(ben);
    await this.#write(ben, ' Back.');
    await this.#expectNote(ada);
  }

  /** The reload is an offline start. It also ends the direct connections. */
  async whileOffline(devices, work) {
    for (const device of devices) await device.untilCached();
    await this.deployment.stop();
    for (const device of devices) await device.driver.reload();
    for (const device of devices) await device.untilOffline();
    await work();
    await this.deployment.start();
    // A browser sends this event when its network returns.
    for (const { driver } of [this.ada, this.ben]) await driver.run(() => dispatchEvent(new Event('online')));
  }

  async #write(device, text) {
    await device.append(text);
    this.#text += text;
  }

  async #expectNote(device) {
    await device.shows(TEXT, this.#text);
    await device.expectResult(() => document.querySelector('.photos img')?.naturalWidth).toBe(PHOTO_WIDTH);
  }
}
