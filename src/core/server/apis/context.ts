/**
 * The broker layer. `apis/` has one file per API, which validates the request, calls the layer below and
 * builds the response. Start with `handlers/index.ts`, which lists them, and `routes.ts`, which adds the checks
 * common to all requests. The layer has no access to sockets. test/tidy/layers.test.ts lists the
 * layers that it may import.
 */

import type { GroupCoordinator } from '../../cluster/coordinator/coordinator.ts';
import type { TransactionCoordinator } from '../../cluster/coordinator/transactions/coordinator.ts';
import type { BrokerImage, MetadataImage } from '../../cluster/metadata/image.ts';
import type { Erasure } from '../../platform/erasure.ts';
import type { LogLevels } from '../../platform/logging/log-levels.ts';
import type { Clock, Disk, Logger, Meter, Timers } from '../../platform/ports.ts';
import type { Slabs } from '../../platform/slabs.ts';
import type { Api } from '../../protocol/api.ts';
import type { DescribeQuorumResponse } from '../../protocol/messages/describe-quorum.ts';
import type { ShownDifference } from '../../protocol/messages/node-settings.ts';
import type { EndUserLimiter } from '../../security/end-user-limiter.ts';
import type { ReplicaManager } from '../../storage/replication/replica-manager.ts';
import type { AccessControl } from './auth/access-control.ts';
import type { Authenticator } from './auth/authenticator.ts';
import type { BatchCompressor } from './compression/batch-compressor.ts';
import type { FetchSessionCache } from './fetch-sessions/cache.ts';
import type { KeyedWrites } from './keyed-writes.ts';
import type { Audit } from './logging/audit.ts';
import type { Rejections } from './logging/rejections.ts';
import type { MetadataCatchUp } from './metadata-catch-up.ts';
import type { RequestContext } from './request-context.ts';
import type { SwitchArrivals } from './switch-arrivals.ts';
import type { DecompressionLimiter } from './validation/decompression-limiter.ts';
import type { VirtualTopic } from './virtual-topics.ts';

/** A feature merges the services that its handlers use into this interface. */
// biome-ignore lint/suspicious/noEmptyInterface: only an interface can be extended from another file.
export interface FeatureContext {}

/** The dependencies of the API handlers. The server assembles them, and tests use fakes. */
export interface BrokerContext extends FeatureContext {
  readonly nodeId: number;
  readonly config: BrokerConfig;
  readonly clock: Clock;
  readonly timers: Timers;
  readonly logger: Logger;
  readonly meter?: Meter | undefined;
  readonly crash: (error: Error) => never;
  readonly logLevels: LogLevels;
  readonly rejections: Rejections;
  readonly audit: Audit;
  readonly access: AccessControl;
  readonly endUsers: EndUserLimiter;
  readonly authenticator: Authenticator;
  readonly replicas: Replicas;
  /** The disk that holds the partition logs. */
  readonly disk: Pick<Disk, 'space'>;
  /** Returns the size of the removed logs on that disk that wait for their deletion. */
  trashBytes(): number;
  readonly fetchSessions: FetchSessionCache;
  readonly arrivals: SwitchArrivals;
  readonly announcements: {
    watch(context: BrokerContext, caller: RequestContext['caller'], controllerId: number): void;
  };
  readonly keyedWrites: KeyedWrites;
  readonly decompression: DecompressionLimiter;
  readonly compressor: BatchCompressor;
  /** Records another node's probe, and returns true if this node cannot reach that node. */
  readonly prober: { onProbe(nodeId: number): boolean };
  /** Returns the time on this machine's own clock and the agreed time, for another node. */
  readonly clocks: { onRead(nodeId: number): { readonly wallMs: number; readonly agreedMs: number } };
  readonly slabs: Slabs;
  /** The topics that the broker generates instead of storing, by topic id. */
  readonly virtualTopics: ReadonlyMap<string, VirtualTopic>;
  readonly catchUp: Pick<MetadataCatchUp, 'confirm'>;
  /**
   * The group coordinator. Like the transaction coordinator, it responds with NOT_COORDINATOR unless this
   * node is the active controller.
   */
  readonly coordinator: GroupCoordinator;
  readonly transactions: TransactionCoordinator;
  readonly controller: ControllerAccess;
  /** Called when a connection has completed a step of SASL authentication. */
  onAuthenticated(from: RequestContext): void;
  /** The committed metadata that this node has applied. */
  image(): MetadataImage;
  /** Returns the cluster id, or undefined until this node has bootstrapped or joined a cluster. */
  clusterId(): string | undefined;
  /** The epoch of this broker's registration, or -1 before it has registered. */
  brokerEpoch(): number;
  /** True until the controller has unfenced this broker, and again if it is fenced or has lost the controller. */
  isFenced(): boolean;
  /** Describes the metadata quorum as this node sees it. The result is meaningful only on the quorum leader. */
  describeQuorum(): DescribeQuorumResponse;
}

