/** The life of a broker: registration, heartbeats, unfencing, controlled shutdown, fencing. */

import { type BrokerImage, type MetadataImage, namesOf } from '../metadata/image.ts';
import { KafkaError } from '../protocol/errors.ts';
import { FEATURE_LEVEL } from '../protocol/feature-levels.ts';
import type {
  BrokerHeartbeatRequest,
  BrokerHeartbeatResponse,
} from '../protocol/messages/broker-heartbeat.ts';
import type {
  BrokerRegistrationRequest,
  BrokerRegistrationResponse,
} from '../protocol/messages/broker-registration.ts';
import { type Decision, Draft } from './draft.ts';
import type { FeatureLevels } from './feature-levels.ts';
import { fenceFetches } from './partition-change.ts';
import {
  countLed,
  electMissingLeaders,
  fence,
  type Loss,
  leaveDamaged,
  leaveForShutdown,
  leaveRestarted,
} from './partitions.ts';
import type { BrokerSessions } from './sessions.ts';

/** Returns the broker. @throws KafkaError unless `brokerEpoch` is that of its present registration */
export function brokerOfEpoch(image: MetadataImage, brokerId: number, brokerEpoch: number): BrokerImage {
  const broker = image.brokers.get(brokerId);
  if (!broker) throw new KafkaError('BROKER_ID_NOT_REGISTERED', `broker ${brokerId} is not registered`);
  if (broker.epoch !== brokerEpoch)
    throw new KafkaError(
      'STALE_BROKER_EPOCH',
      `broker ${brokerId} has epoch ${broker.epoch}, not ${brokerEpoch}: it registered again since`,
    );
  return broker;
}

type OfflineReplicas = BrokerImage['offlineReplicas'];

/** The most leaders that one decision elects for partitions that had none. */
const ELECTIONS_MAX = 1_000;

export class Brokers {
  readonly #sessions: BrokerSessions;
  readonly #catalogue: FeatureLevels;
  readonly #clusterId: string;
  /**
   * By broker id: an entry of the log. A fenced broker has to apply it before it is unfenced; before a
   * stopping broker may stop, all others have to apply it.
   */
  readonly #milestones = new Map<number, number>();
  /** The last entry applied when this controller began. Earlier controllers decided nothing after it. */
  readonly #beganAt: number;
  /** Brokers known from the image alone: this controller has not heard whether they are alive. */
  readonly #unheard: Set<number>;
  /** By broker id: the machine that it runs on, as its heartbeats tell. */
  readonly #machines = new Map<number, string | null>();
  /** There may be partitions without a leader that an active broker could lead. */
  #mayLackLeaders = true;
  /** Unheard brokers whose old process is surely dead, since a new one asks to be registered in its place. */
  readonly #returning = new Set<number>();

