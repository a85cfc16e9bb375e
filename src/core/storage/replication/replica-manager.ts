/**
 * Replication, the data plane of one broker. Start reading here.
 *
 * - `replica-manager.ts` owns the partitions. It applies assignments and routes produce, fetch and offset
 *   requests.
 * - `partition.ts` is one replica, with its log and its role: `partition-leader.ts` or
 *   `partition-follower.ts`. Their logic is in `partition-leader-core.ts` (with `isr-state.ts`),
 *   `partition-follower-core.ts` and `divergence.ts`, which do no I/O.
 * - `replica-fetcher.ts` fetches from one leader broker, and `fetch-purgatory.ts` serves fetches (with
 *   `follower-session.ts`). Produce requests wait in `waiters.ts`, and `isr-updater.ts` sends ISR changes to
 *   the controller.
 *
 * This layer may import `log/`, `protocol/` and the types of `platform/`. It does not depend on consumer
 * groups or on how metadata is stored: assignments arrive as plain objects.
 */

import { andThen, type MaybePromise } from '../../platform/maybe-promise.ts';
import type { Clock, Logger, Meter, Sample, Timer, Timers } from '../../platform/ports.ts';
import { Pause } from '../../platform/time/pause.ts';
import { ERROR_CODE, type ErrorName, KafkaError } from '../../protocol/errors/errors.ts';
import type { LogEnd } from '../../protocol/messages/broker-heartbeat.ts';
import type { FetchRequest, FetchResponse } from '../../protocol/messages/fetch.ts';
import { countOffsets } from '../../protocol/recovery/offset-gaps.ts';
import type {
  CheckOptions,
  ProducerEntry,
  SentMarker,
  Verification,
} from '../log/producers/producer-states.ts';
import { countRecords, type RecordCount } from '../log/reading/record-count.ts';
import { CopyThrottle } from './copy-throttle.ts';
import { FetchPurgatory, type ReserveResponse } from './fetch-purgatory.ts';
import type { PartitionHost } from './host.ts';
import { IsrUpdater } from './isr-updater.ts';
import { REPLICATION_METRICS as M } from './metrics.ts';
import { Partition } from './partition.ts';
import type { PartitionFollower } from './partition-follower.ts';
import type { DeletedRecords, PartitionLeader, ProducedPartition } from './partition-leader.ts';
import { consumerWith, type EpochEndOffset, type ListedOffset } from './partition-reader.ts';
import { produceRejection } from './rejections.ts';
import { ReplicaFetcher } from './replica-fetcher.ts';
import { ReplicationEvents } from './replication-events.ts';
import {
  type AssignmentDelta,
  DEFAULT_REPLICATION_LIMITS,
  type DegradationOf,
  type PartitionAssignment,
  type PartitionId,
  type ReplicaLog,
  type ReplicaLogDescription,
  type ReplicaLogs,
  type ReplicationLimits,
  type ReplicationPeers,
} from './types.ts';

/**
 * The maximum number of partitions whose periodic checks run in one timer tick. With more partitions, ticks
 * rotate through them.
 */
const TICKED_MAX = 500;
/**
 * The longest time that a consumer's fetch waits for a new partition's log to be created. The wait is limited
 * because it also delays the other partitions in the same fetch.
 */
const OPENING_WAIT_MS_MAX = 1000;
/** A broker counts as lagging for this long afterwards, so that repeated stalls add up to one symptom. */
const LAG_MEMORY_MS = 2_500;

