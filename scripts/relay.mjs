// Runs the relay as a child process: starts it, waits for its address, and stops it.
import { randomInt } from 'node:crypto';
import { createServer } from 'node:net';
import { Failure, start } from './console.mjs';

/** How long a relay may take to print its address. It only has to read a key and open a port. */
const START_TIMEOUT_MS = 20_000;
/** How long a relay may take to end after SIGTERM. Then it is killed. */
const STOP_TIMEOUT_MS = 5_000;
/**
 * How many characters of the relay's log are kept. It may run for weeks, and only the end of the
 * log matters.
 */
const LOG_CHARS_MAX = 64 * 1024;
/**
 * The relay's exit code if it cannot start, for example because of a taken port or an unreadable
 * key.
 */
const EXIT_CANNOT_START = 2;

/**
 * A WebSocket address with a peer id, as the relay prints it. The white space after it shows that
 * the address is complete.
 */
const ADDRESS = /\/ip4\/127\.0\.0\.1\/tcp\/\d+\/ws\/p2p\/[1-9A-HJ-NP-Za-km-z]+(?=\s)/;

/** Returns whether a port of this machine is free at the moment. */
export function portIsFree(port) {
  return new Promise((resolve) => {
    const probe = createServer();
    probe.once('error', () => resolve(false));
    probe.listen(port, '127.0.0.1', () => probe.close(() => resolve(true)));
  });
}

/**
 * Returns a free port. It lies below the ports that the system hands out by itself, so the sockets
 * of other tests cannot take it before the caller listens, or while a relay is restarted.
 */
export async function freePort() {
  // Each worker of Playwright has its own range, or it could take the port of a stopped relay.
  const worker = process.env.TEST_PARALLEL_INDEX;
  const first = worker === undefined ? 12_000 : 24_000 + (Number(worker) % 8) * 1_000;
  for (;;) {
    const port = first + randomInt(worker === undefined ? 12_000 : 1_000);
    if (await portIsFree(port)) return port;
  }
}

/**
 * Returns the port that the environment variable names. Without one, returns the usual port, or any
 * free port if that is taken.
 */
export async function choosePort(variable, usual) {
  const requested = process.env[variable];
  if (requested === undefined || requested === '') return (await portIsFree(usual)) ? usual : freePort();
  const port = Number(requested);
  if (!Number.isInteger(port) || port < 1 || port > 65_535) {
    throw new Failure(`${variable}=${requested} is not a port`, 'use a number from 1 to 65535, or leave it out');
  }
  if (!(await portIsFree(port))) {
    throw new Failure(`port ${port} is taken`, `choose another ${variable}, or leave it out to use any free port`);
  }
  return port;
}

/**
 * Starts a relay on this machine and waits for its address.
 * @param {object} options
 * @param {string} options.binary
 * @param {string} [options.host] by default only this machine can connect
 * @param {number} options.port
 * @param {string} options.identity the key file, created if it is missing. With the same file, a
 * relay has the same address after a restart
 * @param {string[]} [options.options] further arguments for the command
 * @param {Record<string, string>} [options.env]
 * @returns {Promise<{ address: string, pid: number, exited: Promise<number | null>, stop():
 * Promise<void>, signal(name: NodeJS.Signals): void, log(): string }>} `log`: returns the end of
 * its output
 */
export function startRelay({ binary, host = '127.0.0.1', port, identity, options = [], env }) {
  const child = start(binary, ['--listen-ws', `${host}:${port}`, '--identity', identity, ...options], { env });
  let output = '';
  let hasAddress = false;
  let ended = false;
  const exited = new Promise((resolve) => {
    child.once('error', () => resolve(null));
    child.once('close', (code) => {
      ended = true;
      resolve(code);
    });
  });
  const stop = async () => {
    if (ended) return;
    child.kill('SIGTERM');
    const timer = setTimeout(() => child.kill('SIGKILL'), STOP_TIMEOUT_MS);
    await exited;
    clearTimeout(timer);
  };
  return new Promise((resolve, reject) => {
    const fail = (message, remedy) => {
      clearTimeout(timer);
      reject(new Failure(`${message}${output ? `; its output:\n${output.trim()}` : ''}`, remedy));
    };
    const timer = setTimeout(() => {
      child.kill('SIGKILL');
      fail(`the relay did not print its address within ${START_TIMEOUT_MS / 1000} s`);
    }, START_TIMEOUT_MS);
    const onOutput = (chunk) => {
      output = (output + chunk).slice(-LOG_CHARS_MAX);
      if (hasAddress) return;
      const address = ADDRESS.exec(output)?.[0];
      if (address === undefined) return;
      hasAddress = true;
      clearTimeout(timer);
      resolve({ address, pid: child.pid, exited, stop, signal: (name) => child.kill(name), log: () => output });
    };
    child.stdout.setEncoding('utf8').on('data', onOutput);
    child.stderr.setEncoding('utf8').on('data', onOutput);
    child.once('error', (error) => fail(`the relay could not be started: ${error.message}`, 'run `npm run build`'));
    exited.then((code) =>
      fail(
        `the relay ended with code ${code}`,
        code === EXIT_CANNOT_START ? 'free its port or choose another with RELAY_PORT' : undefined,
      ),
    );
  });
}