  constructor(options: {
    sessions: BrokerSessions;
    catalogue: FeatureLevels;
    clusterId: string;
    image: MetadataImage;
  }) {
    this.#sessions = options.sessions;
    this.#catalogue = options.catalogue;
    this.#clusterId = options.clusterId;
    this.#beganAt = options.image.index;
    this.#unheard = new Set(options.image.brokers.keys());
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
    this.#catalogue.hear(image, brokerId, request.catalogueVersion);
    const before = image.brokers.get(brokerId);
    const draft = new Draft(image);
    // The incarnation is registered already. It asks again because the answer was lost.
    if (before?.incarnationId === incarnationId) return { draft, reply: () => registered(before.epoch) };
    if (before && before.directoryId !== directoryId && this.#sessions.isLive(brokerId))
      throw new KafkaError(
        'DUPLICATE_BROKER_REGISTRATION',
        `broker id ${brokerId} is in use by a live broker with another directory`,
      );
    if (this.#unheard.has(brokerId)) this.#leaveTogether(draft, brokerId);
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
    if (before) leaveRestarted(draft, brokerId, lossOf(before, request));
    draft.note({ brokerId, incarnationId, directoryId, cleanShutdown }, 'Registered a broker');
    this.#sessions.touch(brokerId, draft.base.index + 1);
    this.#catalogue.raise(draft);
    return { draft, reply: (index) => registered(index) };
  }

  /**
   * Takes brokers that died together out of the ISRs together, so that any of them may lead once it is back.
   * One by one, the last of them would stay alone in the ISR. That one may never come back, although the
   * others hold everything that was acknowledged.
   *
   * @throws KafkaError as long as it is unknown whether some other broker is alive
   */
  #leaveTogether(draft: Draft, brokerId: number): void {
    this.#returning.add(brokerId);
    const unheard = draft.image.sortedBrokers().filter(({ id, fenced }) => !fenced && this.#unheard.has(id));
    const silent = unheard.find(({ id }) => !this.#returning.has(id));
    if (silent) throw new KafkaError('BROKER_NOT_AVAILABLE', `broker ${silent.id} has yet to be heard`);
    if (unheard.some(({ id }) => id !== brokerId)) this.#fence(draft, unheard, 'all restarted');
  }

  heartbeat(image: MetadataImage, request: BrokerHeartbeatRequest): Decision<BrokerHeartbeatResponse> {
    const broker = brokerOfEpoch(image, request.brokerId, request.brokerEpoch);
    this.#sessions.touch(broker.id, broker.epoch, request.currentMetadataOffset);
    this.#unheard.delete(broker.id);
    this.#catalogue.hear(image, broker.id, request.catalogueVersion);
    const draft = new Draft(image);
    const isCaughtUp = request.currentMetadataOffset >= this.#unfenceIndex(broker);
    const shouldShutDown = request.wantShutDown && this.#stop(draft, broker);
    if (request.wantFence && !broker.fenced && !shouldShutDown) this.#fence(draft, [broker], 'its own wish');
    // Damaged copies are noted before the broker may lead. If it were elected for such a copy, the replicas
    // that were in sync with it would not be trusted any more.
    tellDamaged(draft, broker, request.offlineReplicas);
    if (isCaughtUp && mayUnfence(broker, request)) this.#unfence(draft, broker);
    this.#machines.set(broker.id, request.machine ?? null);
    this.#catalogue.raise(draft);
    this.#tellMachines(draft);
    const isFenced = draft.image.brokers.get(broker.id)?.fenced ?? true;
    const response = { throttleTimeMs: 0, errorCode: 0, isCaughtUp, isFenced, shouldShutDown };
    // A heartbeat without changes never waits for a slow quorum, or the broker could not send the next one.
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

  /** Records where the brokers run: of all that were heard, since the level may have risen just now. */
  #tellMachines(draft: Draft): void {
    if (draft.image.catalogueLevel < FEATURE_LEVEL.machines) return;
    for (const [brokerId, machine] of this.#machines) {
      const { epoch: brokerEpoch, machine: before } = draft.image.brokers.get(brokerId) ?? {};
      if (brokerEpoch === undefined || machine === before) continue;
      draft.push({ type: 'BrokerMachine', brokerId, brokerEpoch, machine });
      draft.note({ brokerId, machine, before }, 'A broker told of the machine that it runs on');
    }
  }

  /** Takes one step of a controlled shutdown. Returns whether the broker may stop now; it is fenced then. */
  #stop(draft: Draft, broker: BrokerImage): boolean {
    if (broker.fenced) return true;
    const { id: brokerId, epoch: brokerEpoch } = broker;
    if (!broker.inControlledShutdown) {
      draft.push({ type: 'BrokerChange', brokerId, brokerEpoch, fenced: false, inControlledShutdown: true });
      draft.note({ brokerId, brokerEpoch }, 'Began the controlled shutdown of a broker');
    }
    leaveForShutdown(draft, brokerId);
    if (draft.records.length > 0) {
      this.#milestones.set(brokerId, draft.base.index + 1);
      return false;
    }
    if (!this.#everybodyApplied(draft.image, this.#milestones.get(brokerId) ?? this.#beganAt, brokerId))
      return false;
    const leadersLeft = countLed(draft.image, brokerId);
    draft.note({ brokerId, brokerEpoch, leadersLeft }, 'Ended the controlled shutdown of a broker');
    this.#fence(draft, [{ ...broker, inControlledShutdown: true }], 'controlled shutdown');
    return true;
  }

  /** True when all other brokers have applied the entry `index`, and so know who leads instead. */
  #everybodyApplied(image: MetadataImage, index: number, exceptId: number): boolean {
    return image.sortedBrokers().every((broker) => {
      const concerned = broker.id !== exceptId && image.isActive(broker.id);
      return !concerned || this.#sessions.metadataIndex(broker.id) >= index;
    });
  }

  /** A fenced broker must have applied this entry: it then knows that it was fenced, and who leads since. */
  #unfenceIndex(broker: BrokerImage): number {
    return Math.max(broker.epoch, this.#milestones.get(broker.id) ?? this.#beganAt);
  }

  #unfence(draft: Draft, broker: BrokerImage): void {
    const { id: brokerId, epoch: brokerEpoch } = broker;
    draft.push({ type: 'BrokerChange', brokerId, brokerEpoch, fenced: false, inControlledShutdown: false });
    draft.note({ brokerId, brokerEpoch }, 'Unfenced a broker');
    this.#electMissing(draft);
  }

  /**
   * Elects leaders where there are none. To decide about thousands of partitions at once would keep this node, and those
   * that follow it, from the heartbeats of the quorum.
   */
  #electMissing(draft: Draft): void {
    // The draft may come to nothing, so only one that finds nothing to do ends this.
    this.#mayLackLeaders = electMissingLeaders(draft, ELECTIONS_MAX) > 0;
  }

