/**
 * The scheduler layer delivers the records of delay topics when they are due. Start reading here.
 *
 * For each delay topic that this node leads, `delay-log.ts` maintains an index of due times (`delay-index.ts`),
 * `intake.ts` validates and deduplicates produced batches, and `mover.ts` moves due records to their targets
 * through `transactional-writer.ts`.
 */

import type { MetadataImage, TopicImage } from '../../core/cluster/metadata/image.ts';
import { isolate } from '../../core/platform/isolation.ts';
import { boundedLogger } from '../../core/platform/logging/bounded-logger.ts';
import { silentMeter } from '../../core/platform/metrics/silent-meter.ts';
import type { Meter, Sample } from '../../core/platform/ports.ts';
import { jobTimeMs } from '../../core/platform/time/job-time.ts';
import { readUtf8 } from '../../core/protocol/bytes/utf8.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import type { Partition } from '../../core/storage/replication/partition.ts';
import type { ProducedPartition } from '../../core/storage/replication/partition-leader.ts';
import { produceRejection } from '../../core/storage/replication/rejections.ts';
import type { ReplicaManager } from '../../core/storage/replication/replica-manager.ts';
import type { PartitionId } from '../../core/storage/replication/types.ts';
import { textBytes, trackingOf } from '../protocol/job-tracking.ts';
import type { AdmissionContext } from './admission.ts';
import { jobTagOf } from './delay-index.ts';
import { type DelayHost, DelayLog } from './delay-log.ts';
import { type DelayRecord, IMMEDIATE } from './delay-record.ts';
import type { DuePosition, DueTable } from './due-table.ts';
import { type DelayedBatch, Intake } from './intake.ts';
import { LedTopics } from './led-topics.ts';
import { ListAhead } from './list-ahead.ts';
import { SCHEDULER_METRICS } from './metrics.ts';
import { Mover, TICK_MS } from './mover.ts';
import { TransactionalWriter } from './transactional-writer.ts';

/**
 * The interval at which idle delay topics are checked too. The shorter one applies if a topic has changed, the clock
 * has gone back, or a transaction is open, which may be a predecessor's.
 */
const FULL_TICK_MS = { min: 2_000, max: 60_000 };
/** Small delay topics may exceed the node's limit by this share, so that a large one does not stop them. */
const SMALL_TOPICS_SHARE = 0.1;
const PAGE_LIMITS = { count: 1_000, bytes: 2 ** 20 };
/** The longest time that a request waits for a job that is being moved. */
const MOVE_WAIT_MS = 1_000;

export interface SchedulerOptions extends Omit<DelayHost, 'meter' | 'isolationOf'> {
  readonly nodeId: number;
  readonly meter?: Meter | undefined;
  readonly replicas: Pick<ReplicaManager, 'partition'>;
  /** The maximum number of entries in all delay topics that this node leads. */
  readonly delayedRecordsMax: number;
  /** True if small topics may exceed that number. */
  readonly hasReserve?: boolean;
}

export interface DelayStats {
  /** The number of jobs in the delay topic, including blocked ones. */
  readonly delayed: number;
  readonly schedules: number;
  /** The number of due jobs and schedules that cannot be written to their target. */
  readonly blocked: number;
  /** The due time of the next job or tick that is not blocked, or -1. */
  readonly nextDueMs: number;
  /** The counts cover the records below this offset. */
  readonly endOffset: number;
}

interface PageOptions {
  /** Restricts the page to the entry with this key, and the jobs whose id header has the same hash. */
  readonly id?: Uint8Array | undefined;
  readonly count?: number | undefined;
}

interface DelayPage {
  readonly records: DelayRecord[];
  readonly next: DuePosition | undefined;
}

interface LedTopic {
  readonly log: DelayLog;
  readonly intake: Intake;
  readonly mover: Mover;
}

