import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { EDITION } from '../../core/platform/editions.ts';
import { UsageError } from '../run.ts';
import { makeDirectory } from './make-directory.ts';
import { NodeProcess, type NodeStatus } from './node-process.ts';
import { BASE_PORT, KAFKA_PORT_OFFSET, LOCAL_ORIGINS, REGISTRY_PORT_OFFSET } from './ports.ts';
import { ClusterSecurity } from './security.ts';

export const NODES = 3;
const VOTERS_MAX = 3;
const START_TIMEOUT_MS = 30_000;

const LAYOUT_FILE = 'cluster.json';
/** Builds of a higher feature level have started every local cluster with the edition. */
const LAST_LEVEL_WITHOUT_EDITION = 21;

interface Layout {
  /** The number of nodes, 3 by default. */
  readonly nodes?: number | undefined;
  /** Node N listens on this port + N; 7000 by default. */
  readonly basePort?: number | undefined;
  /** Node N has its Kafka listener on this port + N. Defaults to `basePort` + `KAFKA_PORT_OFFSET`. */
  readonly kafkaBasePort?: number | undefined;
  /** The number of simulated machines, all in one rack. By default, each node is in its own rack. */
  readonly machines?: number | undefined;
  /** Origins of the web pages that may connect to the nodes. */
  readonly allowedOrigins?: readonly string[];
  /** Enables TLS, authentication and ACLs. */
  readonly secure?: boolean | undefined;
  /** The name of a token issuer for end users, whose pages may have any local origin. Requires `secure`. */
  readonly issuer?: string | undefined;
  /** The edition of the nodes, or null for none. Layouts up to version 1.0.0 lack it; see `settleEdition`. */
  readonly edition?: number | null;
}

/** A cluster of node processes on this machine. Its layout is stored in `cluster.json` in its directory. */
export class LocalCluster {
  readonly nodes: readonly NodeProcess[];
  /** The cluster's certificate, secrets and admin user; undefined unless it was created with `secure`. */
  readonly security: ClusterSecurity | undefined;

  private constructor(dir: string, layout: Layout) {
    const {
      nodes = NODES,
      basePort = BASE_PORT,
      kafkaBasePort,
      machines,
      issuer,
      allowedOrigins = issuer && !process.env.ODRADEK_ALLOWED_ORIGINS ? LOCAL_ORIGINS : [],
      secure,
      edition = EDITION,
    } = layout;
    this.security = secure ? new ClusterSecurity(dir, issuer) : undefined;
    const ids = Array.from({ length: nodes }, (_, index) => index + 1);
    const voters = ids.slice(0, VOTERS_MAX).map((id) => `${id}@127.0.0.1:${basePort + id}`);
    const replicas = Math.min(nodes, 3);
    const overrides = [`voters=${voters.join(',')}`, `topicDefaults.replicationFactor=${replicas}`];
    // Larger clusters leave it unset, because a value of 2 would also apply to topics with two replicas.
    if (replicas < 3) overrides.push('topicDefaults.minInsyncReplicas=1');
    // An empty value removes the edition of the shipped config files.
    overrides.push(`edition=${edition ?? ''}`);
    overrides.push(...(this.security?.settings ?? []));
    if (allowedOrigins.length > 0) overrides.push(`allowedOrigins=${allowedOrigins.join(',')}`);
    const kafkaBase = kafkaBasePort ?? basePort + KAFKA_PORT_OFFSET;
    const placement = (id: number) =>
      machines === undefined ? [] : ['rack=rack-1', `machine=machine-${((id - 1) % machines) + 1}`];
    this.nodes = ids.map((id) => {
      const port = basePort + id;
      const ports = { port, kafkaPort: kafkaBase + id, registryPort: port + REGISTRY_PORT_OFFSET };
      const env = { ...this.security?.env, ODRADEK_LOCAL_NODES: `${ids.length}` };
      const caFile = this.security?.certFile;
      return new NodeProcess(id, dir, { ...ports, env, caFile }, [...overrides, ...placement(id)]);
    });
  }

  /** Opens the cluster in `dir`. A stored layout takes precedence over `layout`. */
  static open(dir: string, layout: Layout): LocalCluster {
    return new LocalCluster(dir, storedLayout(dir) ?? layout);
  }

  /**
   * Opens the cluster in `dir`, and stores the layout if the cluster is new.
   * @throws UsageError if the directory holds a cluster with a different layout
   */
  static create(dir: string, layout: Layout): LocalCluster {
    const kept = storedLayout(dir);
    if (kept) checkSameLayout(dir, kept, layout);
    else {
      makeDirectory(dir);
      const { nodes = NODES, basePort = BASE_PORT } = layout;
      storeLayout(dir, { ...layout, nodes, basePort, edition: EDITION });
    }
    return LocalCluster.open(dir, layout);
  }

