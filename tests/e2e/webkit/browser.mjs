// Drives WebKit through plain WebDriver, with the few commands that the tests need. Playwright
// supports only its own build of WebKit.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, readFileSync } from 'node:fs';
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

/** A browser that shows one page without WebDriver, so that its processes can be killed. */
export class StandaloneWebKit {
  #process;

  /**
   * @param {string} url
   * @param {string[]} options the options of `browser.py`
   */
  constructor(url, ...options) {
    this.#process = launch(BROWSER, [...options, `--url=${url}`]);
  }

  /** Kills the process that manages IndexedDB, as iOS does from time to time. */
  killNetworkProcess() {
    const found = readdirSync('/proc').filter((name) => /^\d+$/.test(name) && this.#isNetworkProcess(name));
    if (found.length !== 1) throw new Error(`${found.length} network processes instead of one`);
    process.kill(Number(found[0]), 'SIGKILL');
  }

  #isNetworkProcess(pid) {
    try {
      // The fields after the process name are state, parent and group. The name may contain any
      // character.
      const [, , group] = readFileSync(`/proc/${pid}/stat`, 'utf8')
        .replace(/^.*\) /s, '')
        .split(' ');
      return (
        Number(group) === this.#process.pid &&
        readFileSync(`/proc/${pid}/cmdline`, 'utf8').includes('WebKitNetworkProcess')
      );
    } catch {
      // The process has ended in the meantime.
      return false;
    }
  }

  close() {
    return kill(this.#process);
  }
}

/** Starts a program as the leader of a process group, which all of WebKit's processes belong to. */
function launch(command, args) {
  return spawn(command, args, { stdio: 'ignore', detached: true });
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
