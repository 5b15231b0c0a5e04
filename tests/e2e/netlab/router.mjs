// A router that translates addresses, and its line to the internet or to another router.
import { fileURLToPath } from 'node:url';
import { INTERNET, INTERNET6 } from './addresses.mjs';

const LINE_SCRIPT = fileURLToPath(new URL('line.py', import.meta.url));

/** The rules of each kind of router. All let in only answers. */
const KINDS = {
  /** Keeps the port where it can, like most home routers. */
  home: {},
  /** Uses another port for each destination, like many mobile carriers. */
  symmetric: { ports: 'random,fully-random' },
  office: { filter: 'meta l4proto udp drop; iifname lan tcp dport != { 80, 443 } drop;' },
  /** Answers all connections itself, on its port 80. */
  portal: { filter: 'drop;', redirect: 'iifname lan meta l4proto tcp redirect to :80;' },
};

/**
 * @typedef {object} RouterOptions
 * @property {keyof typeof KINDS} [kind]
 * @property {{ delayMs: number, lossPercent?: number, bytesPerSecond?: number }} [line] Each way.
 * @property {Router} [behind] The router of a carrier.
 * @property {boolean} [ipv6] Whether its computers also get public IPv6 addresses.
 */

export class Router {
  #network;
  #n;
  #hasIpv6;
  #lastComputer = 1;

  /** @param {RouterOptions} options */
  constructor(network, n, { kind = 'home', line, behind, ipv6 = false }) {
    this.#network = network;
    this.#n = n;
    this.#hasIpv6 = ipv6;
    /** @type {import('./host.mjs').Host} */
    this.host = network.host();
    const [upstream, bridge, outside] = behind
      ? [behind.host, 'lan', behind.#lan]
      : [network.server, 'internet', INTERNET];
    const createLink = line
      ? `python3 ${LINE_SCRIPT} port${n} wan${n} ${line.delayMs} ${line.lossPercent ?? 0} ${line.bytesPerSecond ?? 6e6}`
      : `ip link add name port${n} type veth peer name wan${n}`;
    upstream.run(
      `${createLink}; ip link set port${n} master ${bridge} up; ip link set wan${n} netns ${this.host.namespace} name wan`,
    );
    this.host.run(`
      ip link set wan up; ip address add ${outside}.${100 + n}/24 dev wan; ip route add default via ${outside}.1
      ip link add name lan address 02:00:00:00:01:01 up type bridge; ip address add ${this.#lan}.1/24 dev lan
      echo 1 >/proc/sys/net/ipv4/ip_forward`);
    if (ipv6) this.#routeIpv6();
    this.setKind(kind);
  }

  get #lan() {
    return `192.168.${this.#n}`;
  }

  /** The bytes of all packets to and from the server's address, with their headers. */
  get serverBytes() {
    return Number(/bytes (\d+)/.exec(this.host.run('nft list counter inet router server'))[1]);
  }

  /** @param {keyof typeof KINDS} kind */
  setKind(kind) {
    const { ports = '', filter = '', redirect = '' } = KINDS[kind];
    this.host.run(`nft 'flush ruleset; table inet router {
      counter server {}
      chain input { type filter hook input priority 0; meta l4proto icmpv6 accept; iifname wan drop; }
      chain forward {
        type filter hook forward priority 0; policy drop; ${filter}
        ip daddr ${INTERNET}.1 counter name server; ip saddr ${INTERNET}.1 counter name server
        ct state established accept; iifname lan accept
      }
      chain incoming { type nat hook prerouting priority -100; ${redirect} }
      chain outgoing { type nat hook postrouting priority 100; oifname wan meta nfproto ipv4 masquerade ${ports}; }
    }'`);
  }

  /**
   * Adds a computer behind this router.
   * @returns {import('./host.mjs').Host}
   */
  computer() {
    const computer = this.#network.host();
    this.host.run(`ip link add master lan up type veth peer name eth0 netns ${computer.namespace}`);
    this.renumber(computer);
    return computer;
  }

  /** Gives a computer a new address, as if it had moved to another network. */
  renumber(computer) {
    const last = ++this.#lastComputer;
    const lan6 = `${INTERNET6}:${this.#n}:`;
    computer.run(`
      ip link set eth0 up; ip address flush dev eth0 scope global
      ip address add ${this.#lan}.${last}/24 dev eth0; ip route add default via ${this.#lan}.1
      ${this.#hasIpv6 ? `ip address add ${lan6}:${last}/64 dev eth0 nodad; ip route replace default via ${lan6}:1` : ''}`);
  }

  /** Takes the line down. Linux then forgets the translated connections. */
  disconnect() {
    this.host.run('ip link set wan down; ip address flush dev wan');
  }

  /** Brings the line to the internet back, with another public address. */
  reconnect() {
    this.host.run(`ip address add ${INTERNET}.${200 + this.#n}/24 dev wan; ip link set wan up`);
  }

  #routeIpv6() {
    const [outside, lan] = [`${INTERNET6}::${100 + this.#n}`, `${INTERNET6}:${this.#n}::`];
    const forward = 'echo 1 >/proc/sys/net/ipv6/conf/all/forwarding';
    this.#network.server.run(
      `${forward}; ip address replace ${INTERNET6}::1/64 dev internet nodad; ip route add ${lan}/64 via ${outside}`,
    );
    this.host.run(`
      ${forward}; ip address add ${outside}/64 dev wan nodad; ip address add ${lan}1/64 dev lan nodad
      ip route add default via ${INTERNET6}::1`);
  }
}
