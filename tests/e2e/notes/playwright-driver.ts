import type { Page } from '@playwright/test';

/** Gives a page the methods of the class `WebKit`, so that one story runs in all browsers. */
export class PlaywrightDriver {
  constructor(private page: Page) {}

  async goto(url: string): Promise<void> {
    await this.page.goto(url);
  }

  async reload(): Promise<void> {
    await this.page.reload();
  }

  tab(): Page {
    return this.page;
  }

  async switchTo(tab: Page): Promise<void> {
    this.page = tab;
    await tab.bringToFront();
  }

  async newTab(): Promise<Page> {
    await this.switchTo(await this.page.context().newPage());
    return this.page;
  }

  run(action: (argument: unknown) => unknown, argument?: unknown): Promise<unknown> {
    return this.page.evaluate(action, argument);
  }

  async click(selector: string): Promise<void> {
    // In Firefox, an editor takes no text while another window has the focus.
    await this.page.bringToFront();
    await this.page.click(selector);
  }

  async select(selector: string, value: string): Promise<void> {
    await this.page.selectOption(selector, value);
  }

  async type(selector: string, text: string): Promise<void> {
    const field = this.page.locator(selector);
    if ((await field.getAttribute('type')) === 'file') return field.setInputFiles(text);
    await this.click(selector);
    await this.page.keyboard.press('Control+End');
    await this.page.keyboard.type(text);
  }
}
