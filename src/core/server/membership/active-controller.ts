import type { ControllerConfig } from '../../cluster/controller/config.ts';
import { Controller } from '../../cluster/controller/controller.ts';
import type { ControllerFeature } from '../../cluster/controller/deciders.ts';
import { GroupCoordinator } from '../../cluster/coordinator/coordinator.ts';
import {
  TransactionCoordinator,
  type TransactionCoordinatorOptions,
} from '../../cluster/coordinator/transactions/coordinator.ts';
import type { MetadataImage } from '../../cluster/metadata/image.ts';
import type { SendToNode } from '../../cluster/metadata/leader-client.ts';
import type { RaftNode } from '../../cluster/raft/raft-node.ts';
import type { Isolation } from '../../platform/isolation.ts';
import { withGetters } from '../../platform/live-options.ts';
import type { Platform } from '../../platform/ports.ts';
import type { AnyApi, Api } from '../../protocol/api.ts';
import { AddPartitionsToTxn } from '../../protocol/messages/add-partitions-to-txn.ts';
import { DescribeTransactions } from '../../protocol/messages/describe-transactions.ts';
import { EndTxn } from '../../protocol/messages/end-txn.ts';
import { InitProducerId } from '../../protocol/messages/init-producer-id.ts';
import { ListTransactions } from '../../protocol/messages/list-transactions.ts';
import { AlterMissedDeletions } from '../../protocol/messages/missed-deletions.ts';
import { OffsetFetch } from '../../protocol/messages/offset-fetch.ts';
import { isSessionRevoked } from '../../security/credentials.ts';
import type { AccessControl } from '../apis/auth/access-control.ts';
import type { NodeConfig } from '../config/config.ts';
import { erasureOf } from '../partitions/erasure.ts';
import type { AgreedSettings } from './agreed-settings.ts';
import { operationPorts } from './operation-ports.ts';
import { VoterChanges } from './quorum.ts';

export interface ActiveControllerOptions {
  readonly config: NodeConfig;
  readonly settings: AgreedSettings;
  readonly platform: Platform;
  readonly coordinatorLogger: Platform['logger'];
  readonly raft: RaftNode;
  readonly access: AccessControl;
  image(): MetadataImage;
  readonly send: SendToNode;
  readonly writeMarkers: TransactionCoordinatorOptions['writeMarkers'];
  readonly features: readonly ControllerFeature[];
}

/** A coordinator of a feature. Like those of the core, it is active while this node leads the quorum. */
export interface FeatureCoordinator {
  /** Returns the handler of an API that brokers send to this coordinator. */
  handlerOf(api: AnyApi): ((request: never) => Promise<unknown>) | undefined;
  onLeader?(): void;
  onNotLeader?(): void;
}

/**
 * A former coordinator stays in the metadata sent to Kafka clients for this long. Apache Kafka lists a
 * crashed broker about as long (`broker.session.timeout.ms`, 9 s), so every client tolerates it.
 */
const FORMER_COORDINATOR_LISTED_MS = 10_000;
const RELOAD_RETRY_MS = 100;

/**
 * Returns the controller's config. The settings that must agree are getters: an active controller has all committed
 * metadata, so they return the safe value for all nodes from its first decision on.
 */
function controllerConfig({
  config,
  settings,
  platform,
}: ActiveControllerOptions): Partial<ControllerConfig> {
  const { limits } = config;
  const erasure = settings.derived(erasureOf);
  const fixed = {
    nodeId: config.nodeId,
    slowSyncMsMin: limits.slowSyncMsMin,
    brokerSessionTimeoutMs: limits.brokerSessionTimeoutMs,
    leaderRebalanceIntervalMs: limits.leaderRebalanceIntervalMs,
    hasObjectStore: platform.objectStore !== undefined,
    groupsMax: limits.groupsMax,
    groupIdBytesMax: limits.groupIdBytesMax,
  };
  return withGetters(fixed, {
    deleteDelayMsMax: () => erasure()?.upperLayerMs,
    offsetTombstoneMsMax: () => erasure()?.holdMs,
    defaultPartitions: () => settings.config.topicDefaults.partitions,
    defaultReplicationFactor: () => settings.config.topicDefaults.replicationFactor,
    defaultMinInsyncReplicas: () => settings.config.topicDefaults.minInsyncReplicas,
    endsReplacedSessions: () => settings.userRules.endsReplacedSessions,
    removesGrants: () => settings.userRules.removesGrants,
    raisesMinIsr: () => settings.hasEdition,
    allowTopicDeletion: () => settings.config.allowTopicDeletion,
    topicPolicy: () => settings.config.topicPolicy,
    autoLeaderRebalance: () => settings.config.autoLeaderRebalance,
  });
}

