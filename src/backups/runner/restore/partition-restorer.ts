/**
 * Copies one partition from a backup to its leader. The end of the new log is the only record of progress, so a
 * retry, a leader change and a resumed restore all continue in the same way.
 */

import { KafkaError } from '../../../core/protocol/errors/errors.ts';
import { RESTORE_OFFSETS_MAX } from '../../../core/protocol/recovery/offset-gaps.ts';
import type { ReadableObjectStore } from '../../../core/storage/object-store/object-store.ts';
import { RestoreRecords, type StagedTopic } from '../../protocol/messages/restore.ts';
import { bytesOf, type OffsetRange } from '../manifest.ts';
import { BatchRewriter } from './batch-rewriter.ts';
import { type ReadBatches, readBackupRange } from './partition-reader.ts';
import type { PartitionPlan } from './survey.ts';
import { RestoreError, type Target } from './target.ts';

const REQUEST_BYTES = 1024 * 1024;
const REQUESTS_IN_FLIGHT = 4;
/** Shorter than the client's request timeout, so that the leader can explain a delay. */
const REPLICATION_TIMEOUT_MS = 10_000;

interface RestoreChunk {
  readonly records: Uint8Array[];
  readonly baseOffset: number;
  endOffset: number;
  sizeBytes: number;
}

interface CopyOptions {
  readonly target: Target;
  readonly store: ReadableObjectStore;
  readonly plan: PartitionPlan;
  /** The end of the new log. Empty batches cover the offsets after the restored ones. */
  readonly resumeOffset: number;
  readonly topic: StagedTopic;
  /** Modifies the batches in place before they are rewritten. */
  readonly edit: ((batches: Uint8Array) => void) | undefined;
  /** Called with the growth of the restored share of the partition's objects. */
  readonly onBytes: (bytes: number) => void;
}

/** The restore of one partition. */
export class PartitionRestorer {
  readonly #options: CopyOptions;
  #leaderId: number;
  #reportedBytes = 0;

  constructor(options: CopyOptions) {
    this.#options = options;
    this.#leaderId = options.topic.leaders[options.plan.partition] ?? -1;
  }