  get bootstrap(): string {
    return this.nodes.map((node) => node.url).join(',');
  }

  /** The value of `bootstrap.servers` for Kafka clients. */
  get kafkaBootstrap(): string {
    return this.nodes.map((node) => `127.0.0.1:${node.kafkaPort}`).join(',');
  }

  /** The schema registry URLs of all nodes, separated by commas. */
  get registries(): string {
    return this.nodes.map(({ registryUrl }) => registryUrl).join(',');
  }

  /** The URL of the web console on the first node. */
  get consoleUrl(): string {
    return `${this.nodes[0]?.url.replace(/^ws/, 'http')}/`;
  }

  /**
   * Returns the node with the given id.
   * @throws Error if there is no such node
   */
  node(id: number): NodeProcess {
    const node = this.nodes.find((each) => each.id === id);
    if (!node) throw new Error(`there is no node ${id}; this cluster has nodes 1 to ${this.nodes.length}`);
    return node;
  }

  /**
   * Starts the nodes that are not running and waits until all nodes are ready. If a node fails to start or
   * `signal` aborts, the newly started nodes are stopped.
   */
  async up(signal?: AbortSignal): Promise<void> {
    const started = this.nodes.filter(({ pid }) => pid === null);
    try {
      const spawned = await Promise.allSettled(started.map((node) => node.spawn()));
      for (const each of spawned) if (each.status === 'rejected') throw each.reason;
      const deadlineMs = Date.now() + START_TIMEOUT_MS;
      await Promise.all(this.nodes.map((node) => node.untilReady(deadlineMs, signal)));
    } catch (error) {
      await Promise.all(started.map((node) => node.end('stop')));
      throw error;
    }
  }

  async start(id: number): Promise<void> {
    const node = this.node(id);
    await node.spawn();
    await node.untilReady(Date.now() + START_TIMEOUT_MS);
  }

  /** Stops all nodes gracefully and returns the ids of the nodes that were running. */
  async down(): Promise<number[]> {
    const ended = await Promise.all(this.nodes.map((node) => node.end('stop')));
    return this.nodes.filter((_, index) => ended[index]).map(({ id }) => id);
  }

  status(): Promise<NodeStatus[]> {
    return Promise.all(this.nodes.map((node) => node.status()));
  }
}

function storedLayout(dir: string): Layout | undefined {
  const file = join(dir, LAYOUT_FILE);
  return existsSync(file) ? (JSON.parse(readFileSync(file, 'utf8')) as Layout) : undefined;
}

function storeLayout(dir: string, layout: Layout): void {
  writeFileSync(join(dir, LAYOUT_FILE), `${JSON.stringify(layout)}\n`);
}

/**
 * Stores the edition of an existing cluster, and returns it. The cluster keeps the edition with which it has run,
 * unless one is `requested`. Call it before a node starts, because that raises the feature level.
 */
export async function settleEdition(dir: string, requested: number | undefined): Promise<number | null> {
  const layout = storedLayout(dir);
  if (!layout) return EDITION;
  const { edition: kept } = layout;
  const edition = requested ?? (kept === undefined ? await editionSoFar(dir, layout) : kept);
  if (edition !== kept) storeLayout(dir, { ...layout, edition });
  return edition;
}

async function editionSoFar(dir: string, layout: Layout): Promise<number | null> {
  const { storedFeatureLevel } = await import('../dump/raft-directory.ts');
  const levels: number[] = [];
  for (const { dataDir } of LocalCluster.open(dir, layout).nodes) {
    const level = await storedFeatureLevel(dataDir);
    if (level !== undefined) levels.push(level);
  }
  return levels.length > 0 && Math.max(...levels) <= LAST_LEVEL_WITHOUT_EDITION ? null : EDITION;
}

function checkSameLayout(dir: string, kept: Layout, requested: Layout): void {
  if (requested.secure && !kept.secure)
    throw new UsageError(
      `the cluster in ${dir} was created without --secure`,
      'Create a new cluster in another directory with --dir.',
    );
  const { nodes, basePort = BASE_PORT, kafkaBasePort = basePort + KAFKA_PORT_OFFSET } = kept;
  for (const [option, value, wanted] of [
    ['--nodes', nodes, requested.nodes],
    ['--base-port', basePort, requested.basePort],
    ['--kafka-base-port', kafkaBasePort, requested.kafkaBasePort],
    ['--machines', kept.machines, requested.machines],
    ['--issuer', kept.issuer, requested.issuer],
  ] as const) {
    if (wanted === undefined || wanted === value) continue;
    throw new UsageError(
      `the cluster in ${dir} was created ${value === undefined ? `without ${option}` : `with ${option} ${value}, not ${wanted}`}`,
      `Omit ${option}, or create a new cluster in another directory with --dir.`,
    );
  }
}