const coordinatorLimits = (settings: AgreedSettings): NodeConfig['limits'] =>
  withGetters(settings.config.limits, {
    offsetsRetentionMs: () => settings.config.limits.offsetsRetentionMs,
    transactionalIdExpirationMs: () => settings.config.limits.transactionalIdExpirationMs,
    transactionalIdsMax: () => settings.config.limits.transactionalIdsMax,
    transactionalIdsPerPrincipalMax: () => settings.config.limits.transactionalIdsPerPrincipalMax,
  });

/**
 * The cluster-wide services: the controller and the coordinators. They are active while this node leads the
 * quorum.
 */
export class ActiveController {
  readonly controller: Controller;
  readonly coordinator: GroupCoordinator;
  readonly transactions: TransactionCoordinator;
  readonly #options: ActiveControllerOptions;
  readonly #others: FeatureCoordinator[] = [];
  readonly #voterChanges: VoterChanges;
  /** The Raft epoch in which this node leads. A reload of the coordinators replaces the object. */
  #term: { readonly epoch: number } | undefined;
  /** The most recent quorum leader, or undefined if this node was the most recent leader. */
  #predecessor: { readonly id: number; readonly epoch: number; isDead: boolean } | undefined;
  /**
   * Maps a node id to the time until which that node counts as a recent coordinator. The time is infinite for
   * the current coordinator.
   */
  readonly #coordinatorUntilMs = new Map<number, number>();

