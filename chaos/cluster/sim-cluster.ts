/**
 * Runs a cluster of unmodified `src/core/server/` nodes in one process, in virtual time. This file starts, kills
 * and restarts the nodes, and `run.ts` drives a whole run.
 */

// A module that loads on demand would race virtual time.
import '../../src/client/admin/operations.ts';
import type { MetadataImage } from '../../src/core/cluster/metadata/image.ts';
import { RaftError } from '../../src/core/cluster/raft/errors.ts';
import { DiskError } from '../../src/core/platform/ports.ts';
import type { NodeConfigInput } from '../../src/core/server/config/config.ts';
import { nodeConfig } from '../../src/core/server/config/config-check.ts';
import { OdradekNode } from '../../src/node/odradek-node.ts';
import type { DiskSnapshot } from '../sim/disk.ts';
import type { SimNode } from '../sim/node.ts';
import { SimObjectStore } from '../sim/object-store.ts';
import type { SimWorld } from '../sim/world.ts';
import { NodeClocks } from './node-clocks.ts';

const PORT = 7001;

/** One machine of the cluster and, while its process runs, the node in it. */
export interface ClusterNode {
  readonly id: number;
  readonly machine: SimNode;
  /** The running node. Undefined while it is down or still opening its logs. */
  node: OdradekNode | undefined;
  /** Config overrides for this node, which apply from its next start. */
  config: Partial<NodeConfigInput>;
}

export class SimCluster {
  readonly world: SimWorld;
  readonly nodes: readonly ClusterNode[];
  /** The remote tier of the nodes that have `tieredStorage.url` in their config. */
  readonly objectStore: SimObjectStore;
  /** The stores that faults affect. A workload adds its own. */
  readonly objectStores: SimObjectStore[];
  /** Called before the next process starts on a machine. */
  readonly onRestart: ((member: ClusterNode) => void)[] = [];
  /** Called after a node's recovery and before its start, so that observers can attach. */
  readonly onOpened: ((member: ClusterNode, node: OdradekNode) => void)[] = [];
  /** Called when a node's disk was wiped, or has lost a part of its contents. */
  readonly onWiped: ((member: ClusterNode) => void)[] = [];
  /** Called when a node cannot start because its Raft log is corrupt. */
  readonly onCorruptRaftLog: ((member: ClusterNode) => void)[] = [];
  /** Called with the first metadata image of a recovered quorum, while all nodes are down. */
  readonly onRecovered: ((image: MetadataImage) => void)[] = [];
  /** The nodes that the config key `voters` lists. */
  readonly configuredVoters: Set<ClusterNode>;
  /** The nodes that stay down until they are released. */
  readonly held = new Set<ClusterNode>();
  /** The config that all nodes share, unless their own overrides it. */
  readonly config: Partial<NodeConfigInput>;
  readonly clocks: NodeClocks = new NodeClocks(this);
  /** The number of host names that moves and twins have used. */
  #hosts = 0;

  /** @param nodes The number of nodes. The first three are voters. */
  constructor(world: SimWorld, nodes: number, overrides: Partial<NodeConfigInput> = {}, hostPrefix = 'n') {
    this.world = world;
    this.objectStore = new SimObjectStore(world, 'tier');
    this.objectStores = [this.objectStore];
    this.config = overrides;
    this.nodes = Array.from({ length: nodes }, (_, index) => ({
      id: index + 1,
      machine: world.node(`${hostPrefix}${index + 1}`),
      node: undefined,
      config: {},
    }));
    this.configuredVoters = new Set(this.nodes.slice(0, 3));
    for (const member of this.nodes) {
      member.machine.onCrash = () => {
        member.node = undefined;
      };
    }
  }

  get bootstrap(): string[] {
    return this.nodes.map(({ machine }) => `ws://${machine.name}:${PORT}`);
  }

  get hasLogins(): boolean {
    return this.config.security?.loginRequired === true;
  }

  /** Returns the host name that a node advertises. */
  hostOf({ config, machine }: ClusterNode): string {
    return config.advertisedHost ?? machine.name;
  }

  member(id: number): ClusterNode {
    const member = this.nodes.find((each) => each.id === id);
    if (!member) throw new Error(`there is no node ${id}`);
    return member;
  }

