// A machine of the laboratory: a network namespace. Only root can make one.
import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { delimiter, dirname, join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { relayBinary, SERVERS } from '../../../scripts/paths.mjs';

/** Returns whether this process may make network namespaces. */
export function hasNamespaces() {
  return spawnSync('unshare', ['--net', '--mount', 'nft', 'add', 'table', 'probe']).status === 0;
}

/** A machine in the network. Its commands find the relay, nginx, Caddy, Pebble and coturn. */
export class Host {
  /** A script that runs its arguments on this host. */
  enter;
  /** The output of all programs that were started. */
  log = '';

  constructor(namespace, folder) {
    this.namespace = namespace;
    this.folder = folder;
    execFileSync('ip', ['netns', 'add', namespace]);
    this.enter = join(folder, namespace);
    // Each command has its own mounts, so the machine's list of hosts stays as it is.
    const inside = `mount --bind ${folder}/hosts /etc/hosts && exec "$@"`;
    writeFileSync(this.enter, `#!/bin/sh\nexec ip netns exec ${namespace} sh -c '${inside}' sh "$@"\n`, {
      mode: 0o755,
    });
    // With duplicate address detection, an address appears a second after its link is up. Chromium
    // takes that for a new network, and aborts the page that it is loading.
    this.run('[ ! -d /proc/sys/net/ipv6 ] || echo 0 >/proc/sys/net/ipv6/conf/default/accept_dad');
    this.run('ip link set lo up');
  }

  /** Runs a shell script to its end. Returns its output. */
  run(script) {
    return execFileSync(this.enter, ['sh', '-ec', script], { ...this.#options(), encoding: 'utf8', stdio: 'pipe' });
  }

  /** Starts a command, which runs until the host is removed. */
  start(command, env = {}) {
    const child = spawn(this.enter, ['sh', '-c', `exec ${command}`], this.#options(env));
    for (const output of [child.stdout, child.stderr]) output.on('data', (chunk) => (this.log += chunk));
    return child;
  }

  /** Returns whether a program listens on a TCP port. */
  isListening(port, address = '') {
    return this.run(`ss -Hltn src ${address}:${port}`) !== '';
  }

  /** Resolves when a program listens on a TCP port. */
  async waitForPort(port, address = '') {
    for (let tries = 0; !this.isListening(port, address); tries += 1) {
      if (tries === 400) throw new Error(`nothing listens on port ${port}:\n${this.log}`);
      await setTimeout(50);
    }
  }

  /** Ends all processes of the host, and removes it. */
  remove() {
    spawnSync('sh', ['-c', `kill -9 $(ip netns pids ${this.namespace}); ip netns delete ${this.namespace}`]);
  }

  #options(env = {}) {
    const programs = dirname(process.env.GOSSIPSTORE_RELAY ?? relayBinary('dev'));
    const PATH = [programs, `${SERVERS}/usr/bin`, `${SERVERS}/usr/sbin`, process.env.PATH].join(delimiter);
    return { cwd: this.folder, env: { PATH, HOME: this.folder, ...env } };
  }
}
