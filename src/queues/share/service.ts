/**
 * Share groups on the partition leader (KIP-932). Start reading here.
 *
 * - `window.ts` is the pure core, with `range-list.ts` and `selection.ts`. `share-partition.ts` is its shell, with the parts in `partition/`.
 * - `sessions.ts` tracks the members, and `waiting-fetch.ts` acquires records for them from `batch-cache.ts`.
 * - `takeover.ts` keeps the members' leases through a leader change, and `slots.ts` applies a concurrency limit.
 * - `pending-writes.ts` and `state-writer.ts` store outcomes in the metadata log, and `confirmations.ts` confirms those of fetches.
 *
 * Membership is the group coordinator's job, and authorization is the broker's.
 */

import { deltaOf } from '../../core/cluster/metadata/delta.ts';
import type { MetadataImage } from '../../core/cluster/metadata/image.ts';
import { asError } from '../../core/platform/as-error.ts';
import { isIsolated, isolate, isolateQuietly } from '../../core/platform/isolation.ts';
import { boundedLogger } from '../../core/platform/logging/bounded-logger.ts';
import { silentMeter } from '../../core/platform/metrics/silent-meter.ts';
import type { Counter, Meter, Sample, Timer } from '../../core/platform/ports.ts';
import { Deadlines } from '../../core/platform/time/deadlines.ts';
import { jobTimeMs, onJobTimeAdvanced } from '../../core/platform/time/job-time.ts';
import { sleep } from '../../core/platform/time/retry.ts';
import { SharedTimers } from '../../core/platform/time/shared-timers.ts';
import { ERROR_CODE, errorFor, KafkaError } from '../../core/protocol/errors/errors.ts';
import { NO_LEADER } from '../../core/protocol/messages/leader-hints.ts';
import { countRecords } from '../../core/storage/log/reading/record-count.ts';
import type { Partition } from '../../core/storage/replication/partition.ts';
import type { ReplicaManager } from '../../core/storage/replication/replica-manager.ts';
import type { ReplicaLog } from '../../core/storage/replication/types.ts';
import { changedQueues, queuesNamedBy } from '../metadata/changed-queues.ts';
import { sharePartitionOf } from '../metadata/sections/share-state.ts';
import { shareConfigOf } from '../metadata/share-config.ts';
import { areAscending, type OffsetRange } from '../metadata/share-ranges.ts';
import {
  LISTED_KEYS_MAX,
  type ListShareKeysRequest,
  type ListShareKeysResponse,
} from '../protocol/messages/list-share-keys.ts';
import {
  LEASE_GRACE_MS,
  SHARE_SESSION_EPOCH,
  type ShareAcknowledgeRequest,
  type ShareAcknowledgeResponse,
} from '../protocol/messages/share-acknowledge.ts';
import type { ShareFetchResponse } from '../protocol/messages/share-fetch.ts';
import {
  type DiscardOptions,
  type ListedShareRange,
  type ListShareRecordsRequest,
  SHARE_RANGES_PER_REQUEST_MAX,
} from '../protocol/messages/share-records.ts';
import type {
  WriteShareStateRequest,
  WriteShareStateResponse,
} from '../protocol/messages/write-share-state.ts';
import { parseAcknowledgements } from './acknowledgements.ts';
import { listKeys } from './fairness/key-backlogs.ts';
import { LedPartitions } from './led-partitions.ts';
import { listRanges } from './listing.ts';
import { SHARE_METRICS } from './metrics.ts';
import type { OutcomesPerMinute } from './outcome-rates.ts';
import type { ShareHost } from './partition/context.ts';
import { RejectedWorkers } from './rejected-workers.ts';
import { type ShareSession, ShareSessions } from './sessions.ts';
import { readRulesOf, type SharePartition, TICK_MS } from './share-partition.ts';
import { StateWriter } from './state-writer.ts';
import { type Backlog, type ShareStatistics, sampleBacklogs, statisticsOf } from './statistics.ts';
import { SubscribedGroups } from './subscribed-groups.ts';
import { type FetchTarget, type SessionFetch, WaitingFetch } from './waiting-fetch.ts';
import type { NotHeld, RecordEvent } from './window.ts';

