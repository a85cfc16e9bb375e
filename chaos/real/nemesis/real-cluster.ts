/**
 * A cluster of real processes, started as by `bin/cluster`, with a proxy on every link and injectable disk
 * faults. See `links.ts`, `proxy.ts` and `stream.ts` for the network, and `real-node.ts` and `shim.mjs` for
 * processes and disks.
 */
import { mkdirSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { freeBasePort } from '../../../src/cli/cluster/free-ports.ts';
import { NodeProcess } from '../../../src/cli/cluster/node-process.ts';
import { KAFKA_PORT_OFFSET } from '../../../src/cli/cluster/ports.ts';
import { Odradek, type OdradekOptions } from '../../../src/client/node.ts';
import { LinkDialer, Links, nodeName } from './links.ts';
import { Namespaces } from './namespaces.ts';
import { RealNode } from './real-node.ts';
import { Volume } from './volume.ts';

const root = resolve(import.meta.dirname, '../../..');
/** `root` is also correct for the bundle in dist/chaos/real/, which is at the same depth as this directory. */
const SHIM = join(root, 'chaos/real/nemesis/shim.mjs');
const LOCALHOST = '127.0.0.1';
const VOTERS_MAX = 3;

export interface RealClusterOptions {
  /** The directory for all data and logs. */
  readonly dir: string;
  /** The number of nodes, 3 by default. The first three are voters. */
  readonly nodes?: number;
  /** Config overrides for every node, as `key=value`. */
  readonly settings?: readonly string[];
  /** Puts one node's data on a small tmpfs, if one can be mounted. */
  readonly volume?: { readonly nodeId: number; readonly sizeMiB: number };
  /** Runs each node in its own network namespace, if namespaces are available. */
  readonly inNamespaces?: boolean;
  /** Called before any process starts, so that the caller can clean up if startup is interrupted. */
  readonly onCreated?: (cluster: RealCluster) => void;
  /** The proxies' random number generator. Defaults to `Math.random`. */
  readonly random?: () => number;
}

export class RealCluster {
  readonly dir: string;
  readonly nodes: readonly RealNode[];
  readonly links: Links;
  /** The network namespaces, or the reason why they are unavailable. */
  readonly namespaces: Namespaces | string;

  private constructor(
    dir: string,
    nodes: readonly RealNode[],
    links: Links,
    namespaces: Namespaces | string,
  ) {
    this.dir = dir;
    this.nodes = nodes;
    this.links = links;
    this.namespaces = namespaces;
  }

  /** Starts the nodes and resolves once all are ready. */
  static async start(o: RealClusterOptions): Promise<RealCluster> {
    const count = o.nodes ?? 3;
    const basePort = await freeBasePort(count);
    const ids = Array.from({ length: count }, (_, index) => index + 1);
    const namespaces =
      o.inNamespaces === true ? Namespaces.create(ids) : 'network namespaces were not requested';
    const inside = typeof namespaces === 'string' ? undefined : namespaces;
    const targets = ids.map((id) => ({ id, host: inside?.hostOf(id) ?? LOCALHOST, port: basePort + id }));
    const voters = targets.slice(0, VOTERS_MAX).map(({ id, host, port }) => `${id}@${host}:${port}`);
    const settings = [
      `voters=${voters.join(',')}`,
      `topicDefaults.replicationFactor=${Math.min(count, 3)}`,
      `topicDefaults.minInsyncReplicas=${count >= 3 ? 2 : 1}`,
      ...(o.settings ?? []),
    ];
    mkdirSync(o.dir, { recursive: true });
    const nodes = targets.map(({ id, host, port }) => {
      const control = join(resolve(o.dir), `node-${id}`, 'control.json');
      const env = { NODE_OPTIONS: `--import=${pathToFileURL(SHIM)}`, CHAOS_CONTROL: control };
      const place = {
        port,
        kafkaPort: port + KAFKA_PORT_OFFSET,
        host,
        env,
        within: inside?.within(id) ?? [],
      };
      const process = new NodeProcess(id, o.dir, place, settings);
      const volume = id === o.volume?.nodeId ? Volume.mount(process.dataDir, o.volume.sizeMiB) : undefined;
      return new RealNode(process, control, volume);
    });
    const addressOf = (from: string, to: number) => {
      const peer = ids.find((id) => nodeName(id) === from);
      const host = peer === undefined ? undefined : inside?.proxyHost(peer, to);
      return host === undefined ? { host: LOCALHOST } : { host, dialsFrom: host };
    };
    const links = new Links(targets, addressOf, o.random ?? Math.random);
    const cluster = new RealCluster(o.dir, nodes, links, namespaces);
    o.onCreated?.(cluster);
    try {
      for (const node of nodes) {
        await links.open(nodeName(node.id));
        node.redirect(links.addressesFor(nodeName(node.id)));
      }
      await Promise.all(nodes.map((node) => node.spawn()));
      await Promise.all(nodes.map((node) => node.untilReady()));
    } catch (error) {
      await cluster.end();
      throw error;
    }
    return cluster;
  }

  /** @throws Error if no node has this id. */
  node(id: number): RealNode {
    const node = this.nodes.find((each) => each.id === id);
    if (!node) throw new Error(`there is no node ${id}`);
    return node;
  }

  /** Creates a client with its own proxied links, identified by `name`. */
  async client(name: string, options: Partial<OdradekOptions> = {}): Promise<Odradek> {
    await this.links.open(name);
    const bootstrap = this.nodes.map(({ url }) => url);
    const dialer = new LinkDialer(this.links.addressesFor(name));
    return new Odradek({ bootstrap, clientId: name, ...options }, { dialer });
  }

  /** Clears all network and disk faults, resumes or restarts every node, and waits until all are ready. */
  async heal(): Promise<void> {
    this.links.heal();
    if (typeof this.namespaces !== 'string') this.namespaces.heal();
    for (const node of this.nodes) {
      node.setDisk([]);
      node.resume();
    }
    await Promise.all(this.nodes.map((node) => node.start()));
  }

  /** Kills every node and closes every proxy. The directory is kept. */
  async end(): Promise<void> {
    await Promise.all(this.nodes.map((node) => node.kill()));
    this.links.close();
    for (const { volume } of this.nodes) volume?.unmount();
    if (typeof this.namespaces !== 'string') this.namespaces.remove();
  }
}
