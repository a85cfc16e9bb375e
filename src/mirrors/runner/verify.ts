/** Reads mirrored partitions from both clusters, and compares their records and the outcomes of their transactions. */

import { asError } from '../../core/platform/as-error.ts';
import { firstIndex } from '../../core/platform/binary-search.ts';
import { nodeDigests } from '../../core/platform/crypto/digests.ts';
import { forEachConcurrently } from '../../core/platform/worker-pool.ts';
import { toBase64 } from '../../core/protocol/access/scram.ts';
import { ERROR_CODE, KafkaError } from '../../core/protocol/errors/errors.ts';
import { DescribeConfigs } from '../../core/protocol/messages/describe-configs.ts';
import { AbortedBatches } from '../../core/protocol/reading/aborted-batches.ts';
import { ATTRIBUTE, lastOffsetOf } from '../../core/protocol/records/record-batch.ts';
import type { RecordCursor } from '../../core/protocol/records/record-cursor.ts';
import { MIRROR_STATE } from '../protocol/messages/mirror.ts';
import { type Batch, batchesOf } from './batches.ts';
import { chosenTopics, type PartitionPair, pairsOf, type TopicChoice } from './choice.ts';
import { cursorOf, isSameRecord } from './copied-range.ts';
import { checkMigration, type Findings } from './migration-checks.ts';
import {
  MirrorError,
  type PartitionName,
  type RemoteCluster,
  STORED_WAIT_MS,
  succeeded,
} from './remote-cluster.ts';

export interface VerifyOptions extends TopicChoice {
  readonly source: RemoteCluster;
  /** Called with the number of further records that are equal. */
  readonly onRecords?: (count: number) => void;
}

export interface VerifiedPartition {
  readonly topic: string;
  readonly partition: number;
  /** The number of records that both sides have, and that are equal. */
  records: number;
  /** The end of the copied offsets, and the number of the source's offsets beyond it. */
  endOffset: number;
  notCopied: number;
  /** The first difference, or the reason why the partition could not be compared. */
  difference: string | null;
}

const CONCURRENCY = 4;
const TOPIC_RESOURCE = 2;
/** Bounds the memory for the keys that only one side has compacted so far. */
const UNMATCHED_KEYS_MAX = 2_000_000;
const PROGRESS_RECORDS = 10_000;

export async function verify(options: VerifyOptions): Promise<VerifiedPartition[]> {
  const { topics } = await options.source.retry(() => chosenTopics(options));
  if (topics.length === 0)
    throw new MirrorError(
      `the mirror ${options.name} has copied no topic; "odradek mirror status" shows why`,
    );
  const jobs = pairsOf(topics).map((pair) => {
    const result: VerifiedPartition = {
      topic: pair.to.topic,
      partition: pair.to.partition,
      records: 0,
      endOffset: 0,
      notCopied: 0,
      difference: null,
    };
    return { pair, result };
  });
  await forEachConcurrently(jobs, CONCURRENCY, async ({ pair, result }) => {
    result.difference = await compare(options, pair, result).catch(
      (error: unknown) => `cannot compare: ${asError(error).message}`,
    );
  });
  return jobs.map(({ result }) => result);
}

/** Checks what the promotion of the chosen topics would leave behind. */
export async function verifyMigration(options: VerifyOptions): Promise<Findings> {
  const { mirror, topics } = await options.source.retry(() => chosenTopics(options));
  const readOnly = topics.filter(({ state }) => state !== MIRROR_STATE.promoted);
  return checkMigration(options, mirror, readOnly);
}

