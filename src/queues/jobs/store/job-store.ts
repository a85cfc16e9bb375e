/** All that one status topic holds, in one set of trees: the jobs of both kinds, and the commands of transactions. */

import type { TopicImage } from '../../../core/cluster/metadata/image.ts';
import { delayMarginMs, jobTimeMs } from '../../../core/platform/time/job-time.ts';
import { readUtf8 } from '../../../core/protocol/bytes/utf8.ts';
import { ERROR_CODE, KafkaError } from '../../../core/protocol/errors/errors.ts';
import { FEATURE_LEVEL } from '../../../core/protocol/feature-levels.ts';
import { ATTRIBUTE, RecordBatchError, readBatchHeader } from '../../../core/protocol/records/record-batch.ts';
import {
  BatchLimitError,
  decodeRecords,
  type RecordData,
} from '../../../core/protocol/records/record-decoder.ts';
import { readMarker } from '../../../core/protocol/records/transaction-marker.ts';
import { configuredShareOf, shareConfigOf } from '../../metadata/share-config.ts';
import { COMMAND_KEY_PREFIX, statusTopicOf } from '../../protocol/job-tracking.ts';
import type { JobCommand, JobResult } from '../../protocol/messages/update-jobs.ts';
import type { Trees } from '../../trees/tree-store.ts';
import type { ClaimRules } from '../claims/claim-store.ts';
import { ClaimTable } from '../claims/claim-table.ts';
import { execute, sparesCascades } from '../claims/tracked-commands.ts';
import { mayReopen, whyForbidden } from '../command-checks.ts';
import type { JobHost } from '../host.ts';
import { Inbox } from '../inbox.ts';
import type { CascadeRules, JobEvent, JobRules } from '../job-machine.ts';
import { JobTable } from '../job-table.ts';
import { JOB_METRICS } from '../metrics.ts';
import { StrayNotes } from '../stray-notes.ts';
import type { TrackedJob } from '../tracked-job.ts';
import { rejection, UNTRACKED } from '../verdicts.ts';

/**
 * Raise it with any change of a page, row, index or tree name. Nodes then rebuild their stores from the log. A new tree
 * for the records of a new feature level is exempt, because no earlier checkpoint covers such records.
 */
export const STORE_VERSION = 1;
const RECORDS_PER_TURN = 1_000;

const EVENT_MESSAGES: Record<JobEvent, string | undefined> = {
  lease_lost: 'The worker of a tracked job is gone or silent; the job waits again',
  outcome_rejected: 'Rejected the outcome of a tracked job, because the worker no longer has its lease',
  removed: 'Cancelled a tracked job, because its record was removed from its queue',
  unreported: undefined,
};

export class JobStore {
  readonly queue: string;
  readonly rules: JobRules;
  readonly tracked: JobTable;
  readonly claimable: ClaimTable;
  readonly inbox: Inbox;
  readonly strayNotes: StrayNotes;
  /** Once this node is the owner, the jobs are ahead of the log, and only the inbox follows it. */
  isOwned = false;
  readonly #host: JobHost;
  #topic: TopicImage;
  #appliedCount = 0;

  constructor(host: JobHost, topic: TopicImage, trees: Trees) {
    const { clock, image } = host;
    const queue = topic.name.slice(0, -statusTopicOf('').length);
    const nowMs = () => Math.floor(jobTimeMs(host.clock));
    const monotonicMs = () => clock.monotonicMs();
    this.#host = host;
    this.#topic = topic;
    this.queue = queue;
    const cascades: CascadeRules = {
      sliceJobs: host.memory.sliceJobs,
      hasCascades: () => image().featureLevel >= FEATURE_LEVEL.jobCascades,
    };
    this.rules = {
      ...cascades,
      incarnation: topic.id.slice(0, 8),
      hasRecords: () => image().featureLevel >= FEATURE_LEVEL.jobRecords,
      nowMs,
      delayMarginMs: () => delayMarginMs(clock),
      monotonicMs,
      random: () => host.random.float(),
      configOf: (name) => shareConfigOf(image(), name),
      onEvent: (event, job) => this.#onEvent(event, job),
    };
    this.tracked = new JobTable(trees, this.rules);
    this.inbox = new Inbox(trees);
    this.strayNotes = new StrayNotes(trees);
    const rules: ClaimRules = {
      ...cascades,
      queue,
      topicId: topic.id,
      nowMs,
      delayMarginMs: () => delayMarginMs(clock),
      monotonicMs,
      advanceMs: () => clock.timeAdvance?.totalMs ?? 0,
      config: () => configuredShareOf(image(), queue),
      maxMessageBytes: () => this.#topic.config.maxMessageBytes,
      checkRoom: () => host.shortageOf(topic.id)?.error,
      lacksMemory: () => host.shortageOf(topic.id)?.resource === 'memory',
      hasPlainJobs: () => host.hasRecords(queue),
      storesEntryTimes: () => image().featureLevel >= FEATURE_LEVEL.allJobs,
      tracked: this.tracked.store,
      onStalled: ({ id }) => this.#onEvent('lease_lost', { id, queue }),
    };
    this.claimable = new ClaimTable(trees, rules, (error) => this.reject(error));
  }

  /** The topic's current metadata, or its last if it was deleted. */
  get topic(): TopicImage {
    this.#topic = this.#host.image().topics.get(this.#topic.id) ?? this.#topic;
    return this.#topic;
  }

  /** True if the trees have changes whose records are not in the log yet. */
  get hasChanges(): boolean {
    return this.tracked.store.unwrittenSteps > 0 || this.claimable.store.hasChanges;
  }

