/** Manages the lifecycle of brokers: registration, heartbeats, unfencing, controlled shutdown and fencing. */

import { KafkaError } from '../../../protocol/errors/errors.ts';
import { FEATURE_LEVEL } from '../../../protocol/feature-levels.ts';
import type {
  BrokerHeartbeatRequest,
  BrokerHeartbeatResponse,
} from '../../../protocol/messages/broker-heartbeat.ts';
import type {
  BrokerRegistrationRequest,
  BrokerRegistrationResponse,
} from '../../../protocol/messages/broker-registration.ts';
import { type BrokerImage, type MetadataImage, namesOf, type PartitionImage } from '../../metadata/image.ts';
import { type Decision, Draft } from '../draft.ts';
import type { FeatureLevels } from '../feature-levels.ts';
import { deposeOutdatedLeaders, LogEnds } from '../partitions/log-ends.ts';
import { fenceFetches } from '../partitions/partition-change.ts';
import {
  countLed,
  electMissingLeaders,
  fence,
  leaveForShutdown,
  leaveRestarted,
  removeCorruptReplicas,
} from '../partitions/partitions.ts';
import type { DegradedBrokers } from './degraded-brokers.ts';
import { checkRegistration, isOutdated, lossOf, type Presence } from './registration.ts';
import type { BrokerSessions } from './sessions.ts';

/**
 * Looks up a broker.
 * @throws KafkaError unless `brokerEpoch` matches its current registration
 */
export function brokerOfEpoch(image: MetadataImage, brokerId: number, brokerEpoch: number): BrokerImage {
  const broker = image.brokers.get(brokerId);
  if (!broker) throw new KafkaError('BROKER_ID_NOT_REGISTERED', `broker ${brokerId} is not registered`);
  if (broker.epoch !== brokerEpoch)
    throw new KafkaError(
      'STALE_BROKER_EPOCH',
      `broker ${brokerId} has epoch ${broker.epoch}, not ${brokerEpoch}: it has registered again`,
    );
  return broker;
}

type OfflineReplicas = BrokerImage['offlineReplicas'];

/** The maximum number of leaderless partitions that get a leader in one Raft entry. */
const ELECTIONS_MAX = 1_000;
/** The number of session timeouts for which a broker with a doubtful disk waits for the eligible replicas that are down. */
const DOUBTFUL_TIMEOUTS = 5;

export class Brokers {
  readonly logEnds = new LogEnds();
  readonly #sessions: BrokerSessions;
  readonly #featureLevels: FeatureLevels;
  readonly #degraded: DegradedBrokers;
  readonly #clusterId: string;
  /**
   * Maps a broker id to a metadata log index. A fenced broker must apply the entry at that index before it is
   * unfenced. In a controlled shutdown, all other brokers must apply the entry before the broker may exit.
   */
  readonly #requiredIndexes = new Map<number, number>();
  /**
   * The last applied metadata log index when this controller became active. A broker that has applied this
   * index has seen every change made by earlier controllers.
   */
  readonly #activationIndex: number;
  /** The ids of the registered brokers that have not yet sent this controller a heartbeat. */
  readonly #awaitingHeartbeat: Set<number>;
  /** The machine name that each broker reports in its heartbeats, by broker id. */
  readonly #machines = new Map<number, string | null>();
  /**
   * True if some leaderless partition may have an electable replica. While it is false, the periodic tick
   * skips the search for such partitions.
   */
  #mayLackLeaders = true;
  /** The session time until which elections wait for the log ends of live replicas. An unfencing or a repair renews it. */
  #comparesUntilMs: number;
  /** The session time of each known broker's last attempt to register, which shows that it runs even if it must wait. */
  readonly #attemptedAtMs = new Map<number, number>();
  readonly #doubtfulUntilMs = new Map<number, number>();
  /**
   * The ids of the brokers that tried to register again before sending this controller any heartbeat. The
   * attempt shows that the broker has restarted, so no heartbeat will come from its old process.
   */
  readonly #restarting = new Set<number>();