/** The part of the replica manager that the handlers use. */
type Replicas = Pick<
  ReplicaManager,
  | 'partition'
  | 'produce'
  | 'fetch'
  | 'listOffset'
  | 'deleteRecords'
  | 'offsetForLeaderEpoch'
  | 'describeLogs'
  | 'writeMarker'
  | 'restore'
  | 'describeProducers'
  | 'countRecords'
  | 'unverified'
>;

/** Access to the active controller, whether it is local or remote. */
interface ControllerAccess {
  /** The id of the active controller, as far as this node knows. */
  controllerId(): number | undefined;
  /** True if this node has lost its session, but has not received the metadata that says so. */
  isOutdated?(): boolean;
  /** True if the node is the active controller, or was until a few seconds ago. */
  isRecentCoordinator(nodeId: number): boolean;
  /** Handles the request on this node; rejects with NOT_CONTROLLER when it is not the active controller. */
  handle<Request, Response>(api: Api<Request, Response>, request: Request): Promise<Response>;
  /**
   * Sends a request to the active controller without retrying. Rejects if no response arrives within
   * `timeoutMs`.
   */
  send<Request, Response>(
    api: Api<Request, Response>,
    request: Request,
    timeoutMs: number,
  ): Promise<Response>;
}

export interface BrokerConfig {
  /** Whether a Metadata request that allows auto-creation creates missing topics. */
  readonly autoCreateTopics: boolean;
  /** Whether the missing topics in `topicsToUse` of a Metadata request are created. */
  readonly createTopicsOnUse: boolean;
  readonly allowTopicDeletion: boolean;
  /** As in the controller's config. */
  readonly endsReplacedSessions?: boolean;
  readonly removesGrants?: boolean;
  readonly erasure?: Erasure | undefined;
  /** The settings on which the nodes differ. */
  readonly differences?: readonly ShownDifference[];
  /** The listeners for Kafka clients, with the addresses that they bind. The port 0 stands for a free port. */
  readonly kafkaListeners: readonly { readonly name: string; readonly host: string; readonly port: number }[];
  /** The maximum time that a request waits for the controller, regardless of the client's timeout. */
  readonly controllerTimeoutMsMax: number;
  readonly controllerRetryIntervalMs: number;
  /** The directory of the partition logs, as reported by `DescribeLogDirs`. */
  readonly logDir: string;
  /** The configs that `DescribeConfigs` shows for this node. */
  readonly shown: readonly ShownConfig[];
}

export interface ShownConfig {
  readonly name: string;
  readonly value: string;
  readonly type: 'boolean' | 'enum' | 'string' | 'int' | 'long' | 'double' | 'list';
  readonly isDefault: boolean;
  readonly documentation: string | null;
}

export const BROKER_DEFAULTS: BrokerConfig = {
  autoCreateTopics: false,
  createTopicsOnUse: false,
  allowTopicDeletion: true,
  kafkaListeners: [],
  controllerTimeoutMsMax: 60_000,
  controllerRetryIntervalMs: 50,
  logDir: '',
  shown: [],
};

/** Returns the broker's listener with the same name as the one that the caller connected to, if it has one. */
export function listenerOf(
  broker: BrokerImage,
  from: Pick<RequestContext, 'caller'>,
): { readonly host: string; readonly port: number } | undefined {
  return broker.listeners.find(({ name }) => name === from.caller.listener);
}

/**
 * Returns the current leader of a partition, as a hint for a client that contacted the wrong broker
 * (KIP-951).
 */
export function currentLeaderOf(
  context: BrokerContext,
  topicId: string,
  partition: number,
): { leaderId: number; leaderEpoch: number } {
  const known = context.image().partition(topicId, partition);
  return { leaderId: known?.leader ?? -1, leaderEpoch: known?.leaderEpoch ?? -1 };
}

/** KIP-951: the addresses at which the caller reaches these leaders. Unknown leaders (-1) are left out. */
export function leaderEndpoints(
  context: BrokerContext,
  leaderIds: ReadonlySet<number>,
  from: RequestContext,
): { nodeId: number; host: string; port: number; rack: string | null }[] {
  const image = context.image();
  return [...leaderIds].flatMap((nodeId) => {
    const broker = image.brokers.get(nodeId);
    const listener = broker && listenerOf(broker, from);
    return listener ? [{ nodeId, host: listener.host, port: listener.port, rack: broker.rack }] : [];
  });
}
