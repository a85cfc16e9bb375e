/** One input partition of a task: its position, and the records that are polled but not yet processed. */

import type { Commit } from '../../core/client/consumer/offset-committer.ts';
import type { PolledRecord } from '../../core/client/task-loop.ts';
import type { TopicPartition } from '../../core/client/topic-partition.ts';
import { assert } from '../../core/platform/assert.ts';
import { type InputTime, savedClocksOf } from '../topology/time.ts';
import { encodeInputFacts } from './commit-metadata.ts';
import { MUST_COMPARE, type TombstoneWatch } from './tombstone-watch.ts';

/** A partition is paused while its queue exceeds this size. */
const QUEUE_BYTES_MAX = 262_144;
const RECORD_OVERHEAD_BYTES = 256;

/** The event time that is committed with an offset. */
interface SavedTime {
  readonly isMigrated: boolean;
  readonly clocks: string;
}

/** Reads the last field of an offset's metadata. A release without watermarks ignores it, and writes none. */
export function savedTimeOf(metadata: string | null | undefined): SavedTime | undefined {
  const match = / @([mn])(\S*)$/.exec(metadata ?? '');
  return match ? { isMigrated: match[1] === 'm', clocks: match[2] } : undefined;
}

export class Input implements TopicPartition {
  readonly topic: string;
  readonly partition: number;
  readonly topicId: string;
  /** The offset after the last processed record. */
  offset: number;
  leaderEpoch: number;
  committedOffset: number;
  /** The number of offsets that the consumer has yet to return, or undefined before its first fetch. */
  unpolled: number | undefined;
  isPaused = false;
  /** The metadata of the offset at which the task was taken over. */
  readonly startMetadata: string | null;
  /** Set once the task runs. */
  time: InputTime | undefined;
  /** The result of `encodeTime` as of the last commit. */
  committedTime = '';
  /** The event time of `head`, once it has been determined. */
  headTimestamp: number | undefined;
  /** When `head` began to wait for slower peers. */
  aheadSinceMs: number | undefined;
  /** See `firstPartitionCountOf`. */
  firstPartitions: number | undefined;
  /** Set if the partition feeds a table. */
  watch: TombstoneWatch | undefined;
  /** In a repartition topic, the offset below which this task has deleted the records. */
  purgedOffset = 0;
  /** False if the group had no offset for the partition when the task was taken over. */
  wasCommitted = false;
  /** While this is set, the queue has only its records, which are not in the log. */
  #repairs: AsyncIterator<PolledRecord[]> | undefined;
  #isLoadingRepairs = false;
  #queue: PolledRecord[] = [];
  #next = 0;

  constructor(start: Omit<Commit, 'metadata'> & { readonly metadata?: string | null }) {
    this.startMetadata = start.metadata ?? null;
    this.topic = start.topic;
    this.partition = start.partition;
    this.topicId = start.topicId;
    this.offset = start.offset;
    this.leaderEpoch = start.leaderEpoch;
    this.committedOffset = start.offset;
  }

  get head(): PolledRecord | undefined {
    return this.#next < this.#queue.length ? this.#queue[this.#next] : undefined;
  }

  /** The offset below which all records have been processed. */
  get position(): number {
    return this.head?.offset ?? this.offset;
  }

  get lag(): number | undefined {
    return this.unpolled === undefined ? undefined : this.unpolled + this.#queue.length - this.#next;
  }

  /** An offset that the partition is known to have reached. */
  get endOffset(): number {
    return (this.#queue.at(-1)?.offset ?? this.offset - 1) + 1 + (this.unpolled ?? 0);
  }

  get isRepairing(): boolean {
    return this.#repairs !== undefined;
  }

  get needsRepairs(): boolean {
    return this.isRepairing && !this.head && !this.#isLoadingRepairs;
  }

  get isFull(): boolean {
    if (this.isRepairing) return true;
    let bytes = 0;
    for (let i = this.#next; i < this.#queue.length && bytes < QUEUE_BYTES_MAX; i++) {
      const { key, value } = this.#queue[i];
      bytes += RECORD_OVERHEAD_BYTES + (key?.length ?? 0) + (value?.length ?? 0);
    }
    return bytes >= QUEUE_BYTES_MAX;
  }

  /** Returns the words of a commit that belong to this input. `savedTimeOf` reads the last. */
  encodeTime(isMigrated: boolean, isMinimal = false): string {
    const facts = isMinimal
      ? ''
      : encodeInputFacts({
          firstPartitions: this.firstPartitions,
          tableReadAtMs: this.isRepairing ? MUST_COMPARE : this.watch?.readAtMs(this.offset),
          tombstoneRetentionMs: this.watch?.knownRetentionMs,
        });
    return `${facts} @${isMigrated ? 'm' : 'n'}${this.time ? savedClocksOf(this.time) : ''}`;
  }

  /** Puts the tombstones that compaction has removed before the records of the log. */
  repair(batches: AsyncIterator<PolledRecord[]>): Promise<void> {
    this.#repairs = batches;
    return this.loadRepairs();
  }

  async loadRepairs(): Promise<void> {
    assert(this.needsRepairs, 'one batch of repairs is queued at a time');
    this.#isLoadingRepairs = true;
    const batch = await this.#repairs?.next();
    this.#isLoadingRepairs = false;
    if (!batch || batch.done) this.#repairs = undefined;
    else this.#queue = batch.value;
  }

  append(records: PolledRecord[]): void {
    assert(!this.isRepairing || records.length === 0, 'repairs precede the records of the log');
    this.#queue = this.head ? this.#queue.slice(this.#next).concat(records) : records;
    this.#next = 0;
  }

  /** Removes `head` and moves the position past it. */
  take(): PolledRecord {
    const record = this.#queue[this.#next++];
    assert(record.offset >= this.offset, 'an input record is processed only once');
    if (!this.#repairs) {
      if (record.value === null) this.watch?.onTombstone(record.offset);
      this.offset = record.offset + 1;
      this.leaderEpoch = record.leaderEpoch;
    }
    this.headTimestamp = undefined;
    this.aheadSinceMs = undefined;
    // The records are views of a fetch response, which an idle partition should not retain.
    if (this.#next === this.#queue.length) this.append([]);
    return record;
  }

  /** Adopts the consumer's position if all records are processed, which skips trailing transaction markers. */
  skipTo({ offset, leaderEpoch }: Commit): void {
    if (this.head || offset <= this.offset) return;
    this.offset = offset;
    this.leaderEpoch = leaderEpoch;
  }
}
