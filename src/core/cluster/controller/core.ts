/**
 * The controller layer manages brokers, topics, replicas and partition leaders on the Raft leader. It may
 * import `cluster/metadata/` and lower layers, and uses no sockets or files. Start with `ControllerCore`, which maps
 * each request to its handler, then read the election rules in `partitions/partition-change.ts`. `controller.ts` writes
 * the resulting decisions to the Raft log.
 *
 * Handlers do no I/O. Each reads the speculative image, which includes uncommitted entries, and returns a
 * decision: the records to append and the response to send once they commit. In-memory state such as broker
 * sessions is discarded when leadership is lost.
 */

import { assert } from '../../platform/assert.ts';
import type { AnyApi, Api } from '../../protocol/api.ts';
import { KafkaError } from '../../protocol/errors/errors.ts';
import { AdmitBroker } from '../../protocol/messages/admit-broker.ts';
import { AllocateProducerIds } from '../../protocol/messages/allocate-producer-ids.ts';
import { AlterClientQuotas } from '../../protocol/messages/alter-client-quotas.ts';
import { AlterConfigs } from '../../protocol/messages/alter-configs.ts';
import { AlterPartition } from '../../protocol/messages/alter-partition.ts';
import { AlterPartitionReassignments } from '../../protocol/messages/alter-partition-reassignments.ts';
import { AlterRemoteLog } from '../../protocol/messages/alter-remote-log.ts';
import { AlterRole } from '../../protocol/messages/alter-role.ts';
import { AlterUserScramCredentials } from '../../protocol/messages/alter-user-scram-credentials.ts';
import { BrokerHeartbeat } from '../../protocol/messages/broker-heartbeat.ts';
import { BrokerRegistration } from '../../protocol/messages/broker-registration.ts';
import {
  CancelClusterOperation,
  DescribeClusterOperation,
  StartClusterOperation,
} from '../../protocol/messages/cluster-operations.ts';
import { AlterConsoleSessions } from '../../protocol/messages/console-sessions.ts';
import { CreateAcls } from '../../protocol/messages/create-acls.ts';
import { CreatePartitions } from '../../protocol/messages/create-partitions.ts';
import { CreateTopics } from '../../protocol/messages/create-topics.ts';
import { DeleteAcls } from '../../protocol/messages/delete-acls.ts';
import { DeleteTopics } from '../../protocol/messages/delete-topics.ts';
import { ElectLeaders } from '../../protocol/messages/elect-leaders.ts';
import { IncrementalAlterConfigs } from '../../protocol/messages/incremental-alter-configs.ts';
import { ListPartitionReassignments } from '../../protocol/messages/list-partition-reassignments.ts';
import { EndSessions, RotatePassword } from '../../protocol/messages/sessions.ts';
import { UnregisterBroker } from '../../protocol/messages/unregister-broker.ts';
import { type Goal, goalOf } from '../../protocol/scaling/operation.ts';
import { checkNotFrozen } from '../metadata/frozen-changes.ts';
import type { MetadataImage } from '../metadata/image.ts';
import { alterRole, createAcls, deleteAcls } from './access/acls.ts';
import { alterClientQuotas } from './access/client-quotas.ts';
import { alterConsoleSessions } from './access/console-sessions.ts';
import { alterScramUsers, rotatePassword } from './access/scram-users.ts';
import { endSessions } from './access/session-ends.ts';
import { Brokers } from './brokers/brokers.ts';
import { DeadBrokers } from './brokers/dead-brokers.ts';
import { DegradedBrokers } from './brokers/degraded-brokers.ts';
import { SettingReports } from './brokers/node-settings.ts';
import { BrokerSessions } from './brokers/sessions.ts';
import { admitBroker, unregisterBroker } from './brokers/unregister-broker.ts';
import type { ControllerConfig } from './config.ts';
import { type ControllerFeature, type Decider, decider, type Reviewer } from './deciders.ts';
import { type Decision, Draft } from './draft.ts';
import { FeatureLevels } from './feature-levels.ts';
import { Operations } from './operations/operations.ts';
import { alterPartition } from './partitions/in-sync-replicas.ts';
import { electLeaders, rebalanceLeaders } from './partitions/leaders.ts';
import { alterReassignments, listReassignments } from './partitions/reassignments.ts';
import { alterRemoteLog } from './partitions/remote-logs.ts';
import { allocateProducerIds, withOwnership } from './producer-ids.ts';
import { alterConfigs, replaceConfigs } from './topics/topic-configs.ts';
import { mayAllowUncleanElection } from './topics/topic-defaults.ts';
import { type Entropy, Topics } from './topics/topics.ts';

