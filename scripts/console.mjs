// How the scripts run other programs and report to the user. Every long step shows progress. Every
// failure shows the end of the program's output and how to fix the problem.
import { spawn } from 'node:child_process';
import { styleText } from 'node:util';
import { childEnv, ROOT } from './paths.mjs';

/** How often a quiet step reports that it is still running, if there is no terminal. */
const HEARTBEAT_MS = 30_000;
/** How often the line of a running step is redrawn in a terminal. */
const REDRAW_MS = 200;
/** How long a program may take to end after SIGTERM. Then it is killed. */
const TERMINATION_TIMEOUT_MS = 5_000;
/** How many lines of a quiet program's output are kept, to be shown if it fails. */
const TAIL_LINES_MAX = 60;

const isInteractive = process.stdout.isTTY === true && !process.env.CI;
export const bold = (text) => styleText('bold', text);
export const dim = (text) => styleText('dim', text);
export const green = (text) => styleText('green', text);
export const red = (text) => styleText('red', text);

/** An error whose message is enough for the user. It is shown without a stack trace. */
export class Failure extends Error {
  /**
   * @param {string} message the cause
   * @param {string} [remedy] how to fix it
   */
  constructor(message, remedy) {
    super(remedy ? `${message}\n  → ${remedy}` : message);
  }
}

/** Formats milliseconds as `7.3 s` or `2:05 min`. */
export function duration(ms) {
  if (ms < 60_000) return `${(ms / 1000).toFixed(1)} s`;
  const seconds = Math.round(ms / 1000);
  return `${Math.floor(seconds / 60)}:${String(seconds % 60).padStart(2, '0')} min`;
}

/** Formats bytes as `431 KB`, in powers of 1,000 like the browsers' developer tools. */
export function kilobytes(bytes) {
  return `${Math.round(bytes / 1000).toLocaleString('en')} KB`;
}

export function heading(text) {
  console.log(`\n${bold(text)}`);
}

/** All running child processes, so that an interrupted script leaves none behind. */
const children = new Set();
/** The child processes that lead a process group. */
const groupLeaders = new WeakSet();

/** @param {import('node:child_process').ChildProcess} child */
function track(child) {
  children.add(child);
  child.once('close', () => children.delete(child));
  child.once('error', () => children.delete(child));
}

/**
 * Sends a signal to a child process. If it leads a process group, the whole group gets the signal.
 */
function signal(child, name) {
  if (child.pid === undefined) return;
  try {
    if (groupLeaders.has(child) && process.platform !== 'win32') process.kill(-child.pid, name);
    else child.kill(name);
  } catch (error) {
    // The process has ended in the meantime.
    if (error.code !== 'ESRCH') throw error;
  }
}

/**
 * Ends a child process, by force if it does not react. After that, does not wait for processes that
 * still hold its output open.
 */
function terminate(child) {
  signal(child, 'SIGTERM');
  const timer = setTimeout(() => {
    signal(child, 'SIGKILL');
    child.stdout?.destroy();
    child.stderr?.destroy();
  }, TERMINATION_TIMEOUT_MS);
  child.once('close', () => clearTimeout(timer));
}

/**
 * Starts a program and returns its process. For programs that keep running.
 * @param {string} command
 * @param {string[]} args
 * @param {import('node:child_process').SpawnOptions & { env?: Record<string, string> }} [options]
 */
export function start(command, args, options = {}) {
  const child = spawn(command, args, {
    cwd: ROOT,
    stdio: ['ignore', 'pipe', 'pipe'],
    ...options,
    env: childEnv(options.env),
  });
  track(child);
  if (options.detached) groupLeaders.add(child);
  return child;
}

/**
 * Runs a program to its end.
 *
 * With `show: true`, prints its output as it comes. Otherwise prints one line while the program
 * runs, and its output only if it fails.
 * @param {string} label the name of the step, shown to the user
 * @param {string} command
 * @param {string[]} args
 * @param {{ cwd?: string, env?: Record<string, string>, show?: boolean, remedy?: string, onLine?:
 * (line: string) => void, mayFail?: boolean, limitMs?: number, stopAt?: RegExp }} [options]
 * `limitMs`: after this time, the program and all processes that it started are ended, which counts
 * as a failure. `stopAt`: a line of its output ends it in the same way
 * @returns {Promise<{ code: number, output: string, timedOut: boolean }>} `output` contains both
 * streams
 */
