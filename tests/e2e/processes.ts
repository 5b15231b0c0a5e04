// Finds the processes of a browser through Linux's `/proc`.
import { readdirSync, readFileSync } from 'node:fs';

/**
 * Kills all processes of a browser at once with SIGKILL, like a crash of the machine.
 * @param folder the browser's profile, which identifies its processes
 */
export function killBrowser(folder: string): void {
  // Playwright starts the browser as the leader of a process group that contains all its processes.
  for (const leader of leadersWith(folder)) process.kill(-leader, 'SIGKILL');
}

/** Returns the process group leaders that were started with this folder as an argument. */
function leadersWith(folder: string): number[] {
  const found = readdirSync('/proc')
    .filter((name) => /^\d+$/.test(name))
    .map(Number)
    .filter((pid) => {
      try {
        const args = readFileSync(`/proc/${pid}/cmdline`, 'utf8').split('\0');
        if (!args.some((arg) => arg === folder || arg.endsWith(`=${folder}`))) return false;
        // The fields after the process name are state, parent and group. The name is in parentheses
        // and may contain any character.
        const [, , group] = readFileSync(`/proc/${pid}/stat`, 'utf8')
          .replace(/^.*\) /s, '')
          .split(' ');
        return Number(group) === pid;
      } catch {
        // The process has ended in the meantime.
        return false;
      }
    });
  if (found.length === 0) throw new Error(`no browser runs on the profile ${folder}`);
  return found;
}
