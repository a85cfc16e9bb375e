/**
 * The copy of one partition. The end of the target's log is its only record of progress, so a retry, a leader
 * change and a restart all continue in the same way.
 */

import { asError } from '../../core/platform/as-error.ts';
import { assert, InvariantError } from '../../core/platform/assert.ts';
import type { Logger } from '../../core/platform/ports.ts';
import { backoffMs } from '../../core/platform/time/retry.ts';
import type { RequestOf } from '../../core/protocol/api.ts';
import { readInt64 } from '../../core/protocol/bytes/bytes.ts';
import { loadCompressor } from '../../core/protocol/codecs/compression.ts';
import { ERROR_CODE, KafkaError } from '../../core/protocol/errors/errors.ts';
import { compressionOf, RECORD_BATCH_HEADER_BYTES } from '../../core/protocol/records/record-batch.ts';
import { gapsOf, isResumeOffset, pastGaps } from '../../core/protocol/recovery/offset-gaps.ts';
import {
  type CopiedLog,
  MIRROR_STATE,
  type MirroredTopic,
  MirrorPositions,
  MirrorRecords,
  NO_LEASE,
} from '../protocol/messages/mirror.ts';
import {
  batchesOf,
  chunkOf,
  Diverged,
  type Ended,
  gapChunk,
  type MirrorChunk,
  withMarker,
} from './batches.ts';
import { checkRecord, compactedOutcome, type Side } from './copied-range.ts';
import {
  type Fetched,
  type FetchPosition,
  type PartitionName,
  type RemoteCluster,
  succeeded,
} from './remote-cluster.ts';

/** The two clusters of a mirror, and the epoch with which the caller writes to the target. */
export interface Link {
  readonly source: RemoteCluster;
  readonly target: RemoteCluster;
  readonly mirror: string;
  readonly epoch: number;
}

/** What the copies of the active process share. */
export interface CopyContext extends Link {
  readonly logger: Logger;
  /** If true, the log start of a copy follows the held cut, and not the fetches. */
  readonly isStandby?: boolean;
  /** The time by the clock of the target's controller. */
  nowMs(): number;
  /** Resolves once the target has stored the status of all topics. */
  report(): Promise<void>;
}

/** The state that the partitions of a topic share. */
export interface TopicCopy {
  readonly stored: MirroredTopic;
  readonly partitions: PartitionCopy[];
  /** The configs of the source's topic, once they are known. */
  configs: ReadonlyMap<string, string | null> | undefined;
  warnings: string[];
  /** The reason why the topic is no longer copied. */
  stopped: string | undefined;
}

type SourceEpoch = MirroredTopic['sourceEpochs'][number];

const REPLICATION_TIMEOUT_MS = 10_000;
/** The first failures are routine, for example after a leader change. */
const QUIET_FAILURES = 4;
const WARNINGS_MAX = 10;
const SAMPLES_MAX = 256;

export class PartitionCopy {
  readonly topic: TopicCopy;
  readonly from: PartitionName;
  readonly #to: PartitionName;
  readonly #context: CopyContext;
  /** The target's log. It is unknown at first, and after an append has failed. */
  #log: CopiedLog | undefined;
  #startOffset = 0;
  #epoch: SourceEpoch | undefined;
  #isEpochStored = true;
  /** High watermarks of the source that the copy has not reached, with their times, oldest first. */
  #samples: { readonly offset: number; readonly atMs: number }[] = [];
  #failures = 0;
  #retryAtMs = 0;
  #isBusy = false;
  /** False at first and after a failure, when the source may have restarted. */
  #isLastRecordChecked = false;
  /** All in-sync replicas of the target have the records below this offset. It is -1 until it is known. */
  endOffset = -1;
  sourceEndOffset = -1;
  /** The source had deleted the records below this offset before this process could copy them. */
  skippedOffset = 0;
  /** The copy has everything that the source had at this time, or -1. */
  syncedMs: number;
  problem = '';

  constructor(context: CopyContext, topic: TopicCopy, partition: number, syncedMs: number) {
    const { name, topicId, sourceTopicId, sourceEpochs } = topic.stored;
    this.#context = context;
    this.topic = topic;
    this.from = { topic: name, topicId: sourceTopicId, partition };
    this.#to = { topic: name, topicId, partition };
    this.#epoch = sourceEpochs.find((each) => each.partition === partition);
    this.syncedMs = syncedMs;
  }