async function compare(
  { source, target, onRecords, recordSchemas }: VerifyOptions,
  { topic, from, to }: PartitionPair,
  result: VerifiedPartition,
): Promise<string | null> {
  if (source.topics.get(from.topic)?.topicId !== from.topicId)
    return 'the source has deleted or recreated the topic';
  const [original, copy] = [new LogReader(source, from), new LogReader(target, to)];
  result.endOffset = topic.endOffsets[to.partition] ?? (await copy.offsetOf('end'));
  const sourceEnd = await original.offsetOf('end');
  result.notCopied = Math.max(0, sourceEnd - result.endOffset);
  if (sourceEnd < result.endOffset)
    return `the source ends at offset ${sourceEnd}, but the copy at ${result.endOffset}`;
  const endOffset = Math.min(
    result.endOffset,
    await copy.offsetOf('stable'),
    await original.offsetOf('stable'),
  );
  const isCompacted = await source.retry(() => isCompactedTopic(source, from.topic));
  await Promise.all([original.advance(), copy.advance()]);
  while (Math.min(original.offset, copy.offset) < endOffset) {
    const [first, other] = original.offset <= copy.offset ? [original, copy] : [copy, original];
    const { offset } = first;
    if (isCompacted) first.supersede(other);
    if (offset === other.offset) {
      if (!first.equals(other)) return `the records at offset ${offset} differ`;
      if (first.isAborted !== other.isAborted)
        return `the transaction of offset ${offset} is aborted only ${copy.isAborted ? 'in the copy' : 'on the source'}`;
      if (!copy.isAborted) recordSchemas?.add(to.topic, copy.record);
      if (++result.records % PROGRESS_RECORDS === 0) onRecords?.(PROGRESS_RECORDS);
      if (!other.step()) await other.advance();
    } else if (offset >= other.startOffset && !other.hasErased(offset)) {
      if (!isCompacted)
        return `only the ${first === copy ? 'copy' : 'source'} has a record at offset ${offset}`;
      first.remember();
    }
    if (!first.step()) await first.advance();
  }
  // The two sides compact at different times. A record that one lacks must have a successor, perhaps a very new one.
  for (const [reader, other] of [
    [original, copy],
    [copy, original],
  ] as const) {
    const lastOffset = await reader.offsetOf('stable');
    if (reader.offset === Number.POSITIVE_INFINITY) await reader.advance();
    while (reader.offset < lastOffset && reader.unmatched.size + other.unmatched.size > 0) {
      reader.supersede(other);
      if (!reader.step()) await reader.advance();
    }
  }
  for (const offset of original.unmatched.values()) return `only the source has a record at offset ${offset}`;
  for (const offset of copy.unmatched.values())
    if (offset >= original.startOffset)
      return `the copy keeps the key at offset ${offset}, which the source has deleted`;
  return null;
}

async function isCompactedTopic(cluster: RemoteCluster, resourceName: string): Promise<boolean> {
  const { results } = await cluster.sendAny(DescribeConfigs, {
    resources: [{ resourceType: TOPIC_RESOURCE, resourceName, configurationKeys: ['cleanup.policy'] }],
    includeSynonyms: false,
    includeDocumentation: false,
  });
  return results.some((result) => succeeded(result).configs[0]?.value?.includes('compact'));
}

/** A cursor over the committed and the aborted records of a partition, up to its last stable offset. */
class LogReader {
  readonly #cluster: RemoteCluster;
  readonly #at: PartitionName;
  #batches: Batch[] = [];
  #aborted = new AbortedBatches([]);
  #cursor: RecordCursor | undefined;
  /** The offset at which the current fetch began, and that of the next one. */
  #fetchedFrom = 0;
  #nextOffset = 0;
  #stableOffset = 0;
  /** The offsets of the batches with erased records, from the batch of the previous record on. */
  #erased: { readonly from: number; readonly to: number }[] = [];
  /** The offsets of live records that the other side lacks, by the hash of their key. */
  readonly unmatched = new Map<string, number>();
  startOffset = 0;
  isAborted = false;

  constructor(cluster: RemoteCluster, at: PartitionName) {
    this.#cluster = cluster;
    this.#at = at;
  }

  /** The offset of the current record, or Infinity at the end. */
  get offset(): number {
    return this.#cursor?.offset ?? Number.POSITIVE_INFINITY;
  }

