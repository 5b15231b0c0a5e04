/** Gives a page the methods of the class `WebKit`, so that one story runs in all browsers. */
export class PlaywrightDriver {
  constructor(page) {
    this.page = page;
  }

  async goto(url) {
    await this.page.goto(url);
  }

  async reload() {
    await this.page.reload();
  }

  tab() {
    return this.page;
  }

  async switchTo(tab) {
    this.page = tab;
    await tab.bringToFront();
  }

  async newTab() {
    await this.switchTo(await this.page.context().newPage());
    return this.page;
  }

  run(action, argument) {
    return this.page.evaluate(action, argument);
  }

  async click(selector) {
    // In Firefox, an editor takes no text while another window has the focus.
    await this.page.bringToFront();
    await this.page.click(selector);
  }

  async select(selector, value) {
    await this.page.selectOption(selector, value);
  }

  async type(selector, text) {
    const field = this.page.locator(selector);
    if ((await field.getAttribute('type')) === 'file') return field.setInputFiles(text);
    await this.click(selector);
    await this.page.keyboard.press('Control+End');
    await this.page.keyboard.type(text);
  }
}
