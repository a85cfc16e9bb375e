/**
 * Writes the jobs of one status topic to their queues, in order and at least once. It needs no transaction, because
 * the job table lets only one copy of a job run.
 */

import type { MetadataImage, TopicImage } from '../../cluster/metadata/image.ts';
import type { LeaderClient } from '../../cluster/metadata/leader-client.ts';
import { asError } from '../../platform/as-error.ts';
import { InvariantError } from '../../platform/assert.ts';
import type { Clock, Logger, Meter, Timer, Timers } from '../../platform/ports.ts';
import type { RequestOf } from '../../protocol/api.ts';
import { DEAD_LETTER_HEADER } from '../../protocol/dead-letter-headers.ts';
import { withErrorFitted } from '../../protocol/dead-letter-size.ts';
import { DELAY_HEADER, JOB_ID_HEADER } from '../../protocol/delay-headers.ts';
import { ERROR_CODE, errorFor, KafkaError } from '../../protocol/errors.ts';
import { TRACKING_HEADER, textBytes, trackedDelayKey, trackingText } from '../../protocol/job-tracking.ts';
import {
  type DiscardShareRecords,
  SHARE_RANGES_PER_REQUEST_MAX,
} from '../../protocol/messages/share-records.ts';
import { partitionOfKey } from '../../protocol/murmur2.ts';
import { isWritable, packBatch, type RecordContent } from '../scheduler/routing.ts';
import { whyForbidden } from './command-checks.ts';
import { JOB_METRICS } from './metrics.ts';
import type { JobContent, TrackedJob } from './tracked-job.ts';

/** Jobs that are added in quick succession share a write, which leaves the disk and the CPU to the adds. */
const INTERVAL_MS = 5;
const RETRY_MS = 200;
const CYCLE_JOBS_MAX = 2_000;
const BATCH_BYTES = { queue: 65_536, delay: 16_384 };
const NO_PRODUCER = { producerId: -1, producerEpoch: -1, baseSequence: -1 };
const EMPTY = new Uint8Array(0);
/** The errors with which a topic rejects a job itself, so that a retry is pointless. */
const REJECTIONS: ReadonlySet<number> = new Set([
  ERROR_CODE.INVALID_RECORD,
  ERROR_CODE.MESSAGE_TOO_LARGE,
  ERROR_CODE.INVALID_TOPIC_EXCEPTION,
]);

export interface RelayHost {
  readonly clock: Clock;
  readonly timers: Timers;
  readonly logger: Logger;
  readonly meter: Meter;
  readonly leaders: Pick<LeaderClient, 'produce'>;
  readonly crash: (error: Error) => never;
  image(): MetadataImage;
  sendDiscard(leaderId: number, request: RequestOf<typeof DiscardShareRecords>): Promise<unknown>;
}

/** The status topic whose jobs are written. */
export interface RelaySource {
  readonly topic: TopicImage;
  readonly owner: string;
  readonly incarnation: string;
  /** Reports the outcome of a batch. The position of the first job is -1 unless the batch went to a queue. */
  onWritten(jobs: readonly TrackedJob[], partition: number, baseOffset: number): void;
  onRejected(job: TrackedJob, reason: string): void;
}

interface PartitionWrite {
  readonly topic: TopicImage;
  readonly partition: number;
  readonly jobs: TrackedJob[];
}

export class Relay {
  readonly #host: RelayHost;
  readonly #source: RelaySource;
  readonly #unsent = new Set<TrackedJob>();
  readonly #waiters = new Set<() => void>();
  #timer: Timer | undefined;
  #startedAtMs = Number.NEGATIVE_INFINITY;
  #isRunning = false;
  #isClosed = false;
  #turn = 0;

  constructor(host: RelayHost, source: RelaySource) {
    this.#host = host;
    this.#source = source;
  }

  get size(): number {
    return this.#unsent.size;
  }

  /** Adds jobs whose status is durable. */
  enqueue(jobs: readonly TrackedJob[]): void {
    if (jobs.length === 0) return;
    for (const job of jobs) this.#unsent.add(job);
    this.#schedule(this.#startedAtMs + INTERVAL_MS - this.#host.clock.monotonicMs());
  }