export async function run(label, command, args, options = {}) {
  const { cwd = ROOT, env, show = false, remedy, onLine, mayFail = false, limitMs, stopAt } = options;
  const startedAt = Date.now();
  const lines = [];
  let output = '';
  let lastLine = '';
  // A process group of its own, so that the processes it started can be ended with it.
  const child = start(command, args, { cwd, env, detached: limitMs !== undefined });
  let timedOut = false;
  const limitTimer =
    limitMs === undefined
      ? undefined
      : setTimeout(() => {
          timedOut = true;
          terminate(child);
        }, limitMs);

  const draw = () => {
    // Steps that run side by side share one line, which shows the oldest.
    if (children.values().next().value !== child) return;
    const width = (process.stdout.columns || 100) - 1;
    const text = `  … ${label} ${duration(Date.now() - startedAt)}  ${lastLine}`.slice(0, width);
    process.stdout.write(`\r\x1b[2K${dim(text)}`);
  };
  const heartbeat = () => console.log(dim(`  … ${label}: ${duration(Date.now() - startedAt)}  ${lastLine}`));
  if (show) console.log(dim(`$ ${[command, ...args].join(' ')}`));
  const timer = show
    ? undefined
    : setInterval(isInteractive ? draw : heartbeat, isInteractive ? REDRAW_MS : HEARTBEAT_MS);

  const capture = (stream, out) => {
    let partialLine = '';
    stream.setEncoding('utf8');
    stream.on('data', (chunk) => {
      if (show) out.write(chunk);
      output += chunk;
      const parts = (partialLine + chunk).split(/\r?\n|\r/);
      partialLine = parts.pop() ?? '';
      for (const line of parts) {
        if (line.trim()) lastLine = line.trim();
        onLine?.(line);
        if (stopAt?.test(line)) terminate(child);
        lines.push(line);
        if (lines.length > TAIL_LINES_MAX) lines.shift();
      }
    });
  };
  capture(child.stdout, process.stdout);
  capture(child.stderr, process.stderr);

  const code = await new Promise((resolve, reject) => {
    child.once('error', (error) => {
      reject(
        error.code === 'ENOENT' ? new Failure(`${label}: the program \`${command}\` was not found`, remedy) : error,
      );
    });
    child.once('close', (status, signal) => resolve(timedOut ? 1 : (status ?? (signal ? 1 : 0))));
  }).finally(() => {
    clearInterval(timer);
    clearTimeout(limitTimer);
    if (!show && isInteractive) process.stdout.write('\r\x1b[2K');
  });

  if (timedOut) console.error(red(`✗ ${label}: timed out after ${duration(limitMs)}`));
  if (code !== 0 && !mayFail) {
    if (!show) console.error(lines.join('\n'));
    throw new Failure(`${label} failed (\`${[command, ...args].join(' ')}\` ended with code ${code})`, remedy);
  }
  if (!show && code === 0) console.log(`  ${green('✓')} ${label} ${dim(duration(Date.now() - startedAt))}`);
  return { code, output, timedOut };
}

/**
 * Returns the output of a program, or `undefined` if it is missing or fails. For short queries such
 * as `--version`.
 */
export async function outputOf(command, args) {
  return new Promise((resolve) => {
    const child = start(command, args, { stdio: ['ignore', 'pipe', 'ignore'] });
    let output = '';
    child.stdout?.setEncoding('utf8').on('data', (chunk) => {
      output += chunk;
    });
    child.once('error', () => resolve(undefined));
    child.once('close', (code) => resolve(code === 0 ? output.trim() : undefined));
  });
}

let onInterruption = (code) => process.exit(code);

/**
 * Sets the handler that runs when the user presses Ctrl-C, after all child processes got the
 * signal. By default the script exits at once.
 */
export function handleInterruption(handler) {
  onInterruption = handler;
}

/**
 * Runs the main function of a script. Turns an error into an exit code, and prints a [`Failure`]
 * without a stack trace.
 */
export async function main(run) {
  for (const [name, code] of [
    ['SIGINT', 130],
    ['SIGTERM', 143],
  ]) {
    process.on(name, () => {
      for (const child of children) signal(child, name);
      onInterruption(code);
    });
  }
  try {
    process.exitCode = (await run(process.argv.slice(2))) ?? 0;
  } catch (error) {
    console.error(error instanceof Failure ? `\n${red('✗')} ${error.message}` : error);
    process.exitCode = 1;
  }
  // Ends the remaining child processes of a script that failed half-way.
  for (const child of children) signal(child, 'SIGTERM');
}