  /** Starts a node that is down; the start itself takes virtual time. */
  start(member: ClusterNode): void {
    if (this.held.has(member)) return;
    const isTwin = !this.nodes.includes(member);
    if (!member.machine.running) for (const observe of this.onRestart) observe(member);
    const platform = member.machine.running ? member.machine.platform : member.machine.restart();
    const incarnation = member.machine.incarnation;
    const config = nodeConfig({
      nodeId: member.id,
      dataDir: 'data',
      host: member.machine.name,
      port: PORT,
      rack: `rack-${member.id}`,
      voters: [...this.configuredVoters].map(({ id, machine }) => `${id}@${machine.name}:${PORT}`),
      ...this.config,
      ...member.config,
    });
    const open = async () => {
      const logger = platform.logger.child({ nodeId: member.id });
      const objectStore = config.tieredStorage.url ? this.objectStore.portFor(incarnation) : undefined;
      const node = await OdradekNode.open(config, { ...platform, logger, objectStore });
      if (!incarnation.alive) return;
      member.node = node;
      if (!isTwin) for (const observe of this.onOpened) observe(member, node);
      await (await node.start()).joined;
    };
    open().catch((error: unknown) => {
      const wasStopped = error instanceof RaftError && error.code === 'STOPPED';
      if (!incarnation.alive || wasStopped) return;
      // A node exits if its data is unreadable, superseded or too new for it. It is restarted later.
      const isRejected =
        error instanceof RaftError && ['CATALOGUE_TOO_OLD', 'QUORUM_SUPERSEDED'].includes(error.code);
      if (isRejected) member.machine.crashes.push(error);
      if (error instanceof RaftError && error.code === 'RAFT_LOG_CORRUPT' && member.machine.disk.isRotten) {
        // Replace the disk, as an operator would. The node returns as a new voter.
        for (const observe of this.onCorruptRaftLog) observe(member);
        this.wipe(member);
        this.start(member);
      } else if (isRejected || error instanceof DiskError) this.kill(member, 'process');
      else throw error;
    });
  }

  startAll(): void {
    for (const member of this.nodes) this.start(member);
  }

  /** Kills the process. With `power`, unsynced data can be lost too. */
  kill(member: ClusterNode, how: 'process' | 'power'): void {
    if (how === 'power') member.machine.powerLoss();
    else member.machine.processCrash();
  }

  /** Kills a node and keeps it down, even if a fault that ends would restart it. */
  hold(member: ClusterNode, how: 'process' | 'power'): void {
    this.held.add(member);
    this.kill(member, how);
  }

  /** Starts a node that was held. */
  release(member: ClusterNode): void {
    this.held.delete(member);
    this.start(member);
  }

  /** Powers the machine off and erases its disk. */
  wipe(member: ClusterNode): void {
    this.replaceDisk(member, new Map());
  }

  /** Powers the machine off and gives its disk other contents. */
  replaceDisk(member: ClusterNode, contents: DiskSnapshot): void {
    this.kill(member, 'power');
    member.machine.disk.restore(contents);
    for (const observe of this.onWiped) observe(member);
  }

  /** Gives a node a new address from its next start on. The other nodes' `voters` keep the old one. */
  move(member: ClusterNode): void {
    const advertisedHost = `host-${++this.#hosts}`;
    this.world.network.registerHost(advertisedHost, member.machine.name);
    member.config = { ...member.config, advertisedHost };
  }

  /**
   * Starts a second process with a node's id on another machine, which the invariants do not observe.
   * @param formerHost An address from which the node has moved. By default, the twin has a new one.
   */
  startTwin({ id, config }: ClusterNode, contents: DiskSnapshot, formerHost?: string): ClusterNode {
    const machine = this.world.node(`twin-${++this.#hosts}`);
    const advertisedHost = formerHost ?? machine.name;
    const twin: ClusterNode = { id, machine, node: undefined, config: { ...config, advertisedHost } };
    machine.onCrash = () => {
      twin.node = undefined;
    };
    this.world.network.registerHost(advertisedHost, machine.name);
    machine.disk.restore(contents);
    this.start(twin);
    return twin;
  }

  /** Kills a twin. Its address then leads to the original, because clients and `voters` may still list it. */
  removeTwin(twin: ClusterNode): void {
    this.kill(twin, 'process');
    this.world.network.registerHost(this.hostOf(twin), this.member(twin.id).machine.name);
  }

  /** Shuts the node down gracefully. */
  stop(member: ClusterNode): void {
    const { node, machine } = member;
    const { incarnation } = machine;
    node?.stop().then(
      () => {
        if (incarnation.alive) this.kill(member, 'process');
      },
      (error: unknown) => {
        if (!incarnation.alive) return;
        // A disk error during shutdown makes it an unclean shutdown.
        if (error instanceof DiskError) this.kill(member, 'process');
        else throw error;
      },
    );
  }

  get isReady(): boolean {
    return this.nodes.every(({ node }) => node !== undefined && node.waitingFor === undefined);
  }

  /** The running Raft leader with the highest epoch, if there is one. */
  get controller(): ClusterNode | undefined {
    const leaders = this.nodes.filter(({ node }) => node?.raft.role === 'leader');
    return leaders.sort((a, b) => (b.node?.raft.epoch ?? 0) - (a.node?.raft.epoch ?? 0))[0];
  }
}