export interface ReplicaManagerOptions extends ReplicationPeers {
  readonly nodeId: number;
  readonly logs: ReplicaLogs;
  readonly clock: Clock;
  readonly timers: Timers;
  readonly logger: Logger;
  readonly meter?: Meter | undefined;
  readonly crash: (error: Error) => never;
  /** Returns true if all leaders can serve the long fetches of idle followers. */
  readonly hasIdleFetches?: () => boolean;
  /** Called when this broker cannot lead a partition, so that the controller elects another replica. */
  readonly onCannotLead?: (partition: PartitionId, leaderEpoch: number) => void;
  /** True if all nodes support reports of corrupt replicas. Defaults to true. */
  readonly canReportCorruption?: () => boolean;
  /** True once committed metadata marks the local replica as corrupt. Defaults to true. */
  readonly isCorruptionKnown?: (partition: PartitionId) => boolean;
  /** Called when the set of corrupt replicas changes, so that it can be reported to the controller promptly. */
  readonly onCorruptionChanged?: () => void;
  /** Returns true if the metadata records unclean elections. Only then do followers keep their committed records. */
  readonly recordsUncleanElections?: () => boolean;
  /** True if the node has not run since they are recorded, so that its logs may have missed one before. */
  readonly isFirstRun?: boolean;
  /** Called when `logEnds` has a new entry for a leader that lacks committed records. */
  readonly onOutdatedLeader?: () => void;
  /** Returns a broker's rack for fetching from followers (KIP-392). By default brokers have no rack. */
  readonly rackOf?: (brokerId: number) => string | null;
  /** Returns the error for an append to a topic that a planned switch has frozen. By default none is. */
  readonly frozenError?: (topicId: string) => KafkaError | undefined;
  readonly degradationOf?: DegradationOf;
  /** The rate limit for partitions being reassigned to this broker. Unlimited by default. */
  readonly copyBytesPerSecMax?: () => number;
  readonly limits?: Partial<ReplicationLimits>;
}

export class ReplicaManager {
  readonly #options: ReplicaManagerOptions;
  readonly #limits: ReplicationLimits;
  readonly #partitions = new Map<string, Map<number, Partition>>();
  /** A flat list of all partitions, cached until the next change. */
  #all: readonly Partition[] | undefined;
  readonly #fetchers = new Map<number, ReplicaFetcher>();
  readonly #purgatory: FetchPurgatory;
  readonly #isrUpdater: IsrUpdater;
  readonly #host: PartitionHost;
  readonly #events: ReplicationEvents;
  readonly #corruptReplicas = new Set<PartitionId>();
  readonly #matchedLogs = new WeakSet<ReplicaLog>();
  readonly #laggedAtMs = new Map<number, number>();
  #brokerEpoch = -1;
  #fenced = false;
  #closed = false;
  #tickTimer: Timer | undefined;
  #tickCount = 0;

