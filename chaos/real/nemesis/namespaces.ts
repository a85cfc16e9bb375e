import { execFileSync } from 'node:child_process';
import { existsSync, readdirSync } from 'node:fs';
import { nodeName } from './links.ts';

const NAMESPACES_DIR = '/run/netns';
/**
 * The prefix of namespace and interface names, followed by the pid. Interface names allow only 15 characters.
 */
const PREFIX = 'odk';
/** An unused MAC address. Packets sent to it are silently dropped. */
const DEAD_MAC = '02:de:ad:00:00:01';
const INTERFACE = 'eth0';

function ip(...args: string[]): void {
  execFileSync('ip', args, { stdio: ['ignore', 'ignore', 'pipe'] });
}

/** Runs `ip` and ignores errors, so that cleanup continues after a partial setup. */
function tryIp(...args: string[]): void {
  try {
    ip(...args);
  } catch {
    // There is nothing to remove.
  }
}

/**
 * Puts each node in its own network namespace, bridged with the proxies, so that packet loss triggers real
 * TCP retransmission, backoff and timeouts.
 *
 * Each proxy has its own IP address. To drop a node's packets to one peer, the node gets a wrong MAC address
 * for that proxy. This works on kernels without a firewall or traffic control. The addresses are in the
 * benchmarking range of RFC 2544.
 */
export class Namespaces {
  readonly #pid = process.pid;
  readonly #ids: readonly number[];
  readonly #network: string;

  private constructor(ids: readonly number[]) {
    this.#ids = ids;
    this.#network = `198.${18 + (Math.floor(this.#pid / 256) % 2)}.${this.#pid % 256}`;
  }

  /** Creates the namespaces, or returns the reason why they are unavailable. */
  static create(ids: readonly number[]): Namespaces | string {
    if (process.getuid?.() !== 0) return 'requires root for network namespaces';
    const namespaces = new Namespaces(ids);
    try {
      removeLeftovers();
      namespaces.#create();
      return namespaces;
    } catch (error) {
      namespaces.remove();
      const { stderr } = error as { readonly stderr?: Buffer };
      return `network namespaces can't be made: ${stderr?.toString().trim() || String(error)}`;
    }
  }

  /** The address of a node. */
  hostOf(id: number): string {
    return `${this.#network}.${id}`;
  }

  /** The command that starts a process inside the namespace of a node. */
  within(id: number): string[] {
    return ['nsenter', `--net=${NAMESPACES_DIR}/${this.#nameOf(id)}`, '--'];
  }

  /** Returns the IP address of the proxy between two nodes. */
  proxyHost(from: number, to: number): string {
    return `${this.#network}.${100 + 10 * from + to}`;
  }

  /** Drops all packets from one node to another. */
  cutOneWay(from: number, to: number): void {
    for (const address of [this.proxyHost(from, to), this.proxyHost(to, from)]) {
      const how = ['lladdr', DEAD_MAC, 'dev', INTERFACE, 'nud', 'permanent'];
      ip('-n', this.#nameOf(from), 'neigh', 'replace', address, ...how);
    }
  }

  cutBoth(one: number, other: number): void {
    this.cutOneWay(one, other);
    this.cutOneWay(other, one);
  }

  /** Takes the node's network interface down. */
  unplug(id: number): void {
    ip('link', 'set', this.#interfaceOf(id), 'down');
  }

  heal(): void {
    for (const id of this.#ids) {
      ip('link', 'set', this.#interfaceOf(id), 'up');
      for (const other of this.#ids) {
        for (const address of [this.proxyHost(id, other), this.proxyHost(other, id)])
          tryIp('-n', this.#nameOf(id), 'neigh', 'del', address, 'dev', INTERFACE);
      }
    }
  }

  remove(): void {
    removeOf(`${this.#pid}`, this.#ids);
  }

  #create(): void {
    const bridge = bridgeOf(`${this.#pid}`);
    ip('link', 'add', bridge, 'type', 'bridge');
    ip('link', 'set', bridge, 'up');
    ip('addr', 'add', `${this.#network}.254/24`, 'dev', bridge);
    for (const id of this.#ids) {
      const name = this.#nameOf(id);
      ip('netns', 'add', name);
      ip('link', 'add', this.#interfaceOf(id), 'type', 'veth', 'peer', 'name', INTERFACE, 'netns', name);
      ip('link', 'set', this.#interfaceOf(id), 'master', bridge, 'up');
      ip('-n', name, 'addr', 'add', `${this.hostOf(id)}/24`, 'dev', INTERFACE);
      ip('-n', name, 'link', 'set', INTERFACE, 'up');
      ip('-n', name, 'link', 'set', 'lo', 'up');
      for (const other of this.#ids)
        if (other !== id) ip('addr', 'add', `${this.proxyHost(id, other)}/24`, 'dev', bridge);
    }
  }

  #nameOf(id: number): string {
    return `${PREFIX}${this.#pid}-${nodeName(id)}`;
  }

  #interfaceOf(id: number): string {
    return interfaceOf(`${this.#pid}`, id);
  }
}

const bridgeOf = (pid: string): string => `${PREFIX}${pid}b`;
const interfaceOf = (pid: string, id: number): string => `${PREFIX}${pid}v${id}`;

function removeOf(pid: string, ids: readonly number[]): void {
  for (const id of ids) {
    tryIp('link', 'del', interfaceOf(pid, id));
    tryIp('netns', 'del', `${PREFIX}${pid}-${nodeName(id)}`);
  }
  tryIp('link', 'del', bridgeOf(pid));
}

/** Removes the namespaces that killed runs left behind. */
function removeLeftovers(): void {
  for (const name of existsSync(NAMESPACES_DIR) ? readdirSync(NAMESPACES_DIR) : []) {
    const [, pid, id] = new RegExp(`^${PREFIX}(\\d+)-node-(\\d+)$`).exec(name) ?? [];
    if (pid !== undefined && id !== undefined && !existsSync(`/proc/${pid}`)) removeOf(pid, [Number(id)]);
  }
}
