import type { NewTopic } from '../client/index.ts';
import type { EditionOption } from '../core/platform/editions.ts';
import type { Logger } from '../core/platform/ports.ts';
import type { NodeConfigInput } from '../core/server/config/config.ts';

/** The keys of a node's config that the cluster sets itself. */
type OwnKeys =
  | 'edition'
  | 'nodeId'
  | 'dataDir'
  | 'host'
  | 'port'
  | 'kafka'
  | 'advertisedHost'
  | 'advertisedPort'
  | 'listeners'
  | 'rack'
  | 'voters'
  | 'bootstrapAlone'
  | 'logLevel'
  | 'logPretty';

/** The options of `startCluster`. All are optional. `edition` applies to the nodes and to `cluster.client()`. */
export interface ClusterOptions extends EditionOption {
  /** The number of nodes. One node starts fastest; three replicate data and tolerate one failure. Default 1. */
  readonly nodes?: 1 | 3;
  /**
   * Stores data in `memory` or in a temporary directory (`folder`). The data is deleted when the cluster
   * stops. Default `memory`.
   */
  readonly storage?: 'memory' | 'folder';
  /**
   * A directory in which the data is kept after the cluster stops. A cluster with the same number of nodes
   * continues from it. Each node uses a subdirectory `node-<id>`.
   */
  readonly dataDir?: string;
  /** The WebSocket and HTTP port of node 1. Further nodes use the next ports. Default: free ports. */
  readonly port?: number;
  /** The Kafka port of node 1. Further nodes use the next ports. Default: free ports. */
  readonly kafkaPort?: number;
  /** The topics to create, unless they exist, before `startCluster` resolves, as names or `NewTopic` objects. None by default. */
  readonly topics?: readonly (string | NewTopic)[];
  /**
   * Configuration for all nodes (see docs/reference/configuration.md). The replication factor defaults to the
   * number of nodes, and `minInsyncReplicas` to 2 with three nodes. With in-memory storage,
   * `limits.diskFreeBytesMin` defaults to 0. All other defaults are the same as in production.
   */
  readonly config?: Omit<NodeConfigInput, OwnKeys>;
  /**
   * Accepts any `sasl.token` and leaves its client anonymous, as `odradek dev` does. It has no effect if `config` enables
   * ACLs, requires authentication or configures tokens. Default false.
   */
  readonly acceptAnyToken?: boolean;
  /**
   * The destination of node logs: `pretty` for readable lines on standard output, or a logger such as pino.
   * Logs are discarded by default.
   */
  readonly logger?: 'pretty' | Logger;
  /** The maximum time for a node to become ready after a start or restart, in milliseconds. Default 60,000. */
  readonly startTimeoutMs?: number;
}