export class Scheduler {
  readonly #host: SchedulerOptions & DelayHost;
  readonly #listAhead: ListAhead;
  readonly #topics: LedTopics<LedTopic>;
  /** The ids of the topics that the next tick checks. */
  readonly #active = new Set<string>();
  /** Invariant: all other topics are idle until this job time. */
  #idleUntilMs = Number.POSITIVE_INFINITY;
  #fullTick: { readonly atMs: number; readonly topics?: MetadataImage['topics'] } = {
    atMs: Number.NEGATIVE_INFINITY,
  };
  /** The latest job time that a tick has seen since the last full one. */
  #latestMs = 0;

  constructor(options: SchedulerOptions) {
    const { clock, logger, meter = silentMeter } = options;
    this.#host = {
      ...options,
      meter,
      logger: boundedLogger(logger, clock),
      isolationOf: (topicId) => this.#topics.isolationOf(topicId, 'scheduler'),
    };
    this.#listAhead = new ListAhead(options.timers, options.delayedRecordsMax);
    this.#topics = new LedTopics(this.#host, {
      tickMs: TICK_MS,
      includes: ({ config }) => Boolean(config.delay),
      open: (topic, partition) => this.#open(topic, partition),
      isCurrent: ({ log }, leader) => log.leader === leader,
      close: ({ log, mover }) => {
        log.close();
        // A discarded topic is opened again by the next tick.
        this.#active.add(log.topic.id);
        mover.close();
      },
      tick: () => this.#tick(),
    });
    meter.onScrape((sample) => this.#sample(sample));
  }

  /** Creates a transactional writer. The caller must close it. */
  writer(name: string): TransactionalWriter {
    return new TransactionalWriter(this.#host, name);
  }

  /** Starts and stops leading delay topics. Call it after the replica manager has seen the same changes. */
  onAssignments(changed: readonly PartitionId[]): void {
    for (const { topicId } of changed) {
      this.#topics.sync(topicId)?.mover.tick();
      if (this.#topics.assigned.has(topicId)) this.#active.add(topicId);
    }
  }

  /** Appends a batch to a delay topic. Errors are returned as error codes. */
  async produce(topicId: string, batch: DelayedBatch): Promise<ProducedPartition> {
    const partition = this.#host.replicas.partition(topicId, 0);
    if (partition?.opening) await partition.opening;
    return (
      isolate(this.#host.isolationOf(topicId), () => this.#topics.sync(topicId)?.intake.produce(batch)) ??
      produceRejection(partition, 0, 'NOT_LEADER_OR_FOLLOWER')
    );
  }

  /** True while this node reads a delay topic into its index, and so must still find the tombstones of what it has read. */
  isLoading(topicId: string): boolean {
    return this.#topics.assigned.get(topicId)?.log.isLoaded === false;
  }

  /** Returns the counts of a delay topic, or undefined unless this node leads it and has loaded its index. */
  stats(topicId: string): DelayStats | undefined {
    const log = this.#topics.sync(topicId)?.log;
    if (!log?.isLeading || !log.isLoaded) return undefined;
    const { job, schedule } = log.index.tables;
    const dueMs =
      log.index.nextDueMs === IMMEDIATE ? Math.floor(jobTimeMs(this.#host.clock)) : log.index.nextDueMs;
    return {
      delayed: job.size,
      schedules: schedule.size,
      blocked: job.blocked + schedule.blocked,
      nextDueMs: Number.isFinite(dueMs) ? dueMs : -1,
      endOffset: log.indexedOffset,
    };
  }

  /**
   * Returns one page of entries, or of the retries with these job ids, in due order, and the position to continue from unless it is the last.
   * @throws KafkaError if this node is not the leader
   */
  async list(
    topicId: string,
    wanted: 'schedules' | 'jobs' | 'retries' | readonly string[],
    after: DuePosition,
    { id, count = PAGE_LIMITS.count }: PageOptions = {},
  ): Promise<DelayPage> {
    const log = this.#led(topicId);
    if (typeof wanted === 'object') return await retriesWithIds(log, wanted, after);
    const table = log.index.tables[wanted === 'schedules' ? 'schedule' : 'job'];
    const only = () => {
      if (id === undefined) return wanted === 'retries' ? wanted : undefined;
      const tags = wanted === 'schedules' ? [] : [true, false].map((isRetry) => jobTagOf(id, isRetry));
      return [...new Set([log.index.digest(id), ...tags.flatMap((tag) => table.idsWith(tag))])];
    };
    const select = () => table.page(after, { ...PAGE_LIMITS, count, only: only() });
    if (wanted !== 'jobs' || id !== undefined) return await pageOf(log, select);
    return await pageOf(log, select, (page) => this.#listAhead.read(log, after, page));
  }

  /**
   * Moves the untracked jobs with an id now, and returns false if there are none. Only their due time in memory
   * changes, so the move is the one that would have happened later, and cannot happen twice.
   * @throws KafkaError if this node is not the leader, or the jobs have not left in time
   */
  async promote(topicId: string, jobId: string): Promise<boolean> {
    const log = this.#led(topicId);
    const { index } = log;
    const { records } = await retriesWithIds(log, [jobId], { dueMs: -1, offset: -1 });
    const jobs = records
      .filter(({ headers }) => !trackingOf(headers))
      .map(({ key, offset }) => ({ id: index.digest(key), offset }));
    // The keys with this prefix belong to tracked jobs, retries and schedules.
    const delayed = jobId.startsWith('odradek.')
      ? undefined
      : index.tables.job.get(index.digest(textBytes(jobId)));
    if (delayed) jobs.push(delayed);
    const pending = () => jobs.filter(({ id, offset }) => index.tables.job.get(id)?.offset === offset);
    const promoted = await log.atEnd(() => {
      for (const { id } of pending())
        isolate(this.#host.isolationOf(topicId), () =>
          index.promote(id, Math.floor(jobTimeMs(this.#host.clock))),
        );
      return pending().length > 0;
    });
    if (promoted && !(await log.until(() => pending().length === 0, MOVE_WAIT_MS)))
      throw new KafkaError('REQUEST_TIMED_OUT', 'the job is due, but has not reached its queue yet');
    return promoted;
  }

  close(): void {
    this.#topics.close();
    this.#listAhead.clear();
  }

  #led(topicId: string): DelayLog {
    const log = this.#topics.sync(topicId)?.log;
    if (!log) throw new KafkaError('NOT_LEADER_OR_FOLLOWER');
    return log;
  }

  #all(): LedTopic[] {
    return [...this.#topics.assigned.values()].filter((led) => led !== undefined);
  }

  #open(topic: TopicImage, partition: Partition): LedTopic | undefined {
    const activate = () => void this.#active.add(topic.id);
    activate();
    if (!partition.led || !partition.log) return undefined;
    const host = this.#host;
    const log = new DelayLog(host, topic, partition, partition.led, partition.log);
    return {
      log,
      intake: new Intake(host, log, () => this.#roomIn(log)),
      mover: new Mover(host, log, activate),
    };
  }

  #tick(): void {
    const nowMs = jobTimeMs(this.#host.clock);
    const isFull = this.#startsFullTick(nowMs);
    if (isFull || nowMs >= this.#idleUntilMs) {
      this.#idleUntilMs = Number.POSITIVE_INFINITY;
      for (const topicId of this.#topics.assigned.keys())
        if (isFull || !this.#rests(topicId, nowMs)) this.#active.add(topicId);
    }
    for (const topicId of this.#active) {
      this.#topics.sync(topicId)?.mover.tick();
      if (!this.#topics.assigned.has(topicId) || this.#rests(topicId, nowMs)) this.#active.delete(topicId);
    }
  }

  #startsFullTick(nowMs: number): boolean {
    const { topics, openTransactions } = this.#host.image();
    const atMs = this.#host.clock.monotonicMs();
    const hasCause = topics !== this.#fullTick.topics || openTransactions.size > 0 || nowMs < this.#latestMs;
    const isDue = atMs >= this.#fullTick.atMs + (hasCause ? FULL_TICK_MS.min : FULL_TICK_MS.max);
    this.#latestMs = isDue ? nowMs : Math.max(this.#latestMs, nowMs);
    if (isDue) this.#fullTick = { atMs, topics };
    return isDue;
  }

  /** Returns true if a topic is idle, and notes until when. */
  #rests(topicId: string, nowMs: number): boolean {
    const untilMs = this.#topics.assigned.get(topicId)?.mover.idleUntilMs ?? nowMs;
    if (untilMs > nowMs) this.#idleUntilMs = Math.min(this.#idleUntilMs, untilMs);
    return untilMs > nowMs;
  }

  #roomIn({ topic, index }: DelayLog): AdmissionContext['room'] {
    const { nodeId, delayedRecordsMax } = this.#host;
    const recordsMax = topic.config.delay?.recordsMax ?? 0;
    const inTopic = recordsMax - index.size;
    const logs = this.#all().map(({ log }) => log);
    const largest = logs.reduce<Pick<DelayLog, 'topic' | 'index'>>(
      (a, b) => (b.index.size > a.index.size ? b : a),
      { topic, index },
    );
    const reserve =
      this.#host.hasReserve && index.size < largest.index.size / 2
        ? Math.floor(delayedRecordsMax * SMALL_TOPICS_SHARE)
        : 0;
    const onNode = logs.reduce((left, log) => left - log.index.size, delayedRecordsMax + reserve);
    const reached =
      inTopic <= onNode
        ? `${topic.name} has reached delay.records.max (${recordsMax})`
        : `node ${nodeId} has reached limits.delayedRecordsMax (${delayedRecordsMax}), and ${largest.topic.name} has the most`;
    const limit = `${reached}; raise the limit, cancel delayed jobs, or shorten the deduplication window`;
    return { entries: Math.min(inTopic, onNode), limit };
  }

  #sample(sample: Sample): void {
    const { records, overdue } = SCHEDULER_METRICS;
    for (const { log, mover } of this.#all()) {
      if (!log.isLoaded) continue;
      const { name } = log.topic;
      const { job, schedule, reservation } = log.index.tables;
      sample(records, job.size - job.blocked, name, 'waiting');
      sample(records, schedule.size - schedule.blocked, name, 'schedule');
      sample(records, job.blocked + schedule.blocked, name, 'blocked');
      sample(records, reservation.size, name, 'reserved');
      sample(overdue, mover.overdueMs / 1000, name);
    }
  }
}

async function pageOf(
  log: DelayLog,
  select: () => ReturnType<DueTable['page']>,
  read = ({ offsets }: ReturnType<DueTable['page']>) => log.read(offsets),
): Promise<DelayPage> {
  const page = await log.atEnd(select);
  const found = await read(page);
  return { records: page.offsets.flatMap((offset) => found.get(offset) ?? []), next: page.more };
}

async function retriesWithIds(log: DelayLog, ids: readonly string[], after: DuePosition): Promise<DelayPage> {
  const { index } = log;
  const tags = new Set(ids.map((id) => jobTagOf(textBytes(id), true)));
  // The partition of a job may already count it as moved, although the commit marker has not arrived here.
  await log.atEnd(() => {});
  if (!(await log.until(() => !index.isArriving(tags), MOVE_WAIT_MS)))
    throw new KafkaError('REQUEST_TIMED_OUT', 'a job with this id is being moved');
  const { records, next } = await pageOf(log, () =>
    index.tables.job.page(after, {
      ...PAGE_LIMITS,
      only: [...tags].flatMap((tag) => index.tables.job.idsWith(tag)),
    }),
  );
  const wanted = new Set(ids);
  return { records: records.filter(({ retryId }) => retryId && wanted.has(readUtf8(retryId))), next };
}