  /** True while a change of a flow is incomplete. Until then, a command requires `mayOvertake`. */
  get hasCascade(): boolean {
    return this.tracked.store.hasCascade || this.claimable.store.cascades.isPending;
  }

  /** Grows whenever a cascade is stored. */
  get cascadeSaves(): number {
    return this.tracked.store.cascadeSaves + this.claimable.store.cascades.saves;
  }

  get runningBytes(): number {
    return this.tracked.store.rows.runningBytes + this.claimable.store.rows.runningBytes;
  }

  get objectBytes(): number {
    return this.tracked.store.rows.bytes + this.claimable.store.rows.bytes;
  }

  /**
   * Applies the commands of a batch from one offset on, and its other records from another. Returns true if the
   * batch has such other records, which an owner skips. It yields whenever the event loop should have a turn.
   */
  *apply(batch: Uint8Array, commandsOffset: number, jobsOffset: number): Generator<undefined, boolean> {
    const { attributes, producerId } = readBatchHeader(batch);
    const marker = (attributes & ATTRIBUTE.control) === 0 ? null : readMarker(batch);
    const transaction = (attributes & ATTRIBUTE.transactional) === 0 ? -1 : producerId;
    let hasJobs = false;
    if (marker) this.inbox.onMarker(producerId, marker.isCommit);
    for (const record of marker === null ? this.#recordsOf(batch) : []) {
      if (record.offset < commandsOffset || record.key === null) continue;
      if (++this.#appliedCount % RECORDS_PER_TURN === 0) yield;
      const key = readUtf8(record.key);
      if (key.startsWith(COMMAND_KEY_PREFIX)) this.inbox.onRecord(key, record.value, transaction);
      else if (transaction < 0) {
        hasJobs = true;
        if (!this.isOwned && record.offset >= jobsOffset) this.#load(key, record);
      }
    }
    return hasJobs;
  }

  /** Any producer can write a tracking header, so a record from a queue that is not a target gets no status. */
  execute(command: JobCommand, isCommitted: boolean): JobResult {
    if (mayReopen(command) && whyForbidden(command.topic, this.topic) !== undefined) return UNTRACKED;
    const result = execute(this.tracked, this.claimable.store, command, isCommitted);
    if (result.errorCode !== ERROR_CODE.NONE) this.#onRejected(result.text);
    return result;
  }

  /** True if a command need not wait for the stored cascades. */
  mayOvertake(command: JobCommand): boolean {
    return this.tracked.mayOvertake(command) && sparesCascades(this.claimable.store, command);
  }

  /** Runs the next slice of an incomplete change. */
  continueCascade(): void {
    const { tracked, claimable } = this;
    if (tracked.store.hasCascade) tracked.continueCascade();
    else claimable.continueCascade();
    tracked.store.writeGroup(claimable.store.takeRecords());
  }

  reject(error: KafkaError): JobResult {
    this.#onRejected(error.message);
    return rejection(error);
  }

  /**
   * Evicts job objects, except those that have state which is in no row.
   * @param bytesMax applies to the others. With 0, even the content of unsent tickets is dropped.
   * @param isThorough also examines the jobs that were pinned before
   */
  trim(bytesMax: number, highWatermark: number, isThorough: boolean): void {
    const isRunning = ({ state }: { readonly state: string }) => this.isOwned && state === 'running';
    const isPinned = (job: TrackedJob) =>
      isRunning(job) ||
      job.isRelayed ||
      (job.placedOffset > highWatermark && !job.isFinished) ||
      (bytesMax > 0 && this.isOwned && job.unsent !== undefined && job.content !== undefined);
    this.tracked.store.rows.trim(bytesMax, isPinned);
    if (isThorough) this.tracked.store.rows.release(isPinned);
    if (!this.claimable.store.hasChanges) this.claimable.store.rows.trim(bytesMax, isRunning);
  }

  /**
   * A producer can write a batch that exceeds the decoder's limits. Every replica skips it, or it would stop the queue.
   * @throws KafkaError for a corrupt batch, which may have had statuses
   */
  #recordsOf(batch: Uint8Array): RecordData[] {
    try {
      return decodeRecords(batch);
    } catch (cause) {
      const { name: topic } = this.topic;
      if (cause instanceof RecordBatchError)
        throw new KafkaError(
          'KAFKA_STORAGE_ERROR',
          `the batch at offset ${readBatchHeader(batch).baseOffset} of ${topic} cannot be read: ${cause.message}`,
          { cause },
        );
      if (!(cause instanceof BatchLimitError)) throw cause;
      this.#host.meter.counter(JOB_METRICS.storeEvents, 'batch_skipped').add();
      this.#host.logger.warn(
        { topic, reason: cause.message },
        'Skipped a batch of a status topic that is too large to decode; find the producer that writes to this topic',
      );
      return [];
    }
  }

  #load(key: string, record: RecordData): void {
    if (this.strayNotes.load(key, record.value)) return;
    // The status of a claimable job may have replaced another one.
    const isClaimable = this.claimable.store.load(key, record);
    this.tracked.store.load(key, isClaimable ? TOMBSTONE : record);
  }

  #onRejected(reason: string | null): void {
    this.#host.meter.counter(JOB_METRICS.events, 'rejected').add();
    this.#host.logger.warn({ topic: this.topic.name, reason }, 'Rejected a job command');
  }

  #onEvent(event: JobEvent, { id, queue }: Pick<TrackedJob, 'id' | 'queue'>): void {
    const message = EVENT_MESSAGES[event];
    this.#host.meter.counter(JOB_METRICS.events, event).add();
    if (message) this.#host.logger.warn({ topic: this.topic.name, queue, id }, message);
  }
}

const TOMBSTONE = { value: null, headers: [], timestamp: 0 };
