// A small internet on this machine, made of network namespaces: one server, and routers with
// computers behind them.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DOMAIN, INTERNET, INTERNET6 } from './addresses.mjs';
import { Host } from './host.mjs';
import { Router } from './router.mjs';

let hostCount = 0;

export class Network {
  /** The working and home folder of all hosts. */
  folder = mkdtempSync(join(tmpdir(), 'gossipstore-netlab-'));
  #hosts = [];
  #routers = 0;
  /** Functions to call before the hosts are removed. */
  cleanups = [];

  constructor() {
    // Chromium looks up STUN servers with a dot at the end.
    this.write('hosts', `127.0.0.1 localhost\n${INTERNET}.1 ${DOMAIN} ${DOMAIN}.\n`);
    this.server = this.host();
    // A bridge without an address of its own changes it when a router is added.
    this.server.run(
      `ip link add name internet address 02:00:00:00:00:01 up type bridge; ip address add ${INTERNET}.1/24 dev internet`,
    );
  }

  /** Adds a machine without any connection. */
  host() {
    const host = new Host(`gossipstore-${process.pid}-${hostCount++}`, this.folder);
    this.#hosts.push(host);
    return host;
  }

  /** @param {import('./router.mjs').RouterOptions} options */
  router(options = {}) {
    return new Router(this, ++this.#routers, options);
  }

  /** Makes a self-signed certificate for the server: `fullchain.pem` and `privkey.pem`. */
  createCertificate() {
    const names = `-subj /CN=${DOMAIN} -addext subjectAltName=DNS:${DOMAIN} -addext basicConstraints=CA:false`;
    this.server.run(
      `openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes ${names} -keyout privkey.pem -out fullchain.pem`,
    );
  }

  /** Starts a relay with TLS and STUN. Returns its URL. */
  async startRelay(program = 'gossipstore-relay') {
    this.createCertificate();
    this.server.start(
      `${program} --listen-ws ${INTERNET}.1:443 --listen-ws 127.0.0.1:80 --domain ${DOMAIN} --tls-cert fullchain.pem --tls-key privkey.pem`,
    );
    await this.server.waitForPort(443, `${INTERNET}.1`);
    return `wss://${DOMAIN}`;
  }

  /** @returns {string} */
  relayMetrics() {
    return this.server.run('curl -s localhost/metrics');
  }

  /** Starts coturn on port 443. Returns it as an ICE server in three forms. */
  async startTurn() {
    const [address, address6] = [`${INTERNET}.2`, `${INTERNET6}::2`];
    this.server.run(`ip address add ${address}/24 dev internet; ip address add ${address6}/64 dev internet nodad`);
    const options =
      '-n -a -r lab -u lab:lab --no-tls --no-dtls --no-cli --no-rfc5780 -l stdout --pidfile turn.pid -b turn.db';
    this.server.start(`turnserver ${options} -p 443 -L ${address} -L ${address6} -E ${address}`);
    await this.server.waitForPort(443, address);
    const account = { username: 'lab', credential: 'lab' };
    return {
      udp: { urls: [`turn:${address}:443`], ...account },
      tcp: { urls: [`turn:${address}:443?transport=tcp`], ...account },
      stun: { urls: [`stun:${address}:443`, `stun:[${address6}]:443`] },
    };
  }

  /** Writes a file into the folder. Returns its path. */
  write(name, content) {
    const path = join(this.folder, name);
    writeFileSync(path, content, { mode: 0o700 });
    return path;
  }

  async remove() {
    await Promise.allSettled(this.cleanups.map((cleanup) => cleanup()));
    for (const host of this.#hosts) host.remove();
    rmSync(this.folder, { recursive: true, force: true, maxRetries: 5 });
  }
}