  /** Resolves with true once the enqueued jobs that `isWanted` selects are written, or with false after the timeout. */
  flush(isWanted: (job: TrackedJob) => boolean, timeoutMs: number): Promise<boolean> | boolean {
    const { timers } = this.#host;
    const wanted = [...this.#unsent].filter(isWanted);
    if (wanted.length === 0) return true;
    return new Promise((resolve) => {
      const finish = (isDone: boolean) => {
        timers.clear(timer);
        this.#waiters.delete(check);
        resolve(isDone);
      };
      const check = () => {
        if (this.#isClosed) finish(false);
        else if (!wanted.some((job) => this.#unsent.has(job))) finish(true);
      };
      const timer = timers.set(timeoutMs, () => finish(false));
      this.#waiters.add(check);
      this.#schedule(0);
    });
  }

  /**
   * Removes the records of cancelled jobs, so that they are not counted or listed. A failure is harmless, because
   * a worker skips such a record.
   */
  async withdraw(jobs: readonly TrackedJob[]): Promise<void> {
    const { topic: status } = this.#source;
    const writes = new Map<string, PartitionWrite>();
    for (const job of jobs) {
      const topic = this.#host.image().topicByName(job.offset < 0 ? `${job.queue}.delayed` : job.topic);
      if (topic && !whyForbidden(topic.name, status)) add(writes, topic, Math.max(0, job.partition), job);
    }
    const withdrawn = Array.from(writes.values(), async ({ topic, partition, jobs: all }) => {
      if (!topic.config.delay) {
        const offsets = [...new Set(all.map(({ offset }) => offset))].sort((a, b) => a - b);
        const ranges = offsets.map((offset) => ({ firstOffset: offset, lastOffset: offset }));
        const request = { groupId: (all[0] as TrackedJob).queue, topic: topic.name, partition };
        while (ranges.length > 0)
          await this.#host.sendDiscard(topic.partitions[partition]?.leader ?? -1, {
            ...request,
            ranges: ranges.splice(0, SHARE_RANGES_PER_REQUEST_MAX),
          });
        return;
      }
      const tombstones = all.map(({ token }) => ({ key: textBytes(trackedDelayKey(token)), value: null }));
      for (let start = 0; start < tombstones.length; ) {
        const { bytes, end } = this.#pack(tombstones, topic, start);
        await this.#host.leaders.produce(topic.id, partition, bytes);
        start = end;
      }
    });
    for (const outcome of await Promise.allSettled(withdrawn))
      if (outcome.status === 'rejected')
        this.#host.logger.info(
          { topic: status.name, reason: asError(outcome.reason).message },
          'Cancelled jobs remain in their queue until a worker skips them',
        );
  }

  close(): void {
    this.#isClosed = true;
    if (this.#timer) this.#host.timers.clear(this.#timer);
    for (const check of this.#waiters) check();
  }

  #schedule(waitMs: number): void {
    const { timers, crash } = this.#host;
    if (this.#isRunning || this.#isClosed) return;
    if (this.#timer) timers.clear(this.#timer);
    this.#timer = undefined;
    const run = () => void this.#run().catch((error: unknown) => crash(asError(error)));
    if (waitMs <= 0) run();
    else this.#timer = timers.set(Math.ceil(waitMs), run);
  }

  async #run(): Promise<void> {
    const { clock } = this.#host;
    this.#timer = undefined;
    this.#isRunning = true;
    this.#startedAtMs = clock.monotonicMs();
    const writes = this.#plan();
    const isSent = await Promise.all(writes.map((write) => this.#send(write)));
    this.#isRunning = false;
    for (const check of this.#waiters) check();
    if (this.#unsent.size === 0) return;
    const isUrgent = this.#waiters.size > 0 || this.#unsent.size >= CYCLE_JOBS_MAX;
    if (!isSent.includes(true)) this.#schedule(RETRY_MS);
    else this.#schedule(isUrgent ? 0 : this.#startedAtMs + INTERVAL_MS - clock.monotonicMs());
  }

  /** Groups the oldest jobs by partition. Those of a partition that cannot be written stay, in order. */
  #plan(): PartitionWrite[] {
    const image = this.#host.image();
    const writes = new Map<string, PartitionWrite>();
    const turn = this.#turn++;
    let blocked: string | undefined;
    let count = 0;
    for (const job of this.#unsent) {
      if (!job.content) {
        this.#unsent.delete(job);
        continue;
      }
      const name = destinationOf(job);
      const topic = image.topicByName(name);
      const partition = topic ? partitionFor(topic, topic.config.delay ? null : job.content.key, turn) : -1;
      const forbidden = whyForbidden(name, this.#source.topic);
      if (!topic || partition < 0 || forbidden !== undefined) {
        blocked ??= forbidden ?? `the topic ${name} is missing or offline`;
        continue;
      }
      add(writes, topic, partition, job);
      if (++count === CYCLE_JOBS_MAX) break;
    }
    if (blocked !== undefined) this.#warn(blocked);
    return [...writes.values()];
  }

  /** Returns false if the rest of the jobs must be tried again later. */
  async #send({ topic, partition, jobs }: PartitionWrite): Promise<boolean> {
    const records = jobs.map((job) => this.#recordOf(job, topic));
    const isQueue = topic.name === jobs[0]?.topic;
    // After a rejection, the jobs of that batch are sent one by one, to find the rejected ones.
    let singlyUntil = 0;
    try {
      for (let start = 0; start < jobs.length && !this.#isClosed; ) {
        const { bytes, end } = this.#pack(records, topic, start, start < singlyUntil ? start + 1 : undefined);
        const produced = await this.#host.leaders.produce(topic.id, partition, bytes);
        const { errorCode, errorMessage } =
          produced.skippedRecords?.find((each) => each.errorCode) ?? produced;
        if (this.#isClosed) break;
        if (errorCode !== ERROR_CODE.NONE && !REJECTIONS.has(errorCode))
          throw errorFor(errorCode, errorMessage);
        if (errorCode !== ERROR_CODE.NONE && end - start > 1) {
          singlyUntil = end;
          continue;
        }
        const batch = jobs.slice(start, end);
        for (const job of batch) this.#unsent.delete(job);
        if (errorCode === ERROR_CODE.NONE)
          this.#source.onWritten(batch, isQueue ? partition : -1, isQueue ? produced.baseOffset : -1);
        else this.#source.onRejected(batch[0] as TrackedJob, errorFor(errorCode, errorMessage).message);
        start = end;
      }
      return true;
    } catch (error) {
      if (error instanceof InvariantError) throw error;
      const code = error instanceof KafkaError ? `${error.code}: ` : '';
      this.#warn(`${topic.name}-${partition}: ${code}${asError(error).message}`);
      return false;
    }
  }

  #pack(records: readonly RecordContent[], { config }: TopicImage, start: number, limit?: number) {
    const sizeBytesMax = Math.min(
      config.delay ? BATCH_BYTES.delay : BATCH_BYTES.queue,
      config.maxMessageBytes,
    );
    const timestamp = Math.floor(this.#host.clock.wallMs());
    const packing = { sizeBytesMax, transactional: false, first: NO_PRODUCER, timestampOf: () => timestamp };
    return packBatch(records.slice(0, limit), packing, start);
  }

  #recordOf(job: TrackedJob, topic: TopicImage): RecordContent {
    const { owner, incarnation } = this.#source;
    const { key, value, headers: own } = job.content as JobContent;
    const { token, children, state } = job;
    const headers = [...own];
    const put = (name: string, text: string | number) =>
      headers.push({ key: name, value: textBytes(`${text}`) });
    put(JOB_ID_HEADER, job.id);
    put(TRACKING_HEADER, trackingText({ owner, incarnation, token, children, wasDead: state === 'failed' }));
    if (state === 'failed') {
      const { partitions = [] } = this.#host.image().topicByName(job.topic) ?? {};
      put(DEAD_LETTER_HEADER.topic, job.topic);
      put(
        DEAD_LETTER_HEADER.partition,
        key && partitions.length > 0 ? partitionOfKey(key, partitions.length) : 0,
      );
      put(DEAD_LETTER_HEADER.group, job.queue);
      put(DEAD_LETTER_HEADER.deliveryCount, job.attempts);
      put(DEAD_LETTER_HEADER.message, job.error ?? '');
      return withErrorFitted({ key, value, headers }, topic.config.maxMessageBytes, [
        DEAD_LETTER_HEADER.message,
      ]);
    }
    if (!topic.config.delay) return { key, value, headers };
    put(DELAY_HEADER.until, job.dueAt ?? 0);
    put(DELAY_HEADER.target, job.topic);
    if (key) headers.push({ key: DELAY_HEADER.key, value: key });
    if (value === null) put(DELAY_HEADER.nullValue, 'true');
    return { key: textBytes(trackedDelayKey(token)), value: value ?? EMPTY, headers };
  }

  #warn(reason: string): void {
    if (this.#isClosed) return;
    this.#host.meter.counter(JOB_METRICS.events, 'write_failed').add();
    this.#host.logger.warn(
      { topic: this.#source.topic.name, jobs: this.#unsent.size, reason },
      'Tracked jobs cannot be written to their queue yet; they stay in the status topic',
    );
  }
}

function destinationOf({ state, queue, topic }: TrackedJob): string {
  if (state === 'failed') return `dlq.${queue}`;
  return state === 'delayed' ? `${queue}.delayed` : topic;
}

/** Returns the key's partition or, without a key, any partition. Returns -1 unless it can be written. */
function partitionFor(topic: TopicImage, key: Uint8Array | null, turn: number): number {
  const { length } = topic.partitions;
  for (let i = 0; i < (key ? 1 : length); i++) {
    const partition = key ? partitionOfKey(key, length) : (turn + i) % length;
    if (isWritable(topic, partition)) return partition;
  }
  return -1;
}

function add(
  writes: Map<string, PartitionWrite>,
  topic: TopicImage,
  partition: number,
  job: TrackedJob,
): void {
  const key = `${partition} ${topic.name}`;
  const write = writes.get(key);
  if (write) write.jobs.push(job);
  else writes.set(key, { topic, partition, jobs: [job] });
}
