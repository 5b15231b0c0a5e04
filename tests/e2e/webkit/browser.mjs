// Drives WebKit through plain WebDriver, with the few commands that the tests need. Playwright
// supports only its own build of WebKit.
//
// An "unknown error" without a message means that the page's process has crashed. WebKitGTK 2.50
// rarely does so by itself, in its interpreter of wasm. `dmesg` then shows a segfault at an address
// that ends near 46505845: that marker of a signal frame has overwritten a saved register.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, readFileSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { freePort } from '../../../scripts/relay.mjs';

const BROWSER = fileURLToPath(new URL('browser.py', import.meta.url));

/** How long the driver may take to answer after its start. */
const START_TIMEOUT_MS = 20_000;
/** How long a function in a page may run. */
const SCRIPT_TIMEOUT_MS = 60_000;

/** A browser that WebDriver controls. */
export class WebKit {
  #driver;
  #url;

  /**
   * Starts a browser.
   * @param {string[]} options the options of `browser.py`
   */
  static async start(...options) {
    const port = await freePort();
    const browser = new WebKit(launch('WebKitWebDriver', [`--port=${port}`]), `http://127.0.0.1:${port}`);
    const deadline = Date.now() + START_TIMEOUT_MS;
    while (!(await fetch(`${browser.#url}/status`).catch(() => undefined))) {
      if (Date.now() > deadline) throw new Error('WebKitWebDriver does not answer');
      await sleep(50);
    }
    const alwaysMatch = { 'webkitgtk:browserOptions': { binary: BROWSER, args: options } };
    const { sessionId } = await browser.#send('POST', '/session', { capabilities: { alwaysMatch } });
    browser.#url += `/session/${sessionId}`;
    await browser.#send('POST', '/timeouts', { script: SCRIPT_TIMEOUT_MS });
    return browser;
  }

  constructor(driver, url) {
    this.#driver = driver;
    this.#url = url;
  }

  async #send(method, path, body) {
    const response = await fetch(this.#url + path, { method, body: body && JSON.stringify(body) });
    const { value } = await response.json();
    if (!response.ok) throw new Error(`${path}: ${value.error}: ${value.message}`);
    return value;
  }

  goto(url) {
    return this.#send('POST', '/url', { url });
  }

  reload() {
    return this.#send('POST', '/refresh', {});
  }

  back() {
    return this.#send('POST', '/back', {});
  }

  /** Returns the handle of the current tab. */
  tab() {
    return this.#send('GET', '/window');
  }

  /** Switches to another tab. */
  switchTo(tab) {
    return this.#send('POST', '/window', { handle: tab });
  }

  /** Opens a tab, which has a process of its own, and switches to it. */
  async newTab() {
    const { handle } = await this.#send('POST', '/window/new', { type: 'tab' });
    await this.switchTo(handle);
    return handle;
  }

  /** Runs a function in the page, which may be async, and returns its result. */
  async run(action, ...args) {
    const script = `const done = arguments[arguments.length - 1];
      (async () => (${action})(...[...arguments].slice(0, -1)))()
        .then((value) => done({ value }), (error) => done({ error: String(error) }));`;
    const { value, error } = await this.#send('POST', '/execute/async', { script, args });
    if (error !== undefined) throw new Error(error);
    return value;
  }

  /** Types into the element that matches a selector. `\uE007` is the Enter key. */
  async type(selector, text) {
    const id = await this.#find(selector);
    await this.#send('POST', `/element/${id}/value`, { text });
  }

  async click(selector) {
    await this.#send('POST', `/element/${await this.#find(selector)}/click`, {});
  }

  select(selector, value) {
    return this.click(`${selector} option[value="${value}"]`);
  }

  async #find(selector) {
    const found = await this.#send('POST', '/element', { using: 'css selector', value: selector });
    return Object.values(found)[0];
  }

  async close() {
    // End the session first, so that the browser can finish writing its profile.
    await this.#send('DELETE', '').catch(() => {});
    await kill(this.#driver);
  }
}

/**
 * A browser without WebDriver, so that its processes can be killed. It has the methods of `WebKit`.
 */
export class StandaloneWebKit {
  #process;
  #answers;
  #tab = 0;
  #tabCount = 1;

  /** @param {string[]} options the options of `browser.py` */
  constructor(...options) {
    this.#process = launch(BROWSER, [...options, '--standalone'], ['pipe', 'pipe', 'ignore']);
    this.#answers = createInterface(this.#process.stdout)[Symbol.asyncIterator]();
  }

  async #send(command) {
    this.#process.stdin.write(`${JSON.stringify({ tab: this.#tab, ...command })}\n`);
    const { value, error } = JSON.parse((await this.#answers.next()).value ?? '{ "error": "the browser has ended" }');
    if (error !== undefined) throw new Error(error);
    return value;
  }

  goto(url) {
    return this.#send({ url });
  }

  tab() {
    return this.#tab;
  }

  switchTo(tab) {
    this.#tab = tab;
  }

  newTab() {
    this.#tab = this.#tabCount++;
    return this.#tab;
  }

  run(action, ...args) {
    const script = `return (async () => (${action})(...${JSON.stringify(args)}))()
      .then((value) => ({ value }), (error) => ({ error: String(error) })).then(JSON.stringify);`;
    return this.#send({ script });
  }

  type(selector, text) {
    const type = (selector, text) => {
      const field = document.querySelector(selector);
      field.focus();
      getSelection().modify('move', 'forward', 'documentboundary');
      document.execCommand('insertText', false, text);
    };
    return this.run(type, selector, text);
  }

  click(selector) {
    return this.run((selector) => document.querySelector(selector).click(), selector);
  }

  /** Kills the process that manages IndexedDB, as iOS does from time to time. */
  killNetworkProcess() {
    const found = this.#processes('WebKitNetworkProcess');
    if (found.length !== 1) throw new Error(`${found.length} network processes instead of one`);
    process.kill(found[0], 'SIGKILL');
  }

  /**
   * Stops the process of the first tab, as a phone does in the background. Returns how to resume.
   */
  suspendFirstTab() {
    const [first] = this.#processes('WebKitWebProcess');
    process.kill(first, 'SIGSTOP');
    return () => process.kill(first, 'SIGCONT');
  }

  /** Returns the ids of this browser's processes with a name, the oldest first. */
  #processes(name) {
    const found = readdirSync('/proc').flatMap((pid) => {
      try {
        // The name of a process may contain any character. The fields after it begin with the
        // third.
        const fields = readFileSync(`/proc/${pid}/stat`, 'utf8')
          .replace(/^.*\) /s, '')
          .split(' ');
        const [group, startedAt] = [fields[2], fields[19]].map(Number);
        const isMatch = group === this.#process.pid && readFileSync(`/proc/${pid}/cmdline`, 'utf8').includes(name);
        return isMatch ? [{ pid: Number(pid), startedAt }] : [];
      } catch {
        // It is no process, or has ended in the meantime.
        return [];
      }
    });
    return found.sort((one, other) => one.startedAt - other.startedAt).map(({ pid }) => pid);
  }

  close() {
    return kill(this.#process);
  }
}

/** Starts a program as the leader of a process group, which all of WebKit's processes belong to. */
function launch(command, args, stdio = 'ignore') {
  return spawn(command, args, { stdio, detached: true });
}

/** Kills a process and its group. */
async function kill(leader) {
  const exited = leader.exitCode === null && leader.signalCode === null ? once(leader, 'exit') : undefined;
  try {
    process.kill(-leader.pid, 'SIGKILL');
  } catch {
    // All processes have ended already.
  }
  await exited;
}
