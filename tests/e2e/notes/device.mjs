import { expect } from '@playwright/test';

const WAIT = { timeout: 60_000, intervals: [50, 100, 250] };
const TARGET = '[data-target]';
const ATTEMPTS_MAX = 3;

/** A browser profile with the notes app. Its driver has the methods of the class `WebKit`. */
export class Device {
  constructor(name, driver) {
    this.name = name;
    this.driver = driver;
  }

  /** Returns matchers that wait for the result of a function in the page. */
  expectResult(action, ...args) {
    // A page that is loading cannot answer.
    const run = () => this.driver.run(action, ...args).catch((error) => error);
    return expect.poll(run, { ...WAIT, message: `${this.name}: ${args[0] ?? action}` });
  }

  /** Waits until the elements of a selector have exactly these texts. */
  async shows(selector, ...texts) {
    try {
      await this.expectResult(readTexts, selector).toEqual(texts);
    } catch (cause) {
      throw new Error(`the page of ${this.name} shows: ${await this.driver.run(readTexts, '#app')}`, { cause });
    }
  }

  async read(selector) {
    await this.expectResult(readTexts, selector).toHaveLength(1);
    return (await this.driver.run(readTexts, selector))[0];
  }

  /** Clicks the controls with these names. */
  async press(...names) {
    for (const name of names) await this.#use(name, () => this.driver.click(TARGET));
  }

  /** Types at the end of a field. For a file input, the text is a path. */
  type(name, text) {
    return this.#use(name, () => this.driver.type(TARGET, text));
  }

  /** Types at the end of the open note. */
  async append(text) {
    // Without a click below the text, WebDriver types at its start.
    await this.press('Text');
    await this.type('Text', text);
  }

  choose(name, value) {
    return this.#use(name, () => this.driver.select(TARGET, value));
  }

  /** Creates an account, and returns its phrase. */
  async signUp(url) {
    await this.driver.goto(url);
    await this.type('Your name', this.name);
    await this.press('Create account');
    const phrase = await this.read('.phrase');
    await this.press('I have written them down', 'Open my notes');
    return phrase;
  }

  untilCached() {
    return this.expectResult(() => navigator.serviceWorker.controller?.scriptURL).toEqual(
      expect.stringContaining('/notes/sw.js'),
    );
  }

  untilSynced() {
    return this.shows('.list .status', 'Synced, end-to-end encrypted');
  }

  untilOffline() {
    return this.shows('.list .status', 'Offline. Changes stay here, and sync later.');
  }

  /** Marks a control and acts on it. The app may replace it in between, which removes the mark. */
  async #use(name, act) {
    for (let attempt = 1; ; attempt += 1) {
      await this.expectResult(markControl, name).toBe(true);
      try {
        return await act();
      } catch (cause) {
        const isReplaced = (await this.driver.run(readTexts, TARGET)).length === 0;
        if (!isReplaced || attempt === ATTEMPTS_MAX) throw new Error(`${this.name} cannot use ${name}`, { cause });
      }
    }
  }
}

/** Runs in the page. */
function readTexts(selector) {
  return Array.from(document.querySelectorAll(selector), (element) =>
    element.matches('input, select, textarea') ? element.value : element.textContent.trim(),
  );
}

/** Runs in the page, because WebDriver cannot find a control by its name. */
function markControl(name) {
  document.querySelector('[data-target]')?.removeAttribute('data-target');
  const root = [...document.querySelectorAll('dialog')].at(-1) ?? document.querySelector('#app');
  const controls = [...root.querySelectorAll('a, button, summary, input, select, textarea, [contenteditable=true]')];
  const nameOf = (control) =>
    control.ariaLabel ?? (control.labels?.[0] ?? control.querySelector('b') ?? control).textContent.trim();
  // A device that catches up may pass a state in which a note is in the closed trash.
  const control = controls.find((control) => nameOf(control) === name && control.checkVisibility());
  control?.setAttribute('data-target', '');
  return control ? true : root.textContent;
}
