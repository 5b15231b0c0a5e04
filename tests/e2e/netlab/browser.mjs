// Browsers on the computers of the laboratory. They are driven through pipes, so the driver's
// traffic does not cross the network under test.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:net';
import { pipeline } from 'node:stream';
import { chromium, firefox } from '@playwright/test';
import { CHROMIUM_FLAGS } from '../../../scripts/chromium.mjs';
import { findChromium, findFirefox, ROOT } from '../../../scripts/paths.mjs';

const LAUNCHERS = {
  chromium(script) {
    const args = [...CHROMIUM_FLAGS, '--no-proxy-server', '--ignore-certificate-errors'];
    return chromium.launch({ executablePath: script(`${findChromium()} "$@"`), args });
  },

  /** Firefox is driven through a TCP port, which is forwarded into its namespace. */
  async firefox(script, computer) {
    const forwarder = createServer((socket) => {
      const program = `process.stdin.pipe(net.connect(${port}, '127.0.0.1')).pipe(process.stdout)`;
      const child = spawn(computer.enter, [process.execPath, '-e', program]);
      pipeline(socket, child.stdin, () => {});
      pipeline(child.stdout, socket, () => {});
    });
    await once(forwarder.listen(0, '127.0.0.1').unref(), 'listening');
    const { port } = forwarder.address();
    const withPort = `"\${@/--remote-debugging-port=0/--remote-debugging-port=${port}}"`;
    const executablePath = script(`${findFirefox()} ${withPort}`);
    return firefox.launch({ executablePath, channel: 'moz-firefox', firefoxUserPrefs: { 'network.proxy.type': 0 } });
  },
};

/**
 * Starts a browser on a computer, which serves the folder `site` at `http://localhost`.
 * @param {keyof typeof LAUNCHERS} name
 * @returns {Promise<import('@playwright/test').Page>}
 */
export async function openBrowser(network, computer, site, name = 'chromium') {
  computer.start(`node -e "import('${ROOT}/scripts/serve.mjs').then(({ serve }) => serve('${site}', 80))"`);
  const script = (command) =>
    network.write(`browser-${computer.namespace}`, `#!/bin/bash\nexec ${computer.enter} ${command}`);
  const browser = await LAUNCHERS[name](script, computer);
  network.cleanups.push(() => browser.close());
  await computer.waitForPort(80);
  const page = await browser.newPage({ ignoreHTTPSErrors: true });
  // Playwright gets a copy of each WebSocket message, which slows transfers down. It has no public
  // switch for that.
  if (name === 'chromium')
    await page._connection.toImpl(page).delegate._mainFrameSession._client.send('Network.disable');
  return page;
}