  get record(): RecordCursor {
    return this.#cursor as RecordCursor;
  }

  async offsetOf(which: 'start' | 'end' | 'stable'): Promise<number> {
    const offset = await this.#cluster.retry(() => this.#cluster.offsetOf(this.#at, which));
    if (which === 'stable') this.#stableOffset = offset;
    return offset;
  }

  /** Moves to the next record of the batch. If there is none, the caller must `advance`. */
  step(): boolean {
    while (this.#cursor?.next()) if (this.offset >= this.#fetchedFrom) return true;
    this.#cursor = undefined;
    return false;
  }

  /** Moves to the first record of the next batch. */
  async advance(): Promise<void> {
    this.#erased = this.#erased.slice(-1);
    while (this.#batches.length > 0 || (await this.#cluster.retry(() => this.#fetch()))) {
      const next = this.#batches.pop();
      if (!next) continue;
      if (next.header.attributes & ATTRIBUTE.erased)
        this.#erased.push({ from: next.header.baseOffset, to: lastOffsetOf(next.header) + 1 });
      this.isAborted = this.#aborted.has(next.header);
      if (next.header.attributes & ATTRIBUTE.control || next.header.recordCount === 0) continue;
      this.#cursor = await cursorOf(next);
      if (this.step()) return;
    }
  }

  /** The two sides erase removed jobs at different times. */
  hasErased(offset: number): boolean {
    const range = this.#erased[firstIndex(this.#erased, ({ to }) => to > offset)];
    return range !== undefined && range.from <= offset;
  }

  equals(other: LogReader): boolean {
    return isSameRecord(this.record, other.record);
  }

  /** Notes that the other side lacks the current record, unless compaction may remove it without a successor. */
  remember(): void {
    if (this.isAborted || !this.#cursor?.hasValue || !this.#cursor.hasKey) return;
    if (this.unmatched.set(this.#key(), this.offset).size > UNMATCHED_KEYS_MAX)
      throw new MirrorError(
        `more than ${UNMATCHED_KEYS_MAX} keys are compacted on only one side; try again later`,
      );
  }

  /** Forgets the unmatched records that the current one replaces. */
  supersede(other: LogReader): void {
    if (this.isAborted || this.unmatched.size + other.unmatched.size === 0) return;
    const key = this.#key();
    this.unmatched.delete(key);
    other.unmatched.delete(key);
  }

  #key(): string {
    const { bytes, keyStart, keyEnd } = this.record;
    return toBase64(nodeDigests.hash('sha256', bytes.subarray(keyStart, keyEnd)).subarray(0, 18));
  }

  /** Returns false at the end of the log. */
  async #fetch(): Promise<boolean> {
    const offset = this.#nextOffset;
    const fetched = await this.#cluster.fetchOne(
      { ...this.#at, offset, lastEpoch: -1 },
      { isCommitted: true, waitMs: offset < this.#stableOffset ? STORED_WAIT_MS : 0 },
    );
    this.#stableOffset = Math.max(this.#stableOffset, fetched.lastStableOffset);
    if (fetched.errorCode === ERROR_CODE.OFFSET_OUT_OF_RANGE) {
      this.startOffset = await this.offsetOf('start');
      this.#nextOffset = Math.max(offset, this.startOffset);
      if (this.startOffset > offset) return true;
    }
    this.#batches = [...batchesOf(succeeded(fetched).records)].reverse();
    this.#aborted = new AbortedBatches(
      (fetched.abortedTransactions ?? []).toSorted((a, b) => a.firstOffset - b.firstOffset),
    );
    this.#fetchedFrom = offset;
    const [last] = this.#batches;
    if (last) this.#nextOffset = lastOffsetOf(last.header) + 1;
    else if (offset < fetched.lastStableOffset)
      throw new KafkaError(
        'OFFSET_NOT_AVAILABLE',
        `${this.#cluster.address} returns no records at offset ${offset}`,
      );
    return last !== undefined;
  }
}