  constructor(options: {
    sessions: BrokerSessions;
    featureLevels: FeatureLevels;
    degraded: DegradedBrokers;
    clusterId: string;
    image: MetadataImage;
  }) {
    this.#sessions = options.sessions;
    this.#featureLevels = options.featureLevels;
    this.#degraded = options.degraded;
    this.#clusterId = options.clusterId;
    this.#activationIndex = options.image.index;
    this.#comparesUntilMs = options.sessions.timeoutMs;
    this.#awaitingHeartbeat = new Set(options.image.brokers.keys());
    for (const broker of options.image.brokers.values()) this.#sessions.touch(broker.id, broker.epoch);
  }

  register(image: MetadataImage, request: BrokerRegistrationRequest): Decision<BrokerRegistrationResponse> {
    const { brokerId, incarnationId, directoryId, cleanShutdown, rack, listeners, clusterId } = request;
    if (clusterId !== this.#clusterId)
      throw new KafkaError(
        'INCONSISTENT_CLUSTER_ID',
        `broker ${brokerId} belongs to cluster ${clusterId}, this is ${this.#clusterId}`,
      );
    if (brokerId < 0) throw new KafkaError('INVALID_REGISTRATION', `${brokerId} is not a broker id`);
    const before = image.brokers.get(brokerId);
    const draft = new Draft(image);
    // This incarnation is already registered. The broker is retrying because the response was lost.
    if (before?.incarnationId === incarnationId) return { draft, reply: () => registered(before.epoch) };
    if (before) this.#attemptedAtMs.set(brokerId, this.#sessions.nowMs);
    checkRegistration(image, request, this.#presenceOf(brokerId));
    this.#featureLevels.recordVersion(image, brokerId, request.catalogueVersion);
    if (this.#awaitingHeartbeat.has(brokerId)) this.#fenceCrashedTogether(draft, brokerId);
    const brokerEpoch = -1;
    draft.push({
      type: 'RegisterBroker',
      brokerId,
      incarnationId,
      directoryId,
      listeners,
      rack,
      cleanShutdown,
      brokerEpoch,
    });
    if (before?.directoryId === directoryId && isOutdated(before, request))
      draft.note(
        { brokerId },
        'A broker has returned with a missing or outdated log directory; its replicas must catch up before they lead',
        'warn',
      );
    this.logEnds.forget(brokerId);
    const { nowMs, timeoutMs } = this.#sessions;
    if (before?.inControlledShutdown && !cleanShutdown)
      this.#doubtfulUntilMs.set(brokerId, nowMs + DOUBTFUL_TIMEOUTS * timeoutMs);
    if (before) leaveRestarted(draft, brokerId, lossOf(before, request));
    draft.note({ brokerId, incarnationId, directoryId, cleanShutdown }, 'Registered a broker');
    this.#sessions.touch(brokerId, draft.base.index + 1);
    this.#featureLevels.raise(draft);
    return { draft, reply: (index) => registered(index) };
  }

  #presenceOf(brokerId: number): Presence {
    if (!this.#sessions.isLive(brokerId)) return 'gone';
    return this.#awaitingHeartbeat.has(brokerId) ? 'unheard' : 'live';
  }

  /**
   * Removes brokers that crashed together from the ISRs in one step, so that any of them can be elected when
   * it returns. Removing them one by one would leave only the last one in the ISR. If it never returned, the
   * partition would stay offline although the others have every acknowledged record.
   *
   * @throws KafkaError while it is still unknown whether another broker is alive
   */
  #fenceCrashedTogether(draft: Draft, brokerId: number): void {
    this.#restarting.add(brokerId);
    const awaitingHeartbeat = draft.image
      .sortedBrokers()
      .filter(({ id, fenced }) => !fenced && this.#awaitingHeartbeat.has(id));
    const silent = awaitingHeartbeat.find(({ id }) => !this.#restarting.has(id));
    if (silent)
      throw new KafkaError('BROKER_NOT_AVAILABLE', `waiting for a heartbeat from broker ${silent.id}`);
    if (awaitingHeartbeat.some(({ id }) => id !== brokerId))
      this.#fence(draft, awaitingHeartbeat, 'all restarted');
  }

  heartbeat(image: MetadataImage, request: BrokerHeartbeatRequest): Decision<BrokerHeartbeatResponse> {
    const broker = brokerOfEpoch(image, request.brokerId, request.brokerEpoch);
    this.#sessions.touch(broker.id, broker.epoch, request.currentMetadataOffset);
    this.#awaitingHeartbeat.delete(broker.id);
    this.#attemptedAtMs.delete(broker.id);
    this.#restarting.delete(broker.id);
    if (request.health) this.#degraded.onReport(broker, request.health);
    this.#featureLevels.recordVersion(image, broker.id, request.catalogueVersion);
    const draft = new Draft(image);
    const isCaughtUp = request.currentMetadataOffset >= this.#unfenceIndex(broker);
    const shouldShutDown = request.wantShutDown && this.#stop(draft, broker);
    if (request.wantFence && !broker.fenced && !shouldShutDown)
      this.#fence(draft, [broker], 'requested by the broker');
    // Record the broker's corrupt replicas first, because unfencing it triggers leader elections. Otherwise a
    // corrupt replica could be elected, and the intact replicas that were in sync with it would no longer be
    // eligible to lead.
    const isRepaired = recordCorruptReplicas(draft, broker, request.offlineReplicas);
    this.logEnds.onReport(broker.id, request.logEnds);
    if (isCaughtUp && mayUnfence(broker, request)) this.#unfence(draft, broker);
    else if (!broker.fenced && request.logEnds?.length)
      deposeOutdatedLeaders(draft, broker.id, request.logEnds);
    if (isRepaired && !broker.fenced) {
      // A repair starts a new leader epoch, for which no replica has reported its log end yet.
      this.#comparesUntilMs = this.#sessions.nowMs + this.#sessions.timeoutMs;
      this.electAfterChange(draft);
    }
    this.#machines.set(broker.id, request.machine ?? null);
    this.#featureLevels.raise(draft);
    this.#recordMachines(draft);
    recordRun(draft, broker, request.runId);
    const isFenced = draft.image.brokers.get(broker.id)?.fenced ?? true;
    const response = { throttleTimeMs: 0, errorCode: 0, isCaughtUp, isFenced, shouldShutDown };
    // If the heartbeat changed no metadata, respond without waiting for a Raft commit. The broker sends its
    // next heartbeat only after this response, so a slow quorum would otherwise delay it.
    if (draft.records.length === 0 && !shouldShutDown)
      return { draft, reply: () => response, immediate: true };
    let release = (): void => undefined;
    return {
      draft,
      onAppended: () => {
        release = this.#sessions.hold(broker.id);
      },
      reply: () => {
        release();
        return response;
      },
    };
  }

  /**
   * Writes the machine names that brokers reported in heartbeats to the metadata log. All brokers are
   * checked, because the cluster may have just reached the feature level that allows storing these names.
   */
  #recordMachines(draft: Draft): void {
    if (draft.image.featureLevel < FEATURE_LEVEL.machines) return;
    for (const [brokerId, machine] of this.#machines) {
      const { epoch: brokerEpoch, machine: before } = draft.image.brokers.get(brokerId) ?? {};
      if (brokerEpoch === undefined || machine === before) continue;
      draft.push({ type: 'BrokerMachine', brokerId, brokerEpoch, machine });
      draft.note({ brokerId, machine, before }, 'A broker reported the machine that it runs on');
    }
  }

  /** Advances a controlled shutdown. Once the broker may exit, fences it and returns true. */
  #stop(draft: Draft, broker: BrokerImage): boolean {
    if (broker.fenced) return true;
    const { id: brokerId, epoch: brokerEpoch } = broker;
    if (!broker.inControlledShutdown) {
      draft.push({ type: 'BrokerChange', brokerId, brokerEpoch, fenced: false, inControlledShutdown: true });
      draft.note({ brokerId, brokerEpoch }, 'Started the controlled shutdown of a broker');
    }
    leaveForShutdown(draft, brokerId);
    if (draft.records.length > 0) {
      this.#requiredIndexes.set(brokerId, draft.base.index + 1);
      return false;
    }
    if (
      !this.#allBrokersApplied(
        draft.image,
        this.#requiredIndexes.get(brokerId) ?? this.#activationIndex,
        brokerId,
      )
    )
      return false;
    const leadersLeft = countLed(draft.image, brokerId);
    draft.note({ brokerId, brokerEpoch, leadersLeft }, 'Completed the controlled shutdown of a broker');
    this.#fence(draft, [{ ...broker, inControlledShutdown: true }], 'controlled shutdown');
    return true;
  }

  /** True when all other active brokers have applied the entry at `index` and therefore know the new leaders. */
  #allBrokersApplied(image: MetadataImage, index: number, exceptId: number): boolean {
    return image.sortedBrokers().every((broker) => {
      const mustApply = broker.id !== exceptId && image.isActive(broker.id);
      return !mustApply || this.#sessions.metadataIndex(broker.id) >= index;
    });
  }