  /** Returns the next fetch and its broker, unless the copy has to wait. It starts to read the log end if necessary. */
  nextFetch(): (FetchPosition & { readonly leaderId: number }) | undefined {
    const { source } = this.#context;
    if (!this.#isReady || source.runtime.clock.monotonicMs() < this.#retryAtMs) return undefined;
    if (!this.#log) return void this.#step(() => this.#write([], 0));
    try {
      return positionIn(source, this.from, this.endOffset, this.#epoch);
    } catch (error) {
      return void this.fail(error);
    }
  }

  /** True if a result leaves nothing for `accept` to do. Most do, and this spares them its promises. */
  isCurrent({ offset }: FetchPosition, fetched: Fetched, sentMs: number): boolean {
    const isCurrent =
      this.#isReady &&
      this.#isLastRecordChecked &&
      this.#failures === 0 &&
      this.#log?.endOffset === offset &&
      this.sourceEndOffset === offset &&
      fetched.highWatermark === offset &&
      fetched.errorCode === ERROR_CODE.NONE &&
      fetched.divergingEpoch.endOffset < 0 &&
      fetched.logStartOffset <= this.#startOffset;
    if (isCurrent) this.syncedMs = sentMs;
    return isCurrent;
  }

  /** Copies the result of a fetch that was sent at `sentMs`. It rejects only if an invariant is violated. */
  async accept(position: FetchPosition, fetched: Fetched, sentMs: number): Promise<void> {
    const log = this.#log;
    // After a leader change, the fetches from two brokers can overlap.
    if (!this.#isReady || log?.endOffset !== position.offset) return;
    await this.#step(async () => {
      const startOffset = await checkContinuity(this.#context.source, position, fetched);
      if (!this.#isLastRecordChecked && fetched.highWatermark >= log.endOffset) {
        if (position.lastEpoch >= 0) await checkRecord(...this.#sides, log.endOffset - 1);
        this.#isLastRecordChecked = true;
      }
      if (startOffset > log.endOffset) await this.#skipTo(log, startOffset);
      else await this.#copy(log, fetched, sentMs);
      if (this.problem !== '') this.#context.logger.info(this.#fields, 'Copying a partition again');
      this.#failures = 0;
      this.problem = '';
    });
  }

  /** Stops the topic if it has diverged, and otherwise schedules a retry. */
  fail(error: unknown): void {
    // Nothing catches this error, so the process exits.
    if (error instanceof InvariantError) throw error;
    const { source, target, logger } = this.#context;
    const problem = `partition ${this.from.partition}: ${asError(error).message}`;
    if (this.topic.stopped !== undefined) return;
    if (error instanceof Diverged) {
      stopTopic(this.topic, problem, logger);
      return;
    }
    this.#isLastRecordChecked = false;
    this.#retryAtMs = source.runtime.clock.monotonicMs() + backoffMs(++this.#failures, 100, 2000);
    // Later failures rely on the periodic refresh, which also reports its errors.
    if (this.#failures <= QUIET_FAILURES) void Promise.allSettled([source.refresh(), target.refresh()]);
    else {
      if (this.problem === '')
        logger.warn({ ...this.#fields, error: asError(error).message }, 'Cannot copy a partition, retrying');
      this.problem = problem;
    }
  }

  get #isReady(): boolean {
    return !this.#isBusy && this.topic.stopped === undefined;
  }

  get #fields(): object {
    return { topic: this.from.topic, partition: this.from.partition };
  }

  async #step(work: () => Promise<void>): Promise<void> {
    assert(!this.#isBusy, 'a partition has one step in progress', this.#fields);
    this.#isBusy = true;
    await work().catch((error: unknown) => this.fail(error));
    this.#isBusy = false;
  }

  async #copy(
    log: CopiedLog,
    { records, highWatermark, logStartOffset }: Fetched,
    sentMs: number,
  ): Promise<void> {
    this.sourceEndOffset = highWatermark;
    if (this.#samples.length >= SAMPLES_MAX) this.#samples = this.#samples.filter((_, i) => i % 2 === 0);
    if (sentMs - (this.#samples.at(-1)?.atMs ?? 0) >= 1000)
      this.#samples.push({ offset: highWatermark, atMs: sentMs });
    const [first] = records;
    if (first && first.length >= RECORD_BATCH_HEADER_BYTES && readInt64(first, 0) < log.endOffset)
      await loadCompressor(compressionOf(first));
    let chunk = chunkOf(records, log.endOffset);
    if (chunk.isCompacted && log.endOffset > logStartOffset) chunk = await this.#afterCompaction(chunk, log);
    if (chunk.records.length > 0) await this.#append(chunk, logStartOffset);
    else if (logStartOffset > this.#startOffset) await this.#write([], logStartOffset);
    while (this.#samples[0] && this.#samples[0].offset <= this.endOffset)
      this.syncedMs = this.#samples.shift()?.atMs ?? -1;
    if (this.endOffset >= highWatermark) this.syncedMs = sentMs;
  }

  /** Continues at the source's log start, which has overtaken the copy. */
  async #skipTo(log: CopiedLog, startOffset: number): Promise<void> {
    this.skippedOffset = startOffset;
    // Queues and streams applications delete the records that they have processed.
    const isPurged = this.#config('queue.group') || this.from.topic.endsWith('-repartition');
    // The offsets that a forced promotion or a restore has skipped never had records.
    const gaps = gapsOf(this.topic.stored.lineage.origins, this.from.partition);
    const lostOffset = pastGaps(gaps, log.endOffset);
    // Neither had those below the start of a partition that was added after a forced promotion.
    const isFirst = log.endOffset === 0 && gaps.length === 0 && isResumeOffset(startOffset);
    if (this.syncedMs >= 0 || log.endOffset > 0)
      if (!isPurged && !isFirst && lostOffset < startOffset)
        await this.#warn(
          `the source deleted the offsets ${lostOffset} to ${startOffset - 1} before they were copied`,
        );
    // No consumer may see that the gap aborts a transaction, which the source may have committed.
    if (log.openTransactions.length > 0) await this.#write([], log.endOffset);
    while (this.#log && this.endOffset < startOffset) {
      const chunk = gapChunk(this.#log, startOffset);
      await this.#append(chunk, chunk.endOffset);
    }
  }

  /** After `delete.retention.ms`, compaction removes tombstones and markers whose records the copy may have. */
  async #afterCompaction(
    chunk: MirrorChunk,
    { openTransactions, endOffset }: CopiedLog,
  ): Promise<MirrorChunk> {
    const lagMs = this.#context.nowMs() - (this.syncedMs < 0 ? this.topic.stored.createdMs : this.syncedMs);
    if (
      !this.#config('cleanup.policy')?.includes('compact') ||
      lagMs < Number(this.#config('delete.retention.ms'))
    )
      return chunk;
    await this.#warn(
      'the source was compacted while the lag exceeded delete.retention.ms, so the copy may keep deleted keys; run "odradek mirror verify"',
    );
    const ended: Ended[] = [];
    for (const open of openTransactions) {
      const outcome = await compactedOutcome(...this.#sides, open, endOffset);
      if (outcome) ended.push({ ...open, isCommit: outcome === 'commit' });
    }
    const [first, ...others] = ended;
    if (!first) return chunk;
    for (const { batch } of batchesOf(chunk.records)) await loadCompressor(compressionOf(batch));
    return withMarker(chunk, endOffset, [first, ...others]);
  }

  get #sides(): [Side, Side] {
    const { source, target } = this.#context;
    return [
      { cluster: source, at: this.from },
      { cluster: target, at: this.#to },
    ];
  }

  #config(name: string): string | null | undefined {
    if (this.topic.configs) return this.topic.configs.get(name);
    throw new KafkaError(
      'UNKNOWN_TOPIC_OR_PARTITION',
      'the configs of the source topic have not been read yet',
    );
  }

  /** Stores a warning before the append that would hide its cause from the next process. */
  async #warn(text: string): Promise<void> {
    const warning = `partition ${this.from.partition}: ${text}`;
    if (this.topic.warnings.includes(warning)) return;
    this.topic.warnings = [...this.topic.warnings, warning].slice(-WARNINGS_MAX);
    this.#context.logger.warn({ ...this.#fields, cause: text }, 'The copy of a partition has missed records');
    await this.#context.report();
  }

  /** A new leader epoch of the source is stored before its first record, so that it is known after a crash. */
  async #append({ records, leaderEpoch }: MirrorChunk, startOffset: number): Promise<void> {
    const { target, mirror, epoch } = this.#context;
    const { topicId, partition } = this.#to;
    if (leaderEpoch !== this.#epoch?.leaderEpoch || !this.#isEpochStored) {
      this.#epoch = {
        partition,
        startOffset: this.endOffset,
        leaderEpoch,
        previousEpoch: epochBefore(this.endOffset, this.#epoch),
      };
      this.#isEpochStored = false;
      await target.sendAny(MirrorPositions, {
        mirror,
        epoch,
        sourceEpochs: [{ topicId, ...this.#epoch }],
        offsets: [],
      });
      this.#isEpochStored = true;
    }
    await this.#write(records, startOffset);
  }

  async #write(records: Uint8Array[], startOffset: number): Promise<void> {
    const { target, epoch } = this.#context;
    assert(
      this.#isBusy && (records.length === 0 || this.#isEpochStored),
      'a step stores the leader epoch before its records',
      this.#fields,
    );
    this.#log = undefined;
    this.#log = await sendToCopy(target, this.#to, {
      epoch,
      records,
      startOffset: startOffset > this.#startOffset && !this.#context.isStandby ? startOffset : 0,
    });
    this.#startOffset = Math.max(this.#startOffset, startOffset);
    this.endOffset = this.#log.endOffset;
  }
}

export function stopTopic(topic: TopicCopy, cause: string, logger: Logger): void {
  topic.stopped = cause;
  logger.error({ topic: topic.stored.name, cause }, 'Stopped mirroring a topic');
}

/** Sends MirrorRecords to the target's leader. Without `fields`, it only describes the log. */
export function sendToCopy(
  target: RemoteCluster,
  at: PartitionName,
  fields: Partial<RequestOf<typeof MirrorRecords>> = {},
): Promise<CopiedLog> {
  return target.send(target.leaderOf(at).leaderId, MirrorRecords, {
    topicId: at.topicId,
    partition: at.partition,
    timeoutMs: REPLICATION_TIMEOUT_MS,
    epoch: NO_LEASE,
    state: MIRROR_STATE.mirroring,
    startOffset: 0,
    records: [],
    ...fields,
  });
}

const epochBefore = (offset: number, epoch: SourceEpoch | undefined): number =>
  (epoch && (offset > epoch.startOffset ? epoch.leaderEpoch : epoch.previousEpoch)) ?? -1;

/** Returns the fetch that continues a copy which ends at `offset`. @throws KafkaError */
export function positionIn(
  source: RemoteCluster,
  from: PartitionName,
  offset: number,
  epoch: SourceEpoch | undefined,
): FetchPosition & { readonly leaderId: number } {
  const { leaderId, leaderEpoch } = source.leaderOf(from);
  const lastEpoch = epochBefore(offset, epoch);
  // A deposed leader lacks the newer records, which would look like a truncation.
  if (leaderEpoch < lastEpoch)
    throw new KafkaError(
      'UNKNOWN_LEADER_EPOCH',
      `the source has the leader epoch ${leaderEpoch}, but the copy has records of epoch ${lastEpoch}`,
    );
  return { topic: from.topic, topicId: from.topicId, partition: from.partition, offset, lastEpoch, leaderId };
}

/**
 * Checks that the source still has the log that was copied (KIP-595), and returns its log start offset.
 * @throws Diverged, KafkaError
 */
export async function checkContinuity(
  source: RemoteCluster,
  position: FetchPosition,
  fetched: Fetched,
): Promise<number> {
  const truncated = (endOffset: number) =>
    new Diverged(
      `the source has lost records that were already copied: it truncated its log to offset ${endOffset} or lower, and the copy ends at ${position.offset}`,
    );
  const isDiverging = fetched.divergingEpoch.endOffset >= 0;
  if (!isDiverging && fetched.errorCode !== ERROR_CODE.OFFSET_OUT_OF_RANGE)
    return succeeded(fetched).logStartOffset;
  const startOffset = await source.offsetOf(position, 'start');
  if (startOffset > position.offset) return startOffset;
  if (isDiverging) throw truncated(Math.min(fetched.divergingEpoch.endOffset, position.offset - 1));
  const endOffset = await source.offsetOf(position, 'end');
  throw endOffset < position.offset ? truncated(endOffset) : new KafkaError('OFFSET_NOT_AVAILABLE');
}
