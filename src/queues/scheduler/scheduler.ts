/**
 * The scheduler layer delivers the records of delay topics when they are due. Start reading here.
 *
 * For each delay topic that this node leads, `delay-log.ts` maintains an index of due times (`delay-index.ts`),
 * `intake.ts` validates and deduplicates produced batches, and `mover.ts` moves due records to their targets
 * through `transactional-writer.ts`.
 */

import type { TopicImage } from '../../cluster/metadata/image.ts';
import { boundedLogger } from '../../platform/logging/bounded-logger.ts';
import { silentMeter } from '../../platform/metrics/silent-meter.ts';
import type { Meter, Sample } from '../../platform/ports.ts';
import { SteadyJobClock } from '../../platform/time/steady-job-clock.ts';
import { KafkaError } from '../../protocol/errors.ts';
import type { Partition } from '../../storage/replication/partition.ts';
import type { ProducedPartition } from '../../storage/replication/partition-leader.ts';
import { produceRejection } from '../../storage/replication/rejections.ts';
import type { ReplicaManager } from '../../storage/replication/replica-manager.ts';
import type { PartitionId } from '../../storage/replication/types.ts';
import type { AdmissionContext } from './admission.ts';
import { type DelayHost, DelayLog } from './delay-log.ts';
import { type DelayRecord, IMMEDIATE } from './delay-record.ts';
import type { DuePosition } from './due-table.ts';
import { type DelayedBatch, Intake } from './intake.ts';
import { LedTopics } from './led-topics.ts';
import { SCHEDULER_METRICS } from './metrics.ts';
import { Mover, TICK_MS } from './mover.ts';
import { TransactionalWriter } from './transactional-writer.ts';

/** The interval at which idle delay topics are checked too, for example for a predecessor's open transaction. */
const FULL_TICK_MS = 2_000;
const PAGE_LIMITS = { count: 1_000, bytes: 2 ** 20 };

export interface SchedulerOptions extends Omit<DelayHost, 'meter' | 'jobClock'> {
  readonly nodeId: number;
  readonly meter?: Meter | undefined;
  readonly replicas: Pick<ReplicaManager, 'partition'>;
  /** The maximum number of entries in all delay topics that this node leads. */
  readonly delayedRecordsMax: number;
}

export interface DelayStats {
  /** The number of jobs in the delay topic, including blocked ones. */
  readonly delayed: number;
  readonly schedules: number;
  /** The number of due jobs and schedules that cannot be written to their target. */
  readonly blocked: number;
  /** The due time of the next job or tick that is not blocked, or -1. */
  readonly nextDueMs: number;
}

interface LedTopic {
  readonly log: DelayLog;
  readonly intake: Intake;
  readonly mover: Mover;
}

export class Scheduler {
  readonly #host: SchedulerOptions & DelayHost;
  readonly #topics: LedTopics<LedTopic>;
  #fullTickAtMs = 0;
  #hasClockJumped = false;

  constructor(options: SchedulerOptions) {
    const { clock, logger, meter = silentMeter } = options;
    this.#host = {
      ...options,
      meter,
      logger: boundedLogger(logger, clock),
      jobClock: new SteadyJobClock(clock),
    };
    this.#topics = new LedTopics(this.#host, {
      tickMs: TICK_MS,
      includes: ({ config }) => Boolean(config.delay),
      open: (topic, partition) => this.#open(topic, partition),
      isCurrent: ({ log }, leader) => log.leader === leader,
      close: ({ log, mover }) => {
        log.close();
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
    for (const { topicId } of changed) this.#topics.sync(topicId)?.mover.tick();
  }

  /** Appends a batch to a delay topic. Errors are returned as error codes. */
  async produce(topicId: string, batch: DelayedBatch): Promise<ProducedPartition> {
    const partition = this.#host.replicas.partition(topicId, 0);
    if (partition?.opening) await partition.opening;
    return (
      this.#topics.sync(topicId)?.intake.produce(batch) ??
      produceRejection(partition, 0, 'NOT_LEADER_OR_FOLLOWER')
    );
  }

  /** Returns the counts of a delay topic, or undefined unless this node leads it and has loaded its index. */
  stats(topicId: string): DelayStats | undefined {
    const log = this.#topics.sync(topicId)?.log;
    if (!log?.isLeading || !log.isLoaded) return undefined;
    const { job, schedule } = log.index.tables;
    const dueMs =
      log.index.nextDueMs === IMMEDIATE ? Math.floor(this.#host.jobClock.nowMs()) : log.index.nextDueMs;
    return {
      delayed: job.size,
      schedules: schedule.size,
      blocked: job.blocked + schedule.blocked,
      nextDueMs: Number.isFinite(dueMs) ? dueMs : -1,
    };
  }

  /**
   * Returns one page of jobs or schedules in due order, and the position to continue from unless it is the last.
   * @throws KafkaError if this node is not the leader
   */
  async list(
    topicId: string,
    kind: 'job' | 'schedule',
    after: DuePosition,
  ): Promise<{ records: DelayRecord[]; next: DuePosition | undefined }> {
    const log = this.#topics.sync(topicId)?.log;
    if (!log) throw new KafkaError('NOT_LEADER_OR_FOLLOWER');
    const { offsets, more } = await log.atEnd(() => log.index.tables[kind].page(after, PAGE_LIMITS));
    const found = await log.read(offsets);
    return { records: offsets.flatMap((offset) => found.get(offset) ?? []), next: more };
  }

  close(): void {
    this.#topics.close();
  }

  #all(): LedTopic[] {
    return [...this.#topics.assigned.values()].filter((led) => led !== undefined);
  }

  #open(topic: TopicImage, partition: Partition): LedTopic | undefined {
    if (!partition.led || !partition.log) return undefined;
    const host = this.#host;
    const log = new DelayLog(host, topic, partition, partition.led, partition.log);
    return { log, intake: new Intake(host, log, () => this.#roomIn(log)), mover: new Mover(host, log) };
  }

  #tick(): void {
    const { clock, jobClock, logger } = this.#host;
    const stepMs = Math.round(jobClock.unconfirmedMs);
    if (stepMs !== 0 && !this.#hasClockJumped && this.#topics.assigned.size > 0)
      logger.warn(
        { stepMs },
        'The wall clock has jumped; delayed records follow it if the change lasts 10 s',
      );
    this.#hasClockJumped = stepMs !== 0;
    const nowMs = jobClock.nowMs();
    const isFull = clock.monotonicMs() >= this.#fullTickAtMs;
    if (isFull) this.#fullTickAtMs = clock.monotonicMs() + FULL_TICK_MS;
    for (const [topicId, led] of this.#topics.assigned)
      if (isFull || !led?.mover.isIdle(nowMs)) this.#topics.sync(topicId)?.mover.tick();
  }

  #roomIn({ topic, index }: DelayLog): AdmissionContext['room'] {
    const { nodeId, delayedRecordsMax } = this.#host;
    const recordsMax = topic.config.delay?.recordsMax ?? 0;
    const inTopic = recordsMax - index.size;
    const onNode = this.#all().reduce((left, { log }) => left - log.index.size, delayedRecordsMax);
    const reached =
      inTopic <= onNode
        ? `${topic.name} has reached delay.records.max (${recordsMax})`
        : `node ${nodeId} has reached limits.delayedRecordsMax (${delayedRecordsMax})`;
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
