// Runs commands as root: directly, or with sudo.
import { spawnSync } from 'node:child_process';
import { outputOf } from './console.mjs';

/** How often sudo's cached password is renewed. It would expire before the last tests begin. */
const RENEWAL_INTERVAL_MS = 60_000;

export const isRoot = () => process.getuid?.() === 0;

/**
 * Returns whether the commands of {@link asRoot} will run. In a terminal, sudo may ask for the
 * password, so no other step may show its progress meanwhile.
 */
export async function requestRoot(purpose) {
  if (isRoot()) return true;
  const isAllowed = async () => (await outputOf('sudo', ['-n', 'true'])) !== undefined;
  if (!(await isAllowed())) {
    if (!process.stdin.isTTY) return false;
    const prompt = `  sudo needs the password of %p for ${purpose} (Ctrl-D declines): `;
    spawnSync('sudo', ['-p', prompt, 'true'], { stdio: 'inherit' });
    if (!(await isAllowed())) return false;
  }
  console.log(`  using sudo for ${purpose}`);
  setInterval(isAllowed, RENEWAL_INTERVAL_MS).unref();
  return true;
}

/**
 * Returns the program and the arguments that run a command as root, with these variables. They
 * never ask for a password.
 * @returns {[string, string[]]}
 */
export function asRoot(command, env = {}) {
  const args = [...Object.entries(env).map(([name, value]) => `${name}=${value}`), ...command];
  return isRoot() ? ['env', args] : ['sudo', ['-n', 'env', ...args]];
}