  constructor(options: ReplicaManagerOptions) {
    this.#options = options;
    this.#limits = { ...DEFAULT_REPLICATION_LIMITS, ...options.limits };
    const { nodeId, logs, clock, timers, logger, crash, alterPartition } = options;
    const brokerEpoch = () => this.#brokerEpoch;
    const events = new ReplicationEvents(options.meter);
    this.#events = events;
    this.#purgatory = new FetchPurgatory({
      clock,
      timers,
      limits: this.#limits,
      events,
      slabs: logs.slabs,
      find: (topicId, partition) => this.partition(topicId, partition),
    });
    this.#isrUpdater = new IsrUpdater({ nodeId, brokerEpoch, alterPartition, clock, timers, logger });
    this.#host = {
      nodeId,
      logs,
      clock,
      timers,
      logger,
      events,
      crash,
      limits: this.#limits,
      copies: new CopyThrottle(options.copyBytesPerSecMax ?? (() => Number.POSITIVE_INFINITY)),
      knowsUncleanElections: (log) =>
        options.recordsUncleanElections?.() === true && (!options.isFirstRun || this.#matchedLogs.has(log)),
      onMatched: (log) => this.#matchedLogs.add(log),
      onOutdatedLeader: options.onOutdatedLeader ?? (() => {}),
      isRegistered: () => this.#brokerEpoch >= 0 && !this.#closed,
      isFenced: () => this.#fenced,
      rackOf: options.rackOf ?? (() => null),
      frozenError: options.frozenError ?? (() => undefined),
      degradationOf: options.degradationOf ?? (() => undefined),
      onLagging: (brokerId, nowMs) => this.#laggedAtMs.set(brokerId, nowMs),
      isLeader: options.isLeader,
      isrChangeDue: (partition) => this.#isrUpdater.enqueue(partition),
      startFollowing: (followed) => this.#fetcher(followed.core.leaderId).add(followed),
      stopFollowing: (followed) => this.#stopFollowing(followed),
      fetchFromLeader: (partition) => this.#fetchFromLeader(partition),
      cannotLead: (partition, leaderEpoch) => options.onCannotLead?.(partition, leaderEpoch),
      canReportCorruption: () => options.canReportCorruption?.() ?? true,
      isCorruptionKnown: (partition) => options.isCorruptionKnown?.(partition) ?? true,
      corruptionChanged: (partition, isCorrupt) => this.#onCorruptionChanged(partition, isCorrupt),
    };
    events.meter.onScrape((sample) => {
      sample(M.copying, this.#host.copies.count);
      sampleReplicas(this.partitions(), sample);
      this.#purgatory.sample(sample);
    });
    this.#scheduleTick();
  }

  get brokerEpoch(): number {
    return this.#brokerEpoch;
  }

  /**
   * Sets the broker epoch. Call it after `applyAssignments` has received the metadata up to the registration.
   * No partition assumes a role before the first call, because older metadata may list this broker as leader
   * of an epoch whose unsynced records it has lost.
   */
  setBrokerEpoch(brokerEpoch: number): void {
    this.#brokerEpoch = brokerEpoch;
    for (const partition of this.partitions()) partition.converge();
  }

  /**
   * Sets whether this broker is fenced, meaning that its controller session has expired. A fenced broker
   * rejects client requests, because its partitions may already have new leaders.
   */
  setFenced(fenced: boolean): void {
    if (this.#fenced === fenced) return;
    this.#fenced = fenced;
    if (fenced) for (const partition of this.partitions()) partition.onFenced();
  }

  get isFenced(): boolean {
    return this.#fenced;
  }

  /**
   * Applies committed metadata. Resolves when the logs of removed replicas are in the trash. No log is
   * deleted before this process has registered, because startup replays old metadata in which a replica may
   * be removed and later added back.
   */
  async applyAssignments(delta: AssignmentDelta): Promise<void> {
    for (const assignment of delta.changed) this.#assign(assignment);
    await Promise.all(delta.removed.map((removed) => this.#remove(removed)));
  }

  /** Returns the brokers that have recently been far behind the other replicas of a partition that this one leads. */
  laggingBrokers(): number[] {
    const sinceMs = this.#options.clock.monotonicMs() - LAG_MEMORY_MS;
    return [...this.#laggedAtMs].flatMap(([brokerId, atMs]) => (atMs > sinceMs ? [brokerId] : []));
  }

  /** Returns the local replicas that are corrupt and not yet rebuilt. */
  corruptReplicas(): PartitionId[] {
    return Array.from(this.#corruptReplicas, ({ topicId, partition }) => ({ topicId, partition }));
  }

  /** Returns the ends of the logs that the controller needs to choose a leader. */
  logEnds(): LogEnd[] {
    const ends: LogEnd[] = [];
    for (const partition of this.partitions()) {
      const end = partition.logEnd();
      if (end) ends.push(end);
    }
    return ends;
  }

  partition(topicId: string, partition: number): Partition | undefined {
    return this.#partitions.get(topicId)?.get(partition);
  }

  /** Every replica of this broker. */
  partitions(): readonly Partition[] {
    this.#all ??= [...this.#partitions.values()].flatMap((ofTopic) => [...ofTopic.values()]);
    return this.#all;
  }

  /**
   * Appends to a partition that this broker leads and waits as `acks` (0, 1 or -1) requires. Errors are
   * returned as error codes.
   */
  produce(
    topicId: string,
    partition: number,
    records: readonly Uint8Array[],
    acks: number,
    timeoutMs: number,
    options: CheckOptions = {},
  ): ProducedPartition | Promise<ProducedPartition> {
    return this.#whenLed(topicId, partition, (led) => led.produce(records, acks, timeoutMs, options));
  }

  /** Appends batches from a backup to a partition that this broker leads. See `PartitionLeader.restore`. */
  restore(
    topicId: string,
    partition: number,
    records: readonly Uint8Array[],
    timeoutMs: number,
  ): ProducedPartition | Promise<ProducedPartition> {
    return this.#whenLed(topicId, partition, (led) => led.restore(records, timeoutMs));
  }

  /** Writes a transaction marker to a partition that this broker leads. See `produce`. */
  writeMarker(
    topicId: string,
    partition: number,
    marker: SentMarker,
    timeoutMs: number,
  ): ProducedPartition | Promise<ProducedPartition> {
    return this.#whenLed(topicId, partition, (led) => led.writeMarker(marker, timeoutMs));
  }

  /**
   * Returns a `Verification` if the transaction coordinator must verify a batch before it is appended,
   * otherwise undefined.
   */
  unverified(
    topicId: string,
    partition: number,
    producerId: number,
    producerEpoch: number,
  ): Verification | undefined {
    const found = this.partition(topicId, partition);
    if (found?.opening) return { entry: undefined };
    const led = found?.ledFor(-1, -1);
    return typeof led === 'object' ? led.unverified(producerId, producerEpoch) : undefined;
  }

  /** Returns a partition's producer states, or an error code if this broker is not its leader. */
  describeProducers(topicId: string, partition: number): readonly ProducerEntry[] | ErrorName {
    const led = this.partition(topicId, partition)?.ledFor(-1, -1) ?? 'NOT_LEADER_OR_FOLLOWER';
    return typeof led === 'object' ? led.describeProducers() : led;
  }

  /** Counts a partition's committed records from an offset on. @throws KafkaError unless this broker is its leader */
  async countRecords(
    topicId: string,
    partition: number,
    offset: number,
  ): Promise<RecordCount & { readonly fromOffset: number }> {
    const found = this.partition(topicId, partition);
    const log = found?.log;
    if (!log || typeof found.ledFor(-1, -1) !== 'object') throw new KafkaError('NOT_LEADER_OR_FOLLOWER');
    if (log.config.isCompacted)
      throw new KafkaError('POLICY_VIOLATION', 'the topic is compacted; set cleanup.policy=delete');
    const fromOffset = Math.max(offset, log.logStartOffset);
    return {
      fromOffset,
      ...(await countRecords(log, fromOffset, log.lastStableOffset, found.assignment.gaps)),
    };
  }

  #whenLed(
    topicId: string,
    partition: number,
    act: (led: PartitionLeader) => ProducedPartition | Promise<ProducedPartition>,
  ): ProducedPartition | Promise<ProducedPartition> {
    const found = this.partition(topicId, partition);
    const produce = (): ProducedPartition | Promise<ProducedPartition> => {
      const led = found?.ledFor(-1, -1);
      if (typeof led !== 'object') {
        const isCorrupt = led === 'KAFKA_STORAGE_ERROR';
        const message = isCorrupt ? `the replica on broker ${this.#options.nodeId} is corrupt` : null;
        return produceRejection(found, partition, led, message);
      }
      return act(led);
    };
    // If the partition's log is still being created, append once it exists. Produce order is preserved,
    // because promise callbacks run in the order in which they were added and before any later request is
    // handled.
    return found?.opening?.then(produce) ?? produce();
  }

  /**
   * Serves a fetch from a consumer or a follower. It waits up to `maxWaitMs` for `minBytes` of records to be
   * available.
   */
  fetch(request: FetchRequest, reserve?: ReserveResponse): Promise<FetchResponse> {
    // A consumer's fetch waits for logs that are still being created. A follower's fetch does not, because
    // waiting could reorder the requests in its fetch session. The follower gets an error for those
    // partitions and retries.
    const opening = request.replicaState.replicaId < 0 ? this.#untilOpen(request.topics) : undefined;
    if (!opening) return this.#purgatory.fetch(request, reserve);
    return opening.then(() => this.#purgatory.fetch(request, reserve));
  }

  /** Waits for the logs of new partitions that this broker is about to lead; undefined when there are none. */
  #untilOpen(topics: FetchRequest['topics']): Promise<void> | undefined {
    let opening: Set<Promise<void>> | undefined;
    for (const { topicId, partitions } of topics) {
      for (const { partition } of partitions) {
        const created = this.partition(topicId, partition)?.opening;
        if (!created) continue;
        opening ??= new Set();
        opening.add(created);
      }
    }
    if (!opening) return undefined;
    const pause = new Pause(this.#options);
    pause.extend(OPENING_WAIT_MS_MAX);
    void Promise.all(opening).then(() => pause.end());
    return pause.over;
  }

  listOffset(
    topicId: string,
    partition: number,
    timestamp: number,
    currentLeaderEpoch = -1,
    isolationLevel = 0,
    timeoutMs = 0,
  ): MaybePromise<ListedOffset> {
    const found = this.partition(topicId, partition);
    return andThen(found?.opening, () => {
      const led = found?.ledFor(currentLeaderEpoch, -1);
      if (typeof led === 'object')
        return led.reader.listOffset(timestamp, consumerWith(isolationLevel), timeoutMs);
      const errorCode = ERROR_CODE[led ?? 'NOT_LEADER_OR_FOLLOWER'];
      return { partitionIndex: partition, errorCode, timestamp: -1, offset: -1, leaderEpoch: -1 };
    });
  }

  async deleteRecords(
    topicId: string,
    partition: number,
    offset: number,
    timeoutMs: number,
  ): Promise<DeletedRecords> {
    const found = this.partition(topicId, partition);
    if (found?.opening) await found.opening;
    const led = found?.ledFor(-1, -1);
    if (typeof led === 'object') return led.deleteRecords(offset, timeoutMs);
    const errorCode = ERROR_CODE[led ?? 'NOT_LEADER_OR_FOLLOWER'];
    return { partitionIndex: partition, lowWatermark: -1, errorCode };
  }

  offsetForLeaderEpoch(
    topicId: string,
    partition: number,
    leaderEpoch: number,
    currentLeaderEpoch = -1,
  ): EpochEndOffset | Promise<EpochEndOffset> {
    const led = this.partition(topicId, partition)?.ledFor(currentLeaderEpoch, -1);
    if (typeof led === 'object') return led.reader.epochEnd(leaderEpoch);
    const errorCode = ERROR_CODE[led ?? 'NOT_LEADER_OR_FOLLOWER'];
    return { errorCode, partition, leaderEpoch: -1, endOffset: -1 };
  }

  /** Every log that this broker holds open, whatever its role. */
  *describeLogs(): IterableIterator<ReplicaLogDescription> {
    for (const { topicId, partition, assignment, log } of this.partitions()) {
      if (log === undefined) continue;
      const { sizeBytes, logStartOffset, logEndOffset, highWatermark, hasRoom } = log;
      const { topicName, gaps } = assignment;
      const size = { sizeBytes, logStartOffset, logEndOffset, highWatermark, hasRoom, ...(gaps && { gaps }) };
      yield { topicId, partition, topicName, ...size, ...(log.config.tiering && { tiers: log.tiers }) };
    }
  }

  /** Ends every role and completes all waiting requests. The logs stay open, because the caller owns them. */
  close(): void {
    this.#closed = true;
    if (this.#tickTimer) this.#options.timers.clear(this.#tickTimer);
    for (const partition of this.partitions()) partition.close();
    for (const fetcher of this.#fetchers.values()) fetcher.stop();
    this.#fetchers.clear();
    this.#purgatory.close();
  }

  #assign(assignment: PartitionAssignment): void {
    const { topicId, partition } = assignment;
    const known = this.partition(topicId, partition);
    if (known) {
      known.assign(assignment);
      return;
    }
    if (!assignment.replicas.includes(this.#options.nodeId)) return;
    const ofTopic = this.#partitions.get(topicId) ?? new Map<number, Partition>();
    this.#partitions.set(topicId, ofTopic);
    const created = new Partition(this.#host, assignment);
    ofTopic.set(partition, created);
    this.#all = undefined;
    created.converge();
  }

  #onCorruptionChanged(partition: PartitionId, isCorrupt: boolean): void {
    if (isCorrupt === this.#corruptReplicas.has(partition)) return;
    if (isCorrupt) this.#corruptReplicas.add(partition);
    else this.#corruptReplicas.delete(partition);
    this.#options.onCorruptionChanged?.();
  }

  async #remove({ topicId, partition }: PartitionId): Promise<void> {
    const ofTopic = this.#partitions.get(topicId);
    const known = ofTopic?.get(partition);
    ofTopic?.delete(partition);
    this.#all = undefined;
    if (ofTopic?.size === 0) this.#partitions.delete(topicId);
    if (this.#brokerEpoch < 0) known?.close();
    else if (known) await known.remove();
    // A log can exist on disk without a `Partition` object if its topic was deleted while this broker was
    // down. Delete that log too.
    else if (this.#options.logs.get(topicId, partition)) await this.#options.logs.remove(topicId, partition);
  }

  #fetcher(leaderId: number): ReplicaFetcher {
    const existing = this.#fetchers.get(leaderId);
    if (existing) return existing;
    const { nodeId, clock, timers, logger, crash, fetchFrom } = this.#options;
    const fetcher = new ReplicaFetcher({
      leaderId,
      nodeId,
      clock,
      timers,
      logger,
      crash,
      fetchFrom,
      limits: this.#limits,
      slabs: this.#options.logs.slabs,
      hasIdleFetches: () => this.#options.hasIdleFetches?.() ?? false,
      onFailure: () => this.#events.fetchFailures.add(),
      brokerEpoch: () => this.#brokerEpoch,
    });
    this.#fetchers.set(leaderId, fetcher);
    return fetcher;
  }

  #fetchFromLeader({ topicId, partition }: PartitionId): void {
    const followed = this.partition(topicId, partition)?.followed;
    if (followed) this.#fetchers.get(followed.core.leaderId)?.fetchAgain(followed);
  }

  #stopFollowing(followed: PartitionFollower): void {
    const { leaderId } = followed.core;
    const fetcher = this.#fetchers.get(leaderId);
    fetcher?.remove(followed);
    if (fetcher?.partitionCount !== 0) return;
    fetcher.stop();
    this.#fetchers.delete(leaderId);
  }

  #scheduleTick(): void {
    this.#tickTimer = this.#options.timers.set(this.#limits.tickIntervalMs, () => {
      const nowMs = this.#options.clock.monotonicMs();
      this.#purgatory.tick(nowMs);
      const partitions = this.partitions();
      const interval = Math.ceil(partitions.length / TICKED_MAX);
      for (let i = this.#tickCount++ % interval; i < partitions.length; i += interval)
        partitions[i]?.tick(nowMs, interval);
      this.#scheduleTick();
    });
  }
}

/** Samples the metrics of all replicas in one pass over them. */
function sampleReplicas(partitions: readonly Partition[], sample: Sample): void {
  const states = { leader: 0, follower: 0, opening: 0, idle: 0, corrupt: 0, closed: 0 };
  const lags = new Map<number, number>();
  let underReplicated = 0;
  let underMinIsr = 0;
  let produces = 0;
  let forked = 0;
  for (const partition of partitions) {
    const { led, log, state, assignment } = partition;
    states[state]++;
    if (partition.followed?.conflict === 'forked') forked++;
    const { topicName, replicationFactor } = assignment;
    const index = String(partition.partition);
    if (log) sample(M.sizeBytes, log.sizeBytes, topicName, index);
    if (log?.keys.isEnabled) {
      sample(M.keyIndexBytes, log.keys.sizeBytes, topicName, index);
      sample(M.keyIndexLag, log.keys.lagBytes + log.keys.remoteLagBytes, topicName, index);
    }
    if (!led || !log) continue;
    produces += partition.waiters.produceCount;
    if (led.core.isr.size < replicationFactor) underReplicated++;
    if (!led.core.hasEnoughReplicas) underMinIsr++;
    sample(M.startOffset, log.logStartOffset, topicName, index);
    sample(M.endOffset, log.logEndOffset, topicName, index);
    sample(M.highWatermark, log.highWatermark, topicName, index);
    sample(M.lastStableOffset, log.lastStableOffset, topicName, index);
    for (const { brokerId, fetchOffset } of led.core.describeFollowers()) {
      const lag = countOffsets(assignment.gaps, Math.max(fetchOffset, log.logStartOffset), log.logEndOffset);
      lags.set(brokerId, Math.max(lag, lags.get(brokerId) ?? 0));
    }
  }
  const { closed: _, ...shown } = states;
  for (const [state, count] of Object.entries(shown)) sample(M.replicas, count, state);
  for (const [follower, lag] of lags) sample(M.followerLag, lag, String(follower));
  sample(M.underReplicated, underReplicated);
  sample(M.forked, forked);
  sample(M.underMinIsr, underMinIsr);
  sample(M.purgatory, produces, 'produce');
}