  constructor(options: ActiveControllerOptions) {
    this.#options = options;
    const { raft, access, writeMarkers } = options;
    const { clock, timers, random, crash, meter, logger } = options.platform;
    const ports = { clock, timers, random, crash, meter, logger: options.coordinatorLogger };
    const limits = coordinatorLimits(options.settings);
    this.#voterChanges = new VoterChanges(raft, options.image);
    this.controller = new Controller({
      ...ports,
      logger,
      isSessionRevoked,
      features: options.features,
      propose: (payload) => raft.propose(payload),
      confirmLeadership: (isUrgent) => raft.confirmLeadership(isUrgent),
      clusterId: () => raft.quorumId ?? '',
      voterIds: () => raft.voters.map(({ id }) => id),
      resign: (reason) => raft.resign(reason),
      operationPorts: operationPorts(raft, options.image, options.send),
      config: controllerConfig(options),
    });
    const isolation: Isolation = { ports, state: 'coordinator', discard: () => this.#reloadCoordinators() };
    this.coordinator = new GroupCoordinator({
      ...ports,
      isolation,
      canDescribeTopic: ({ principal, clientHost }, topic) =>
        typeof principal !== 'string' || access.canDescribeTopic(principal, clientHost, topic),
      log: this.controller,
      limits,
    });
    this.transactions = new TransactionCoordinator({
      ...ports,
      isolation,
      log: this.controller,
      groups: this.coordinator,
      writeMarkers,
      limits,
    });
  }

  add(coordinator: FeatureCoordinator): void {
    this.#others.push(coordinator);
  }

  /**
   * Dispatches a request for the active controller to a coordinator, the quorum (voter changes) or the
   * controller.
   */
  handle<Request, Response>(api: Api<Request, Response>, request: Request): Promise<Response> {
    const coordinate = this.#coordinates(api as AnyApi);
    if (coordinate) return coordinate(request as never) as Promise<Response>;
    if (!this.#voterChanges.has(api as AnyApi)) return this.controller.handle(api, request);
    return this.#voterChanges.handle(api as AnyApi, request) as Promise<Response>;
  }

  /** Returns the coordinator's handler if the API is one that brokers send to a coordinator. */
  #coordinates(api: AnyApi): ((request: never) => Promise<unknown>) | undefined {
    const { addPartitions, list, describe } = this.transactions;
    if (api === AddPartitionsToTxn) return addPartitions;
    if (api === InitProducerId) return (request) => this.transactions.initProducer(request);
    if (api === EndTxn) return (request) => this.transactions.end(request, true);
    if (api === ListTransactions) return list;
    if (api === AlterMissedDeletions) return this.coordinator.alterMissedDeletions;
    if (api === OffsetFetch) return this.coordinator.fetchOffsets;
    if (api === DescribeTransactions) return describe;
    return this.#others.map((other) => other.handlerOf(api)).find(Boolean);
  }

  onLeader(epoch: number): void {
    const { raft, image } = this.#options;
    const predecessor = this.#predecessor;
    this.#predecessor = undefined;
    this.controller.onLeader(epoch, image(), predecessor && raft.lastLeader);
    this.#term = { epoch };
    this.#startCoordinators(epoch, predecessor?.isDead ? 'dead' : 'unknown');
    // If the previous quorum leader is known to be dead, report it now so that its broker is fenced. When it
    // died, there was no active controller to report it to.
    if (predecessor?.isDead) this.controller.brokerUnreachable(predecessor.id);
  }

  onApplied(_: MetadataImage, after: MetadataImage): void {
    this.controller.onApplied(after);
  }

  /** Ends the requests that wait at the coordinators. The controller stays active until the quorum resigns. */
  close(): void {
    this.#term = undefined;
    this.transactions.onNotLeader();
    this.coordinator.onNotLeader();
  }

  onNotLeader(): void {
    this.#term = undefined;
    this.#stopCoordinators();
    this.controller.onNotLeader();
  }

  #startCoordinators(epoch: number, predecessor: 'dead' | 'unknown'): void {
    this.coordinator.onLeader(predecessor);
    this.transactions.onLeader(epoch);
    for (const other of this.#others) other.onLeader?.();
  }

  #stopCoordinators(): void {
    for (const other of this.#others) other.onNotLeader?.();
    this.transactions.onNotLeader();
    this.coordinator.onNotLeader();
  }

  /**
   * Replaces the state of all coordinators, which depend on each other, as a failover would. They may load only
   * committed entries, so they stay inactive until an empty entry has followed those in flight.
   */
  #reloadCoordinators(): void {
    if (!this.#term) return;
    const term = { ...this.#term };
    this.#term = term;
    this.#stopCoordinators();
    const reload = () => {
      if (this.#term !== term) return;
      this.controller.propose([]).then(
        () => this.#term === term && this.#startCoordinators(term.epoch, 'unknown'),
        () => this.#options.platform.timers.set(RELOAD_RETRY_MS, reload),
      );
    };
    this.#options.platform.timers.soon(reload);
  }

  /** Records the current quorum leader. Call it whenever the leader may have changed. */
  onQuorumChange(): void {
    const { leaderId, epoch } = this.#options.raft;
    if (leaderId !== undefined) this.#noteCoordinator(leaderId);
    if (leaderId === undefined || leaderId === this.#options.config.nodeId) return;
    if (epoch !== this.#predecessor?.epoch) this.#predecessor = { id: leaderId, epoch, isDead: false };
  }

  /** True if the node is the last known coordinator, or was the coordinator until a few seconds ago. */
  isRecentCoordinator(nodeId: number): boolean {
    const untilMs = this.#coordinatorUntilMs.get(nodeId) ?? Number.NEGATIVE_INFINITY;
    return this.#options.platform.clock.monotonicMs() < untilMs;
  }

  #noteCoordinator(leaderId: number): void {
    const latestMs = this.#options.platform.clock.monotonicMs() + FORMER_COORDINATOR_LISTED_MS;
    for (const [id, untilMs] of this.#coordinatorUntilMs)
      this.#coordinatorUntilMs.set(id, Math.min(untilMs, latestMs));
    this.#coordinatorUntilMs.set(leaderId, Number.POSITIVE_INFINITY);
  }

  nodeDied(id: number): void {
    if (this.#predecessor?.id === id) this.#predecessor.isDead = true;
    this.#options.raft.peerUnreachable(id);
    this.controller.brokerUnreachable(id);
  }
}