  /** Goes on with the elections for which an earlier decision had no room. */
  electMissing(image: MetadataImage): Draft {
    const draft = new Draft(image);
    if (this.#mayLackLeaders) this.#electMissing(draft);
    return draft;
  }

  /** Fences the brokers whose sessions are over. Each tick tries again until that is appended. */
  fenceExpired(image: MetadataImage): Draft {
    const draft = new Draft(image);
    const silent = image
      .sortedBrokers()
      .filter((broker) => !broker.fenced && !this.#sessions.isLive(broker.id));
    if (silent.length > 0) this.#fence(draft, silent, 'no heartbeats');
    return draft;
  }

  /** Fences a broker whose process is surely dead, without waiting for its session to end. */
  fenceUnreachable(image: MetadataImage, brokerId: number): Draft {
    const draft = new Draft(image);
    const broker = image.brokers.get(brokerId);
    this.#sessions.end(brokerId);
    if (broker && !broker.fenced) this.#fence(draft, [broker], 'unreachable');
    return draft;
  }

  #fence(draft: Draft, brokers: readonly BrokerImage[], reason: string): void {
    fence(draft, brokers, reason);
    for (const broker of brokers) this.#milestones.set(broker.id, draft.base.index + 1);
  }
}

/** A new directory means an empty disk. After an unclean stop, everything that was not synced is gone. */
function lossOf(before: BrokerImage, request: BrokerRegistrationRequest): Loss {
  if (before.directoryId !== request.directoryId) return 'all';
  return request.cleanShutdown ? 'none' : 'unsynced';
}

/** A stopping broker comes back only as a new incarnation: a late heartbeat must not revive it (KIP-841). */
function mayUnfence(broker: BrokerImage, { wantFence, wantShutDown }: BrokerHeartbeatRequest): boolean {
  return broker.fenced && !broker.inControlledShutdown && !wantFence && !wantShutDown;
}

/** Records which copies of a broker are damaged. Each heartbeat names them all; mostly nothing changed. */
function tellDamaged(draft: Draft, broker: BrokerImage, replicas: OfflineReplicas): void {
  const { id: brokerId, epoch: brokerEpoch, offlineReplicas: before } = broker;
  const replaced = without(before, replicas);
  const isSame = replaced.length === 0 && without(replicas, before).length === 0;
  if (isSame || draft.image.catalogueLevel < FEATURE_LEVEL.offlineReplicas) return;
  draft.push({ type: 'OfflineReplicas', brokerId, brokerEpoch, replicas });
  // Fetches by the damaged copy may still be on their way. Without new epochs, they would prove that the
  // empty copy in its place is in sync.
  const followed = replaced.flatMap(
    ({ topicId, partition }) => draft.image.partition(topicId, partition) ?? [],
  );
  draft.pushAll(followed.map(fenceFetches));
  leaveDamaged(draft, brokerId);
  draft.note(
    { brokerId, brokerEpoch, replicas, before },
    'A broker told of other damaged replicas than before',
  );
}

function without(replicas: OfflineReplicas, others: OfflineReplicas): OfflineReplicas {
  const names = namesOf(others);
  return replicas.filter(({ topicId, partition }) => !names.has(`${topicId}-${partition}`));
}

function registered(brokerEpoch: number): BrokerRegistrationResponse {
  return { throttleTimeMs: 0, errorCode: 0, errorMessage: null, brokerEpoch };
}