/** The inputs of a newly active controller. `image` contains all changes made by its predecessors. */
interface ControllerStart {
  readonly config: ControllerConfig;
  readonly features: readonly ControllerFeature[];
  readonly clusterId: string;
  /** Returns the current voters of the quorum. */
  readonly voterIds: () => readonly number[];
  readonly image: MetadataImage;
  readonly nowMs: number;
  /** The previous Raft leader and the time of this node's last contact with it. */
  readonly before?: { readonly id: number; readonly contactMs: number } | undefined;
}

/**
 * The pause between two batches of preferred leader elections, which gives clients time to discover the new
 * leaders. Several batches are needed after a cluster start, when one node may lead thousands of partitions.
 */
const REBALANCE_PAUSE_MS = 500;

export class ControllerCore {
  readonly featureLevels: FeatureLevels;
  readonly dead: DeadBrokers;
  readonly operations: Operations;
  readonly degraded: DegradedBrokers;
  readonly #config: ControllerConfig;
  readonly #voterIds: () => readonly number[];
  readonly #sessions: BrokerSessions;
  readonly #brokers: Brokers;
  readonly #deciders: ReadonlyMap<number, Decider>;
  readonly #features: readonly ControllerFeature[];
  readonly #reviewers: readonly Reviewer[];
  #sinceRebalanceMs = 0;

