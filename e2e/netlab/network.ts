// A small internet on this machine, made of network namespaces: one server, and homes whose routers
// translate addresses. Only root can make it.
import { type ChildProcess, execFileSync, spawn, spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, dirname, join } from 'node:path';
import { relayBinary, SERVERS } from '../../scripts/paths.mjs';

/** Addresses for documentation (RFC 5737). The server has `.1`, the router of home N `.10N`. */
export const INTERNET = '203.0.113';

/** The name of the server. */
export const DOMAIN = 'relay.example.org';

/** Like most home routers: keeps the port where it can, and lets in only answers. */
const ROUTER_RULES = `table ip home {
  chain input { type filter hook input priority 0; iifname wan drop; }
  chain forward { type filter hook forward priority 0; policy drop; ct state established accept; iifname lan accept; }
  chain out { type nat hook postrouting priority 100; oifname wan masquerade; }
}`;

/** Returns whether this process may make network namespaces. */
export function hasNamespaces(): boolean {
  return spawnSync('unshare', ['--net', '--mount', 'nft', 'add', 'table', 'probe']).status === 0;
}

/** A machine in the network. Its commands find the relay, nginx, Caddy and Pebble. */
export class Host {
  /** A script that runs its arguments on this host. */
  readonly enter: string;
  /** The output of all programs that were started. */
  log = '';

  constructor(
    readonly namespace: string,
    private readonly folder: string,
  ) {
    execFileSync('ip', ['netns', 'add', namespace]);
    this.enter = join(folder, namespace);
    // Each command has its own mounts, so the machine's list of hosts stays as it is.
    const inside = `mount --bind ${folder}/hosts /etc/hosts && exec "$@"`;
    writeFileSync(this.enter, `#!/bin/sh\nexec ip netns exec ${namespace} sh -c '${inside}' sh "$@"\n`, {
      mode: 0o755,
    });
    this.run('ip link set lo up');
  }

  /** Runs a shell script to its end. Returns its output. */
  run(script: string): string {
    return execFileSync(this.enter, ['sh', '-ec', script], { ...this.#options(), encoding: 'utf8', stdio: 'pipe' });
  }

  /** Starts a command, which runs until the host is removed. */
  start(command: string, env: Record<string, string> = {}): ChildProcess {
    const child = spawn(this.enter, ['sh', '-c', `exec ${command}`], this.#options(env));
    for (const output of [child.stdout, child.stderr]) output.on('data', (chunk) => (this.log += chunk));
    return child;
  }

  /** Returns whether a program listens on a TCP port. */
  listens(port: number): boolean {
    return this.run(`ss -Hltn sport = :${port}`) !== '';
  }

  /** Ends all processes of the host, and removes it. */
  remove(): void {
    spawnSync('sh', ['-c', `kill -9 $(ip netns pids ${this.namespace}); ip netns delete ${this.namespace}`]);
  }

  #options(env = {}) {
    const programs = dirname(process.env.GOSSIPSTORE_RELAY ?? relayBinary('dev'));
    const PATH = [programs, `${SERVERS}/usr/bin`, `${SERVERS}/usr/sbin`, process.env.PATH].join(delimiter);
    return { cwd: this.folder, env: { PATH, HOME: this.folder, ...env } };
  }
}

export class Network {
  /** The working and home folder of all hosts. */
  readonly folder = mkdtempSync(join(tmpdir(), 'gossipstore-netlab-'));
  readonly server: Host;
  readonly #hosts: Host[] = [];
  #homes = 0;

  constructor() {
    // Chromium looks up STUN servers with a dot at the end.
    this.write('hosts', `127.0.0.1 localhost\n${INTERNET}.1 ${DOMAIN} ${DOMAIN}.\n`);
    this.server = this.#host('server');
    // A bridge without an address of its own changes it when a home is added.
    this.server.run(
      `ip link add name internet address 02:00:00:00:00:01 up type bridge; ip address add ${INTERNET}.1/24 dev internet`,
    );
  }

  /** Adds a router and a computer behind it. Returns the computer. */
  home(): Host {
    this.#homes += 1;
    const n = this.#homes;
    const router = this.#host(`router${n}`);
    const computer = this.#host(`home${n}`);
    this.server.run(`ip link add name home${n} master internet up type veth peer name wan netns ${router.namespace}`);
    router.run(`
      ip link set wan up; ip address add ${INTERNET}.10${n}/24 dev wan
      ip link add name lan up type veth peer name eth0 netns ${computer.namespace}
      ip address add 192.168.${n}.1/24 dev lan
      echo 1 >/proc/sys/net/ipv4/ip_forward
      nft '${ROUTER_RULES}'`);
    computer.run(
      `ip link set eth0 up; ip address add 192.168.${n}.2/24 dev eth0; ip route add default via 192.168.${n}.1`,
    );
    return computer;
  }

  /** Writes a file into the folder. Returns its path. */
  write(name: string, content: string): string {
    const path = join(this.folder, name);
    writeFileSync(path, content, { mode: 0o700 });
    return path;
  }

  remove(): void {
    for (const host of this.#hosts) host.remove();
    rmSync(this.folder, { recursive: true, force: true, maxRetries: 5 });
  }

  #host(name: string): Host {
    const host = new Host(`gossipstore-${process.pid}-${name}`, this.folder);
    this.#hosts.push(host);
    return host;
  }
}