interface ShareServiceOptions
  extends Pick<ShareHost, 'clock' | 'timers' | 'random' | 'logger' | 'mover' | 'image'> {
  readonly meter?: Meter | undefined;
  readonly crash: (error: Error) => never;
  readonly replicas: Pick<ReplicaManager, 'partition' | 'partitions'>;
  readonly limits: ShareHost['limits'] & {
    readonly shareSessionsMax: number;
    readonly shareCacheBytesMax: number;
  };
  /**
   * False if this broker's session at the controller may have expired, or a former leader may still be active.
   * One of two leaders could then deliver the records that the other has finished.
   */
  hasLease(): boolean;
  /** Sends one request to the controller, without retrying. */
  writeState(request: WriteShareStateRequest): Promise<WriteShareStateResponse>;
}

type RequestedPartition = ShareAcknowledgeRequest['topics'][number]['partitions'][number];

interface Acknowledged {
  readonly errorCode: number;
  readonly errorMessage: string | null;
  readonly notAcquired: NotHeld[];
}

const OPEN_RETRY_MS = 20;
/** The periodic check reads the clock, so a longer gap between two readings means that the process was stalled. */
const STALL_MS_MIN = 1.5 * TICK_MS;
/** The number of long polls that the first tick without a lease ends, and its growth with each further tick. */
const ENDED_FETCHES = { first: 100, growth: 4 };

export class ShareService {
  /** The share sessions of this node. */
  readonly sessions: ShareSessions;
  /** The limits that have recently rejected workers, on this node or by their own report. */
  readonly rejectedWorkers: RejectedWorkers;
  readonly #subscribed = new SubscribedGroups();
  readonly #options: ShareServiceOptions;
  readonly #host: ShareHost;
  readonly #partitions: LedPartitions;
  readonly #stopWatchingTime: () => void;
  readonly #graces: Deadlines;
  readonly #polls: SharedTimers;
  #clockReadAtMs = 0;
  #stalledMs = 0;
  #ticksWithoutLease = 0;
  #applied: MetadataImage;
  #timer: Timer | undefined;
  #isClosed = false;

  constructor(options: ShareServiceOptions) {
    const meter = options.meter ?? silentMeter;
    const counters: Partial<Record<RecordEvent, Counter>> = {};
    this.#options = options;
    this.#graces = new Deadlines(options.clock, options.timers);
    this.#polls = new SharedTimers(options.clock, options.timers);
    this.#applied = options.image();
    this.rejectedWorkers = new RejectedWorkers(options.clock);
    const limitLogger = boundedLogger(options.logger, options.clock);
    this.#host = {
      ...options,
      meter,
      writer: new StateWriter({ ...options, meter }),
      cacheBudget: { bytesMax: options.limits.shareCacheBytesMax, bytes: 0, caches: new Set() },
      fairness: { groups: new Map(), indexBytes: 0, reads: { running: 0, waiting: [] } },
      countEvent: (event, count) => {
        counters[event] ??= meter.counter(SHARE_METRICS.events, event);
        counters[event].add(count);
      },
      awakeMs: () => this.#awakeMs(),
      permitsOf: (groupId) => this.#partitions.permitsOf(groupId),
    };
    this.#partitions = new LedPartitions(this.#host, options.replicas);
    this.sessions = new ShareSessions({
      sessionsMax: options.limits.shareSessionsMax,
      hasPartition: (topicId, partition) => options.image().partition(topicId, partition) !== undefined,
      awakeMs: () => this.#awakeMs(),
      onRejected: (groupId) => {
        this.rejectedWorkers.add(groupId, 'shareSessionsMax');
        meter.counter(SHARE_METRICS.limited, 'shareSessionsMax').add();
        limitLogger.warn(
          { groupId, limit: 'limits.shareSessionsMax', sessions: this.sessions.size },
          'Rejected a worker because the node has too many share sessions',
        );
      },
      onDetached: () =>
        this.#graces.set(LEASE_GRACE_MS, () => this.sessions.expire(options.clock.monotonicMs())),
      onEnded: (session, cause) => this.#release(session, cause),
    });
    this.#stopWatchingTime = onJobTimeAdvanced(options.clock, () => this.#partitions.tick());
    meter.onScrape((sample) => this.#sample(sample));
  }