  constructor({ config, features, clusterId, voterIds, image, nowMs, before }: ControllerStart) {
    const { brokerSessionTimeoutMs: sessionTimeoutMs, tickMs, producerIdBlockLength } = config;
    this.#config = config;
    this.#sessions = new BrokerSessions({ sessionTimeoutMs, tickMs, nowMs });
    this.featureLevels = new FeatureLevels(voterIds);
    this.#voterIds = voterIds;
    this.dead = new DeadBrokers(this.#sessions);
    this.degraded = new DegradedBrokers(this.#sessions, config);
    this.#brokers = new Brokers({
      degraded: this.degraded,
      sessions: this.#sessions,
      featureLevels: this.featureLevels,
      clusterId,
      image,
    });
    if (before) this.#sessions.wasSilent(before.id, nowMs - before.contactMs);
    const topics = new Topics(config);
    const settings = new SettingReports();
    const unregister = (image: MetadataImage, brokerId: number) =>
      settings.record(unregisterBroker(image, brokerId, voterIds(), this.featureLevels));
    const operations = new Operations({
      config,
      voterIds,
      dead: this.dead,
      unregister: (image, brokerId) => unregister(image, brokerId).draft,
    });
    this.operations = operations;
    const clientChanges = [
      decider(CreateTopics, (image, request, entropy) => topics.create(image, request, entropy), {
        createsTopics: true,
      }),
      decider(DeleteTopics, (image, request) => topics.delete(image, request)),
      decider(CreatePartitions, (image, request, { start }) => topics.addPartitions(image, request, start)),
      decider(IncrementalAlterConfigs, (image, request) => alterConfigs(image, request, config)),
      decider(AlterConfigs, (image, request) => replaceConfigs(image, request, config)),
      decider(AlterRole, alterRole),
      decider(CreateAcls, createAcls),
      decider(DeleteAcls, deleteAcls),
      decider(AlterClientQuotas, alterClientQuotas),
      decider(AlterUserScramCredentials, (image, request) => alterScramUsers(image, request, config)),
      decider(RotatePassword, rotatePassword),
      decider(EndSessions, (image, { principal }, { wallMs }) => endSessions(image, principal, wallMs), {
        isDated: true,
      }),
    ];
    const deciders = [
      ...clientChanges.map((each) => ({ ...each, isFreezable: true })),
      decider(StartClusterOperation, (image, goal, { wallMs }) =>
        operations.start(image, goalOf(goal as Goal), Math.floor(wallMs)),
      ),
      decider(DescribeClusterOperation, (image) => operations.describe(image)),
      decider(CancelClusterOperation, (image, { id }) => operations.cancel(image, id)),
      decider(ElectLeaders, (image, request) => electLeaders(image, request, this.#brokers.logEnds)),
      decider(AlterPartition, alterPartition),
      decider(AlterRemoteLog, alterRemoteLog),
      decider(AlterConsoleSessions, alterConsoleSessions),
      decider(AlterPartitionReassignments, (image, request) =>
        alterReassignments(image, request, config.topicPolicy),
      ),
      decider(ListPartitionReassignments, listReassignments),
      decider(BrokerRegistration, (image, request, entropy) =>
        settings.record(withOwnership(this.#brokers.register(image, request), entropy), request),
      ),
      decider(AdmitBroker, (image, { brokerId }) => admitBroker(image, brokerId)),
      decider(UnregisterBroker, (image, { brokerId }) => unregister(image, brokerId)),
      decider(BrokerHeartbeat, (image, request, entropy) =>
        settings.record(withOwnership(this.#brokers.heartbeat(image, request), entropy), request),
      ),
      decider(AllocateProducerIds, (image, request, { wallMs }) =>
        allocateProducerIds(image, request, producerIdBlockLength, wallMs),
      ),
      ...features.flatMap((feature) => feature.deciders?.(config, topics) ?? []),
    ];
    this.#deciders = new Map(deciders.map((each) => [each.key, each]));
    assert(this.#deciders.size === deciders.length, 'each API has one decider');
    this.#features = features;
    this.#reviewers = features.flatMap((feature) => feature.reviewer?.() ?? []);
  }

  /** @throws KafkaError if the controller does not serve the API */
  deciderOf({ key, name }: Pick<AnyApi, 'key' | 'name'>): Decider {
    const found = this.#deciders.get(key);
    if (!found) throw new KafkaError('UNSUPPORTED_VERSION', `the controller does not serve ${name}`);
    return found;
  }

  /** Dispatches a request to its handler. Throws a `KafkaError` if the request fails as a whole. */
  decide<Request, Response>(
    api: Api<Request, Response>,
    image: MetadataImage,
    request: Request,
    entropy: Entropy,
  ): Decision<Response> {
    const { decide, isFreezable } = this.deciderOf(api);
    const decision = decide(image, request, entropy) as Decision<Response>;
    if (isFreezable) {
      checkNotFrozen(image, decision.draft.records, 'THROTTLING_QUOTA_EXCEEDED');
      for (const feature of this.#features) feature.checkChange?.(decision.draft, entropy.wallMs);
    }
    if (decision.draft.records.some(mayAllowUncleanElection)) this.#brokers.electAfterChange(decision.draft);
    return decision;
  }

  /**
   * Runs periodic work: fences brokers with expired sessions, reviews the health of the others, elects leaders for
   * leaderless partitions, finds dead brokers, and moves leadership back to preferred replicas.
   */
  tick(image: MetadataImage, nowMs: number): Draft {
    this.#sinceRebalanceMs += this.#sessions.tick(nowMs);
    if (this.#isCutOff(image)) return new Draft(image);
    const fenced = this.#brokers.fenceExpired(image);
    if (fenced.records.length > 0) return fenced;
    const reviewed = this.degraded.review(image);
    if (reviewed.records.length > 0) return reviewed;
    const elected = this.#brokers.electMissing(image);
    if (elected.records.length > 0) return elected;
    this.dead.review(image);
    for (const reviewer of this.#reviewers) {
      const draft = reviewer.review(image);
      if (draft.records.length > 0) return draft;
    }
    if (!this.#config.autoLeaderRebalance) return fenced;
    if (this.#sinceRebalanceMs < this.#config.leaderRebalanceIntervalMs) return fenced;
    const { leaderRebalanceIntervalMs, leaderRebalancePartitionsMax } = this.#config;
    const balanced = rebalanceLeaders(image, leaderRebalancePartitionsMax);
    const isLastBatch = balanced.records.length < leaderRebalancePartitionsMax;
    this.#sinceRebalanceMs = isLastBatch ? 0 : leaderRebalanceIntervalMs - REBALANCE_PAUSE_MS;
    return balanced;
  }

  /** Returns why another voter should become the controller, if one should. `image` is the committed metadata. */
  reasonToResign(image: MetadataImage): string | undefined {
    const { nodeId } = this.#config;
    if (this.#isCutOff(image)) return 'no broker can reach this node, although it can reach them';
    const degradation = image.broker(nodeId)?.degradation;
    if (!degradation || degradation.cause === 'full-disk') return undefined;
    // The heartbeat shows that the successor is alive, which the metadata of a new controller does not.
    const hasSuccessor = this.#voterIds().some(
      (id) => image.isActive(id) && !image.isDegraded(id) && this.#sessions.metadataIndex(id) >= 0,
    );
    return hasSuccessor ? 'this node is degraded' : undefined;
  }

  #isCutOff(image: MetadataImage): boolean {
    return this.#brokers.isCutOff(image, this.#config.nodeId, this.#voterIds());
  }

  /** Fences a broker whose process was seen to be dead (its port refuses connections). */
  brokerUnreachable(image: MetadataImage, brokerId: number): Draft {
    return this.#brokers.fenceUnreachable(image, brokerId);
  }
}