  /**
   * The index that a broker must apply before it is unfenced, so that it knows which leaderships it has lost.
   */
  #unfenceIndex(broker: BrokerImage): number {
    return Math.max(broker.epoch, this.#requiredIndexes.get(broker.id) ?? this.#activationIndex);
  }

  #unfence(draft: Draft, broker: BrokerImage): void {
    const { id: brokerId, epoch: brokerEpoch } = broker;
    draft.push({ type: 'BrokerChange', brokerId, brokerEpoch, fenced: false, inControlledShutdown: false });
    draft.note({ brokerId, brokerEpoch }, 'Unfenced a broker');
    this.#comparesUntilMs = this.#sessions.nowMs + this.#sessions.timeoutMs;
    this.#electMissing(draft);
  }

  /**
   * Elects leaders for a bounded number of leaderless partitions. Changing thousands of partitions at once
   * would block this node and its Raft followers long enough to miss quorum heartbeats.
   */
  #electMissing(draft: Draft): void {
    const { image } = draft;
    const mayWait = this.#sessions.nowMs < this.#comparesUntilMs;
    const comingIds = mayWait
      ? image.sortedBrokers().flatMap((each) => (this.#mayReport(each) ? [each.id] : []))
      : [];
    let isWaiting = false;
    const elected = electMissingLeaders(draft, ELECTIONS_MAX, (goal, partition) => {
      if (image.featureLevel < FEATURE_LEVEL.outdatedReplicas) return goal;
      const mustWait =
        this.logEnds.isAwaited(image, partition, comingIds) || this.#isDoubtful(image, partition);
      if (!mustWait) return this.logEnds.refine(goal, partition);
      isWaiting = true;
      return undefined;
    });
    // Keep the flag set if any leader was elected: more partitions may be waiting, or appending these
    // elections to the metadata log may fail. The next tick then searches again.
    this.#mayLackLeaders = elected > 0 || isWaiting;
  }

  /**
   * True if only brokers with a doubtful disk could lead, while another eligible replica is down. A broker that began a
   * graceful shutdown and returns without a clean one was either killed meanwhile, or restored from a snapshot of that run.
   */
  #isDoubtful(image: MetadataImage, { isr, elr }: PartitionImage): boolean {
    const eligible = [...isr, ...elr];
    const active = eligible.filter((id) => image.isActive(id));
    const isDoubtful = (id: number) => this.#sessions.nowMs < (this.#doubtfulUntilMs.get(id) ?? 0);
    return active.length > 0 && active.length < eligible.length && active.every(isDoubtful);
  }

  #isRegistering(brokerId: number): boolean {
    const { nowMs, timeoutMs } = this.#sessions;
    return nowMs - (this.#attemptedAtMs.get(brokerId) ?? Number.NEGATIVE_INFINITY) < timeoutMs;
  }

  /** True if a broker runs or may be starting, so that an election should wait for its log ends. */
  #mayReport({ id, fenced, inControlledShutdown }: BrokerImage): boolean {
    if (this.#isRegistering(id)) return true;
    // Until a broker contacts this controller, it may be restarting after a shutdown under an earlier one.
    const hasLeft = fenced && inControlledShutdown && !this.#awaitingHeartbeat.has(id);
    return !hasLeft && this.#sessions.isLive(id);
  }

  /**
   * Elects leaders for the next batch of leaderless partitions. Unfencing a broker elects at most
   * `ELECTIONS_MAX` leaders, so the periodic tick calls this method to elect the rest.
   */
  electMissing(image: MetadataImage): Draft {
    const draft = new Draft(image);
    if (this.#mayLackLeaders) this.#electMissing(draft);
    return draft;
  }

  /** Adds the elections that a draft has made possible, by repairing a replica or by allowing unclean elections. */
  electAfterChange(draft: Draft): void {
    this.#electMissing(draft);
    // The draft may never be appended, so the next tick must not rely on a search of its image.
    this.#mayLackLeaders = true;
  }

  /** Fences brokers whose sessions have expired. Every tick retries until the change is appended. */
  fenceExpired(image: MetadataImage): Draft {
    const draft = new Draft(image);
    const silent = image
      .sortedBrokers()
      .filter((broker) => !broker.fenced && !this.#sessions.isLive(broker.id));
    if (silent.length === 0) return draft;
    this.#fence(draft, silent, 'no heartbeats');
    this.#degraded.onExpired(silent.map(({ id }) => id));
    return draft;
  }

  /**
   * True if a session has expired and the heartbeats of all other brokers are missing too. The other voters still
   * respond to this node's Raft requests, or it would have resigned. So the fault is that they cannot reach it.
   */
  isCutOff(image: MetadataImage, nodeId: number, voterIds: readonly number[]): boolean {
    const others = image.sortedBrokers().filter(({ id, fenced }) => id !== nodeId && !fenced);
    return (
      others.some(({ id }) => !this.#sessions.isLive(id)) &&
      others.every(
        ({ id }) => this.#sessions.isOverdue(id) && !this.#restarting.has(id) && !this.#isRegistering(id),
      ) &&
      voterIds.includes(nodeId) &&
      others.filter(({ id }) => voterIds.includes(id)).length >= 2
    );
  }

  /** Fences a broker whose process is known to be dead, without waiting for its session to expire. */
  fenceUnreachable(image: MetadataImage, brokerId: number): Draft {
    const draft = new Draft(image);
    const broker = image.brokers.get(brokerId);
    this.#sessions.end(brokerId);
    if (broker && !broker.fenced) this.#fence(draft, [broker], 'unreachable');
    return draft;
  }

  #fence(draft: Draft, brokers: readonly BrokerImage[], reason: string): void {
    fence(draft, brokers, reason);
    for (const broker of brokers) this.#requiredIndexes.set(broker.id, draft.base.index + 1);
  }
}

/**
 * True if a heartbeat may unfence the broker. A broker in controlled shutdown must register again first, so
 * that a late heartbeat cannot unfence it (KIP-841).
 */
function mayUnfence(broker: BrokerImage, { wantFence, wantShutDown }: BrokerHeartbeatRequest): boolean {
  return broker.fenced && !broker.inControlledShutdown && !wantFence && !wantShutDown;
}

/** Stores a broker's run in the entry that unfences it, or once the feature level allows that. */
function recordRun(draft: Draft, broker: BrokerImage, runId: string | null | undefined): void {
  const { image } = draft;
  if (!runId || runId === broker.runId || image.featureLevel < FEATURE_LEVEL.outdatedReplicas) return;
  if (image.isActive(broker.id))
    draft.push({ type: 'BrokerRun', brokerId: broker.id, brokerEpoch: broker.epoch, runId });
}

/**
 * Stores changes to a broker's corrupt replicas, and returns whether one is no longer corrupt. Every heartbeat carries the full
 * list, usually unchanged.
 */
function recordCorruptReplicas(draft: Draft, broker: BrokerImage, replicas: OfflineReplicas): boolean {
  const { id: brokerId, epoch: brokerEpoch, offlineReplicas: before } = broker;
  const replaced = without(before, replicas);
  const isSame = replaced.length === 0 && without(replicas, before).length === 0;
  if (isSame || draft.image.featureLevel < FEATURE_LEVEL.offlineReplicas) return false;
  draft.push({ type: 'OfflineReplicas', brokerId, brokerEpoch, replicas });
  // The broker has replaced these corrupt replicas with empty ones, but Fetch requests that it sent earlier
  // may still be in flight. Bump the leader and partition epochs, so that the leader does not conclude from
  // those requests that an empty replica is in sync.
  const followed = replaced.flatMap(
    ({ topicId, partition }) => draft.image.partition(topicId, partition) ?? [],
  );
  draft.pushAll(followed.map(fenceFetches));
  removeCorruptReplicas(draft, brokerId);
  draft.note(
    { brokerId, brokerEpoch, replicas, before },
    'A broker reported a change in its corrupt replicas',
  );
  return replaced.length > 0;
}

function without(replicas: OfflineReplicas, others: OfflineReplicas): OfflineReplicas {
  const names = namesOf(others);
  return replicas.filter(({ topicId, partition }) => !names.has(`${topicId}-${partition}`));
}

function registered(brokerEpoch: number): BrokerRegistrationResponse {
  return { throttleTimeMs: 0, errorCode: 0, errorMessage: null, brokerEpoch };
}