  /** Call it after each change of the metadata, once the replicas have their assignments. */
  onApplied(): void {
    const before = this.#applied;
    this.#applied = this.#host.image();
    const groupIds = this.#partitions.isEmpty ? [] : changedQueues(before, this.#applied);
    const changed = groupIds?.flatMap((groupId) => [...this.#partitions.ofGroup(groupId)]);
    for (const partition of changed ?? this.#partitions.all()) partition.refresh();
    this.#announceTopics(before.topics);
    this.#scheduleTick();
  }

  /**
   * Applies the acknowledgements of a fetch and acquires records. The request must list each partition of the
   * session once. The response is returned when the acknowledgements are durable, unless the request numbers them.
   */
  async fetch(fetch: SessionFetch): Promise<ShareFetchResponse> {
    const { session, request } = fetch;
    const number = (session.leaseId && request.acknowledgementNumber) || 0;
    const acknowledging: Promise<boolean>[] = [];
    const targets: FetchTarget[] = [];
    this.#scheduleTick();
    const responses = request.topics.map(({ topicId, partitions }) => ({
      topicId,
      partitions: partitions.map((requested) => {
        const response = emptyResponse(requested.partitionIndex);
        const topic = session.topics.get(topicId);
        if (topic?.partitions.has(requested.partitionIndex))
          targets.push({ topicId, priority: topic.priority, response });
        if (requested.acknowledgementBatches.length === 0) return response;
        // This response cannot list stale offsets, so without a number Kafka's rules apply on both listeners.
        const acknowledged = this.#acknowledge(session, request, topicId, requested, number <= 0);
        acknowledging.push(
          acknowledged.then(({ errorCode, errorMessage, notAcquired }) => {
            if (number <= 0) {
              response.acknowledgeErrorCode = errorCode;
              response.acknowledgeErrorMessage = errorMessage;
            }
            return errorCode === ERROR_CODE.NONE && notAcquired.length === 0;
          }),
        );
        return response;
      }),
    }));
    if (request.shareSessionEpoch === SHARE_SESSION_EPOCH.close) this.sessions.end(session, 'closed');
    const acquires = session.topics.size > 0 && request.maxRecords > 0;
    if (number > 0)
      session.confirmations.add(number, acknowledging.splice(0)).then(
        () => session.confirmations.hasNews && session.wakeFetch?.(),
        (error: unknown) => this.#options.crash(asError(error)),
      );
    const acquiring = acquires ? this.#acquire(fetch, targets) : undefined;
    if (acknowledging.length > 0) await Promise.all([acquiring, ...acknowledging]);
    const waited = await acquiring;
    const { hasSuspects = false, rateLimitedMs = 0, waitedMs = 0 } = waited ?? {};
    const { deliveryCountLimit } = shareConfigOf(this.#host.image(), session.groupId);
    return {
      responses,
      hasSuspects,
      rateLimitedMs,
      waitedMs,
      deliveryCountLimit,
      confirmedNumber: session.confirmations.announce(),
      ...this.#success(session, request),
    };
  }

  /** Applies acknowledgements, and resolves when they are durable. */
  async acknowledge(
    session: ShareSession,
    request: ShareAcknowledgeRequest,
  ): Promise<ShareAcknowledgeResponse> {
    session.hasOtherWork = request.hasOtherWork === true;
    this.#scheduleTick();
    const responses = request.topics.map(async ({ topicId, partitions }) => {
      const results = partitions.map(async (requested) => ({
        partitionIndex: requested.partitionIndex,
        currentLeader: NO_LEADER,
        ...(await this.#acknowledge(session, request, topicId, requested, session.caller.isKafka)),
      }));
      return { topicId, partitions: await Promise.all(results) };
    });
    if (request.shareSessionEpoch === SHARE_SESSION_EPOCH.close) this.sessions.end(session, 'closed');
    const confirming = request.confirmsFetches && session.confirmations.settled();
    const results = await Promise.all(responses);
    if (confirming) await confirming;
    return { responses: results, ...this.#success(session, request) };
  }

  /**
   * Counts a group's unfinished records in a partition. Before the group's first fetch, all records are waiting.
   * @throws KafkaError if this node does not lead the partition
   */
  async stats(
    groupId: string,
    topicId: string,
    partition: number,
  ): Promise<ShareStatistics & OutcomesPerMinute> {
    const replica = await this.#led(topicId, partition);
    const backlog = this.#backlog(groupId, replica);
    const rates = this.#partitions.open(groupId, replica)?.rates.perMinute();
    const countUnread = async (from: number, to: number) =>
      (await countRecords(backlog.log, from, to, backlog.gaps)).count;
    const counts = await statisticsOf(backlog, jobTimeMs(this.#host.clock), countUnread);
    return { ...counts, completedPerMinute: 0, failedPerMinute: 0, ...rates };
  }

  /**
   * Lists a group's unfinished records in a partition.
   * @throws KafkaError if this node does not lead the partition
   */
  async list(topicId: string, request: ListShareRecordsRequest): Promise<ListedShareRange[]> {
    const { clock } = this.#host;
    const backlog = this.#backlog(request.groupId, await this.#led(topicId, request.partition));
    return listRanges(backlog, request, { monotonicMs: clock.monotonicMs(), jobTimeMs: jobTimeMs(clock) });
  }

  /**
   * Finishes waiting jobs of a queue without delivering them, even before its first worker has started. With
   * `onlyBackoff`, it makes them due instead. With `failed`, it rejects that ticket instead.
   * @throws KafkaError if this node does not lead the partition, or the topic does not belong to the queue
   */
  async discard(
    groupId: string,
    topicId: string,
    partition: number,
    ranges: readonly OffsetRange[],
    { onlyBackoff, onlyUndelivered, failed }: DiscardOptions = {},
  ): Promise<OffsetRange[]> {
    if (!areAscending(ranges) || ranges.length > SHARE_RANGES_PER_REQUEST_MAX)
      throw new KafkaError(
        'INVALID_REQUEST',
        `give at most ${SHARE_RANGES_PER_REQUEST_MAX} ascending, disjoint ranges`,
      );
    return await this.#withQueuePartition(groupId, topicId, partition, (opened) =>
      failed
        ? opened.controls.reject(failed)
        : isolate(opened.isolation, () =>
            onlyBackoff
              ? opened.controls.endBackoffs(ranges)
              : opened.controls.discard(ranges, onlyUndelivered),
          ),
    );
  }

  /**
   * Lists the keys with the largest backlogs in a partition of a queue, even before its first worker has started.
   * @throws KafkaError if this node does not lead the partition, or the queue has no fairness
   */
  async listKeys(topicId: string, request: ListShareKeysRequest): Promise<ListShareKeysResponse> {
    const { groupId, partition, keysMax, hashes } = request;
    if (keysMax < 1 || Math.max(keysMax, hashes.length) > LISTED_KEYS_MAX)
      throw new KafkaError('INVALID_REQUEST', `request from 1 to ${LISTED_KEYS_MAX} keys`);
    if (!shareConfigOf(this.#host.image(), groupId).fairness)
      throw new KafkaError(
        'INVALID_CONFIG',
        `the queue ${groupId} does not count its jobs by key; set the option fairness: 'key' (the group config share.fairness=key)`,
      );
    return await this.#withQueuePartition(groupId, topicId, partition, (opened) =>
      listKeys(this.#host, opened, request),
    );
  }

  /** Stops serving. The records that members hold lose no attempt. */
  close(): void {
    this.#isClosed = true;
    if (this.#timer) this.#host.timers.clear(this.#timer);
    this.#graces.clear();
    this.#polls.close();
    this.#stopWatchingTime();
    this.#host.writer.close();
    this.#partitions.close();
    this.sessions.close();
  }

  /** Calls `use` once a partition of a queue is ready, and creates its state if no worker has done so. */
  async #withQueuePartition<T>(
    groupId: string,
    topicId: string,
    partition: number,
    use: (opened: SharePartition) => Promise<T> | T,
  ): Promise<T> {
    const { clock, timers, image, writeState } = this.#options;
    const replica = await this.#led(topicId, partition);
    if (!readRulesOf(image(), groupId, topicId).isQueue)
      throw new KafkaError(
        'INVALID_REQUEST',
        `${replica.assignment.topicName} is not a topic of the queue ${groupId}`,
      );
    if (!sharePartitionOf(image(), groupId, topicId, partition)) {
      const { errorCode } = await writeState({ partitions: [], creations: [{ groupId, topicId }] }).catch(
        () => ({
          errorCode: ERROR_CODE.COORDINATOR_NOT_AVAILABLE,
        }),
      );
      if (errorCode !== ERROR_CODE.NONE) throw errorFor(errorCode);
    }
    // A new leader must first learn which records its members hold.
    for (
      const deadlineMs = clock.monotonicMs() + 2 * LEASE_GRACE_MS;
      replica.led && clock.monotonicMs() < deadlineMs;
    ) {
      await this.#partitions.start(groupId, replica);
      const opened = this.#partitions.open(groupId, replica);
      if (opened?.isReady) return use(opened);
      await sleep(timers, OPEN_RETRY_MS);
    }
    throw new KafkaError('LEADER_NOT_AVAILABLE');
  }

  async #led(topicId: string, partition: number): Promise<Partition> {
    const replica = this.#partitions.replica(topicId, partition);
    if (typeof replica === 'string') throw new KafkaError(replica);
    await replica.opening;
    if (!replica.led) throw new KafkaError('NOT_LEADER_OR_FOLLOWER');
    return replica;
  }

  async #acquire(fetch: SessionFetch, targets: readonly FetchTarget[]): Promise<WaitingFetch> {
    const { groupId } = fetch.session;
    // Open new partitions first, so that even the first fetch respects the priorities.
    for (const { topicId, response } of targets) {
      const replica = this.#partitions.replica(topicId, response.partitionIndex);
      if (typeof replica === 'object' && !this.#partitions.open(groupId, replica))
        await this.#partitions.start(groupId, replica);
    }
    const waiting = new WaitingFetch(this.#host, this.#polls, this.#partitions, fetch, targets);
    await waiting.run(this.#options.hasLease);
    return waiting;
  }

  async #acknowledge(
    session: ShareSession,
    {
      isRenewAck = false,
      isReport = false,
      transactionalId = null,
      producerId = -1,
      producerEpoch = -1,
    }: ShareAcknowledgeRequest,
    topicId: string,
    { partitionIndex, acknowledgementBatches }: RequestedPartition,
    isKafka: boolean,
  ): Promise<Acknowledged> {
    try {
      const producer = transactionalId === null ? undefined : { transactionalId, producerId, producerEpoch };
      const rules = { isKafka, isRenewAck, isTransactional: producer !== undefined };
      const acknowledgements = parseAcknowledgements(acknowledgementBatches, rules);
      const replica = this.#partitions.replica(topicId, partitionIndex);
      if (typeof replica === 'string') throw new KafkaError(replica);
      const partition = this.#partitions.open(session.groupId, replica);
      // The log may still be opening, after which the member can reclaim its locks.
      if (!partition && session.leaseId && (!replica.led || acknowledgements.length > 0))
        throw new KafkaError('NOT_LEADER_OR_FOLLOWER');
      if (acknowledgements.length === 0 && !(partition && isReport))
        return { errorCode: 0, errorMessage: null, notAcquired: [] };
      if (!partition)
        throw new KafkaError('INVALID_RECORD_STATE', 'the member holds no records of this partition');
      const notAcquired = await isolate(partition.isolation, () =>
        partition.acknowledger.acknowledge(session, acknowledgements, { isKafka, isReport, producer }),
      );
      return { errorCode: 0, errorMessage: null, notAcquired };
    } catch (error) {
      // As after a change of the leader, the member reports its locks or the records are delivered again.
      if (isIsolated(error))
        return { errorCode: ERROR_CODE.NOT_LEADER_OR_FOLLOWER, errorMessage: null, notAcquired: [] };
      if (!(error instanceof KafkaError)) throw error;
      return { errorCode: error.errorCode, errorMessage: error.message, notAcquired: [] };
    }
  }

  #success(session: ShareSession, { topics }: Pick<ShareAcknowledgeRequest, 'topics'>) {
    const { groupId, leaseId } = session;
    const acquisitionLockTimeoutMs = shareConfigOf(this.#host.image(), groupId).lockDurationMs;
    let wantsReport = session.confirmations.hasFailed;
    for (const each of this.#partitions.ofGroup(groupId))
      wantsReport ||=
        !each.isClosed &&
        each.awaits(session) &&
        topics.some(
          ({ topicId, partitions }) =>
            topicId === each.topicId &&
            partitions.some(({ partitionIndex }) => partitionIndex === each.partition),
        );
    // A leader without its lease may have been replaced without knowing it.
    const isMetadataStale = leaseId !== undefined && (session.isMetadataStale || !this.#options.hasLease());
    if (leaseId !== undefined) session.isMetadataStale = false;
    return {
      throttleTimeMs: 0,
      errorCode: 0,
      errorMessage: null,
      acquisitionLockTimeoutMs,
      wantsReport,
      isMetadataStale,
    };
  }

  /** Members with leases poll rarely, so they are told when their topics appear, grow or change leaders. */
  #announceTopics(before: MetadataImage['topics']): void {
    const { topics, groups } = this.#host.image();
    if (topics === before || this.sessions.size === 0) return;
    // A heartbeat also tells the workers of a queue that it has got a status topic, and so may have claimable jobs.
    const changed = new Set(
      deltaOf(before, topics).changed.flatMap(({ id, name, config }) =>
        config.jobs && !before.has(id) ? [name, ...queuesNamedBy(name)] : name,
      ),
    );
    for (const session of this.#subscribed
      .of(groups, changed)
      .flatMap((id) => [...this.sessions.ofGroup(id)])) {
      const member = groups.get(session.groupId)?.members.get(session.memberId);
      if (!session.leaseId || !member?.subscribedTopicNames.some((name) => changed.has(name))) continue;
      session.isMetadataStale = true;
      session.wakeFetch?.();
    }
  }

  #release(session: ShareSession, cause: 'closed' | 'disconnected'): void {
    const { heldRecords, groupId, caller } = session;
    if (heldRecords === 0) return;
    for (const partition of this.#partitions.ofGroup(groupId)) {
      if (partition.isClosed) continue;
      isolateQuietly(partition.isolation, () => {
        // An application closes a Kafka client when a record throws, and would otherwise retry that record forever.
        if (cause === 'closed' && !caller.isKafka) partition.window.giveBackAll(session);
        else partition.window.disconnect(session, heldRecords, cause);
      });
      partition.update();
    }
  }

  #awakeMs(): number {
    const nowMs = this.#host.clock.monotonicMs();
    if (nowMs - this.#clockReadAtMs > STALL_MS_MIN) this.#stalledMs += nowMs - this.#clockReadAtMs;
    this.#clockReadAtMs = nowMs;
    return nowMs - this.#stalledMs;
  }

  /** The timer runs only while share groups are in use. */
  #scheduleTick(): void {
    if (this.#timer || this.#isClosed) return;
    if (this.#host.image().sharePartitionCount + this.sessions.size === 0 && this.#partitions.isEmpty) return;
    this.#timer = this.#host.timers.set(TICK_MS, () => {
      this.#timer = undefined;
      this.#partitions.tick();
      this.sessions.expire(this.#host.clock.monotonicMs());
      this.#ticksWithoutLease = this.#options.hasLease() ? 0 : this.#ticksWithoutLease + 1;
      if (this.#ticksWithoutLease > 0) this.#endFetches();
      this.#scheduleTick();
    });
  }

  /**
   * Makes members look for a new leader. A short stall also costs the lease, and the responses and new requests of
   * thousands of members would cause the next stall, so it starts with a few.
   */
  #endFetches(): void {
    let left = ENDED_FETCHES.first * ENDED_FETCHES.growth ** (this.#ticksWithoutLease - 1);
    for (const session of this.sessions.all()) if (session.leaseId && left-- > 0) session.endFetch();
  }

  #backlog(groupId: string, replica: Partition): Backlog {
    return {
      groupId,
      topic: replica.assignment.topicName,
      log: replica.log as ReplicaLog,
      gaps: replica.assignment.gaps,
      rules: readRulesOf(this.#host.image(), groupId, replica.topicId),
      ranges: this.#partitions.open(groupId, replica)?.window.ranges,
    };
  }

  #sample(sample: Sample): Promise<void> {
    const { clock, replicas, image } = this.#options;
    const queueGroupOf = (topicId: string) => image().topics.get(topicId)?.config.queueGroup;
    const backlogs: Backlog[] = [];
    for (const { groupId, topicId, partition, isClosed } of this.#partitions.all()) {
      const replica = replicas.partition(topicId, partition);
      if (replica?.led && !isClosed && queueGroupOf(topicId) !== groupId)
        backlogs.push(this.#backlog(groupId, replica));
    }
    // A queue is reported even if no worker has ever started.
    for (const replica of replicas.partitions()) {
      const groupId = replica.led && queueGroupOf(replica.topicId);
      if (groupId) backlogs.push(this.#backlog(groupId, replica));
    }
    sample(SHARE_METRICS.sessions, this.sessions.size);
    return sampleBacklogs(
      backlogs,
      { wallMs: clock.wallMs(), jobTimeMs: jobTimeMs(this.#host.clock) },
      sample,
    );
  }
}

function emptyResponse(partitionIndex: number): FetchTarget['response'] {
  return {
    partitionIndex,
    errorCode: 0,
    errorMessage: null,
    acknowledgeErrorCode: 0,
    acknowledgeErrorMessage: null,
    currentLeader: NO_LEADER,
    records: [],
    acquiredRecords: [],
  };
}