  /** The size of the partition's objects. */
  get sizeBytes(): number {
    return bytesOf(this.#options.plan.segments);
  }

  /** Appends whatever the log lacks, and sets its start offset. */
  async complete(): Promise<void> {
    const { target, topic, plan, resumeOffset: endOffset } = this.#options;
    const { startOffset } = plan.selection;
    await target.retry(async (attempt, progressed) => {
      if (attempt.number > 0) await this.#findLeader();
      const fromOffset = await this.#send([]);
      if (fromOffset > endOffset)
        throw new RestoreError(
          `${topic.name}-${plan.partition} has records that are not in the backup; cancel the restore and start it again`,
        );
      if (fromOffset < endOffset) await this.#append(fromOffset, progressed);
      if (startOffset > 0) await this.#send([], startOffset);
    });
    this.#report(Number.POSITIVE_INFINITY);
  }

  async #append(fromOffset: number, progressed: () => void): Promise<void> {
    const inFlight: Promise<void>[] = [];
    try {
      for await (const { records, endOffset } of this.#chunks(fromOffset)) {
        if (inFlight.length >= REQUESTS_IN_FLIGHT) await inFlight.shift();
        const request = this.#send(records).then(() => {
          progressed();
          this.#report(endOffset);
        });
        // A failure is reported when the request is awaited, in order.
        request.catch(() => {});
        inFlight.push(request);
      }
      for (const request of inFlight) await request;
    } finally {
      await Promise.allSettled(inFlight);
    }
  }

  /** Yields the records of each request. */
  async *#chunks(fromOffset: number): AsyncGenerator<RestoreChunk> {
    const chunks: RestoreChunk[] = [];
    const { plan, resumeOffset } = this.#options;
    const onBatch = (batch: Uint8Array, endOffset: number) => {
      let chunk = chunks.at(-1);
      if (
        !chunk ||
        chunk.sizeBytes + batch.length > REQUEST_BYTES ||
        endOffset - chunk.baseOffset > RESTORE_OFFSETS_MAX
      ) {
        chunk = { records: [], baseOffset: chunk?.endOffset ?? fromOffset, endOffset, sizeBytes: 0 };
        chunks.push(chunk);
      }
      addView(chunk.records, batch);
      chunk.sizeBytes += batch.length;
      chunk.endOffset = endOffset;
    };
    const { endOffset: restoredEnd } = plan.selection;
    const rewriter = new BatchRewriter(plan.selection, Math.min(fromOffset, restoredEnd), onBatch);
    for await (const { batches, aborted } of this.#read(fromOffset)) {
      this.#options.edit?.(batches);
      rewriter.add(batches, aborted);
      yield* chunks.splice(0, chunks.length - 1);
    }
    rewriter.end();
    const gap = { startOffset: 0, plainEndOffset: 0, endOffset: resumeOffset, omitted: [] };
    new BatchRewriter(gap, Math.max(fromOffset, restoredEnd), onBatch).end();
    yield* chunks;
  }

  async *#read(fromOffset: number): AsyncGenerator<ReadBatches> {
    const { store, plan, target } = this.#options;
    const onGap = ({ baseOffset, endOffset }: OffsetRange, error: Error) => {
      const end = Math.min(endOffset, plan.selection.endOffset);
      if (!plan.gaps.some((gap) => gap.baseOffset <= baseOffset && end <= gap.endOffset))
        throw new RestoreError(`${error.message}; add --allow-gaps to restore all other records`, {
          cause: error,
        });
    };
    for (const { backup, ...whole } of plan.ranges) {
      const baseOffset = Math.max(whole.baseOffset, fromOffset);
      const endOffset = Math.min(whole.endOffset, plan.selection.endOffset);
      if (baseOffset >= endOffset) continue;
      for await (const read of readBackupRange(
        { backup, baseOffset, endOffset },
        { store, signal: target.newSignal(), onGap },
      )) {
        target.checkRunning();
        yield read;
      }
    }
  }

  /** Returns the log end offset after the request. */
  async #send(records: Uint8Array[], startOffset = 0): Promise<number> {
    const {
      target,
      topic,
      plan: { partition },
    } = this.#options;
    target.checkRunning();
    if (this.#leaderId < 0)
      throw new KafkaError('LEADER_NOT_AVAILABLE', `${topic.name}-${partition} has no leader`);
    const request = {
      topicId: topic.topicId,
      partition,
      timeoutMs: REPLICATION_TIMEOUT_MS,
      startOffset,
      records,
    };
    return (await target.cluster.send(this.#leaderId, RestoreRecords, request)).endOffset;
  }

  async #findLeader(): Promise<void> {
    const { target, topic, plan } = this.#options;
    const [current] = await target.stagedTopics(topic.name);
    if (current?.topicId !== topic.topicId)
      throw new RestoreError(`another command has completed or cancelled the restore of ${topic.name}`);
    this.#leaderId = current.leaders[plan.partition] ?? -1;
  }

  /** Reports progress, assuming that the records within an object are of equal size. */
  #report(offset: number): void {
    let bytes = 0;
    for (const { baseOffset, endOffset, sizeBytes } of this.#options.plan.segments) {
      if (baseOffset >= offset) continue;
      bytes += Math.floor(sizeBytes * Math.min(1, (offset - baseOffset) / (endOffset - baseOffset)));
    }
    if (bytes <= this.#reportedBytes) return;
    this.#options.onBytes(bytes - this.#reportedBytes);
    this.#reportedBytes = bytes;
  }
}

/** Adds a view to a list, or extends the last view if the two are adjacent in memory. */
export function addView(views: Uint8Array[], next: Uint8Array): void {
  const last = views.at(-1);
  if (last?.buffer === next.buffer && last.byteOffset + last.length === next.byteOffset)
    views[views.length - 1] = new Uint8Array(last.buffer, last.byteOffset, last.length + next.length);
  else views.push(next);
}
