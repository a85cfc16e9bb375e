/** Finds the records in the middle of a log that nobody needs any more: finished jobs, and removed dead letters. */

import type { MetadataImage, TopicImage } from '../../core/cluster/metadata/image.ts';
import type { LeaderClient } from '../../core/cluster/metadata/leader-client.ts';
import { lineageOf } from '../../core/cluster/metadata/lineage.ts';
import { asError } from '../../core/platform/as-error.ts';
import { readUtf8 } from '../../core/protocol/bytes/utf8.ts';
import { loadCodec } from '../../core/protocol/codecs/compression.ts';
import { ERROR_CODE, errorFor, KafkaError } from '../../core/protocol/errors/errors.ts';
import { AbortedBatches } from '../../core/protocol/reading/aborted-batches.ts';
import { verifyFetched } from '../../core/protocol/reading/verify-fetched.ts';
import {
  ATTRIBUTE,
  compressionOf,
  lastOffsetOf,
  readBatchHeader,
  splitBatches,
} from '../../core/protocol/records/record-batch.ts';
import type { RecordCursor } from '../../core/protocol/records/record-cursor.ts';
import { decodeRecords } from '../../core/protocol/records/record-decoder.ts';
import { continuedEnd } from '../../core/protocol/recovery/lineage.ts';
import type { ErasureRequest } from '../../core/storage/log/compaction/unwanted-records.ts';
import type { PartitionLog } from '../../core/storage/log/partition-log.ts';
import { neededByHeldCut } from '../../mirrors/metadata/sections/standby-cuts.ts';
import { queueOf } from '../metadata/queue-topics.ts';
import { sharePartitionOf } from '../metadata/sections/share-state.ts';
import { isFinished, lagOf } from '../metadata/share-ranges.ts';
import { parseRemovals, RemovedOffsets } from '../protocol/removed-offsets.ts';

const READ_COMMITTED = 1;
/** Different nodes date a dead letter and its removal. An unclean leader election takes longer than this. */
const CLOCK_SKEW_MS = 1_000;
const TIMESTAMP = { latest: -1, earliest: -2 };
const FETCH = { isolationLevel: READ_COMMITTED, maxWaitMs: 0, maxBytes: 2 ** 20, partitionMaxBytes: 2 ** 20 };
/** The start of a source's dead letter for a row. */
const ROW_LETTER = { pattern: /^\{"table":"(?:[^"\\]|\\.)*","op":"[cdru]"/, bytes: 1024 };

export interface Removal extends Omit<ErasureRequest, 'isCurrent'> {
  /** False while the promotion of a standby could still undo the removal. */
  isFinal(image: MetadataImage): boolean;
  /** True if the list of removed dead letters names records that are newer than the list. They stay. */
  readonly hasNewer?: boolean;
}

/** Returns the jobs that all of the groups have finished, although an earlier one is unfinished. */
export function finishedJobs(
  image: () => MetadataImage,
  log: PartitionLog,
  groups: readonly string[],
): Removal | undefined {
  const { topicId, partition } = log;
  const { index } = image();
  const statesNow = () =>
    groups.flatMap((group) => sharePartitionOf(image(), group, topicId, partition) ?? []);
  const states = statesNow();
  if (states.length < groups.length || states.every(({ ranges }) => ranges.length === 0)) return undefined;
  // After an unclean leader election, new jobs can reuse offsets that were finished under an earlier leader.
  const ends = states.map(({ leaderEpoch }) =>
    leaderEpoch >= 0 && leaderEpoch < log.latestEpoch
      ? log.endOffsetForEpoch(leaderEpoch).endOffset
      : log.logEndOffset,
  );
  return {
    fromOffset: Math.min(...states.map(({ startOffset }) => startOffset)),
    endOffset: Math.min(...ends),
    records: {
      // An offset reset may have revived a job since.
      has: ({ offset }) =>
        states.every((state) => isFinished(state, offset)) &&
        statesNow().every((state) => isFinished(state, offset)),
      versionIn(from, to) {
        const counts = states.map((state) => to - from - lagOf(state, from, to));
        return counts.includes(0) ? 0 : counts.reduce((sum, count) => sum + count);
      },
    },
    // A lapsed hold counts too: after a failover, this log continues as a copy of the standby's.
    isFinal: ({ standbys }) =>
      standbys.every((each) => !each.topics.has(topicId) || each.metadataIndex >= index),
  };
}

/** Adds the segments with aborted records to a removal. The cleaner drops those from every segment that it examines. */
export async function withAborted(
  log: PartitionLog,
  removal: Removal | undefined,
): Promise<Removal | undefined> {
  const { logStartOffset, lastStableOffset } = log;
  const aborted =
    logStartOffset < lastStableOffset ? await log.abortedBetween(logStartOffset, lastStableOffset) : [];
  if (aborted.length === 0) return removal;
  const { records, endOffset = 0 } = removal ?? {};
  return {
    fromOffset: 0,
    isFinal: () => true,
    ...removal,
    endOffset: lastStableOffset,
    records: {
      has: (record) => record.offset < endOffset && records?.has(record) === true,
      versionIn: (from, to) =>
        aborted.filter(({ firstOffset, lastOffset }) => firstOffset < to && lastOffset > from).length +
        (records && from < endOffset ? records.versionIn(from, Math.min(to, endOffset)) : 0),
    },
  };
}

/** True if the queue has finished jobs below `endOffset` that one of the groups has not. */
export function isKeptForOthers(
  image: MetadataImage,
  log: PartitionLog,
  queue: string,
  groups: readonly string[],
  endOffset: number,
): boolean {
  const stateOf = (group: string) => sharePartitionOf(image, group, log.topicId, log.partition);
  const own = stateOf(queue);
  if (!own) return false;
  const finished = [{ firstOffset: 0, lastOffset: own.startOffset - 1 }, ...own.ranges];
  return finished.some(({ firstOffset, lastOffset }) => {
    const [from, to] = [Math.max(firstOffset, log.logStartOffset), Math.min(lastOffset + 1, endOffset)];
    return (
      from < to &&
      isFinished(own, from) &&
      groups.map(stateOf).some((other) => !other || lagOf(other, from, to) > 0)
    );
  });
}

/** Returns the purged and redriven dead letters. @throws KafkaError */
export async function removedLetters(
  image: MetadataImage,
  leaders: LeaderClient,
  topic: TopicImage,
  log: PartitionLog,
): Promise<Removal | undefined> {
  const { partition, logEndOffset } = log;
  const list = image.topicByName(`${topic.name}.removed`);
  if (!list || list.isMirrored !== topic.isMirrored || hasUnknownList(image, topic)) return undefined;
  const last = await lastCommittedBatch(leaders, list);
  if (!last) return undefined;
  const { batch, committedMs } = last;
  const listOffset = lastOffsetOf(readBatchHeader(batch));
  const { topicId, partitions } = await removalsIn(batch);
  const removed = partitions[partition] ?? RemovedOffsets.NONE;
  const { floor } = removed;
  const countFrom = (offset: number) =>
    Math.max(0, floor - offset) + removed.countFrom(Math.max(floor, offset));
  const { origins } = lineageOf(image, topic.id);
  const isCopy = topic.isMirrored && topicId === image.mirrorTopics.get(topic.id)?.sourceTopicId;
  // The list may be that of a deleted topic of this name.
  const listedEnd =
    topicId === topic.id || isCopy ? logEndOffset : (continuedEnd(origins, topicId, partition) ?? 0);
  // After a truncation, new dead letters can reuse offsets that the list names.
  const newer = await log.offsetForTimestamp(committedMs + CLOCK_SKEW_MS);
  const endOffset = Math.min(listedEnd, newer?.offset ?? listedEnd);
  return {
    fromOffset: 0,
    endOffset,
    hasNewer: countFrom(endOffset) > countFrom(listedEnd),
    records: {
      has: ({ offset }) => removed.has(offset),
      versionIn: (from, to) => countFrom(from) - countFrom(to),
    },
    isFinal: (now) =>
      neededByHeldCut(now, list.id, 0) > listOffset &&
      now.standbys.every(
        ({ topics }) =>
          !topics.has(topic.id) || (topics.get(list.id)?.get(0)?.stableOffset ?? 0) > listOffset,
      ),
  };
}

/** True if the topic that clients use as the list of removed dead letters lacks the configs that mark it as one. */
export function hasUnknownList(image: MetadataImage, { name }: TopicImage): boolean {
  const list = image.topicByName(`${name}.removed`);
  return list !== undefined && `dlq.${queueOf(image, list)}` !== name;
}

/** True for the dead-letter topic of a source, if it has the default name. */
export const isSourceLetters = (image: MetadataImage, { name }: TopicImage): boolean =>
  name.endsWith('.dead-letters') && image.topicIds.has(name.replace(/dead-letters$/, 'source-state'));

/** Returns a source's dead letters of rows, whose original is in the database. That of an outbox message has no other copy. */
export function rejectedRows({ logEndOffset }: PartitionLog): Removal {
  const has = ({ hasValue, bytes, valueStart, valueEnd }: RecordCursor) =>
    hasValue &&
    ROW_LETTER.pattern.test(readUtf8(bytes, valueStart, Math.min(valueEnd, valueStart + ROW_LETTER.bytes)));
  return {
    fromOffset: 0,
    endOffset: logEndOffset,
    records: { has, versionIn: (from, to) => to - from },
    isFinal: () => true,
  };
}

async function removalsIn(batch: Uint8Array): Promise<ReturnType<typeof parseRemovals>> {
  try {
    await loadCodec(compressionOf(batch));
    return parseRemovals(decodeRecords(batch).at(-1)?.value ?? null);
  } catch (cause) {
    throw new KafkaError(
      'INVALID_RECORD',
      `the list of removed dead letters is invalid: ${asError(cause).name}`,
      { cause },
    );
  }
}

interface CommittedBatch {
  readonly batch: Uint8Array;
  /** The later of the batch's timestamp and that of its marker, because the client's clock may be behind. */
  committedMs: number;
}

/** Searches backwards. The batch normally precedes the final marker. */
async function lastCommittedBatch(
  leaders: LeaderClient,
  { id: topicId, name }: TopicImage,
): Promise<CommittedBatch | undefined> {
  const offsetOf = async (timestamp: number) =>
    checked(await leaders.listOffset(topicId, 0, timestamp, READ_COMMITTED)).offset;
  const [start, end] = [await offsetOf(TIMESTAMP.earliest), await offsetOf(TIMESTAMP.latest)];
  let last: CommittedBatch | undefined;
  for (let from = end, step = 2; !last && from > start; step *= 4) {
    from = Math.max(start, end - step);
    for (let offset = from; offset < end;) {
      const read = { topicId, partition: 0, offset, lastFetchedEpoch: -1 };
      const { responses } = await leaders.fetch(leaders.leaderOf(topicId, 0), [read], FETCH);
      const { records, abortedTransactions } = checked(responses[0]?.partitions[0]);
      verifyFetched(records ?? [], `${name}-0`);
      const aborted = new AbortedBatches(
        (abortedTransactions ?? []).toSorted((a, b) => a.firstOffset - b.firstOffset),
      );
      for (const batch of (records ?? []).flatMap(splitBatches)) {
        const header = readBatchHeader(batch);
        if (!aborted.has(header) && header.recordCount > 0 && (header.attributes & ATTRIBUTE.control) === 0)
          last = { batch: new Uint8Array(batch), committedMs: header.maxTimestamp };
        else if (
          last &&
          header.attributes & ATTRIBUTE.control &&
          header.baseOffset === lastOffsetOf(readBatchHeader(last.batch)) + 1
        )
          last.committedMs = Math.max(last.committedMs, header.maxTimestamp);
        offset = lastOffsetOf(header) + 1;
      }
      if (offset <= read.offset) throw new KafkaError('OFFSET_NOT_AVAILABLE');
    }
  }
  return last;
}

function checked<Result extends { readonly errorCode: number }>(result: Result | undefined): Result {
  if (result?.errorCode !== ERROR_CODE.NONE)
    throw errorFor(result?.errorCode ?? ERROR_CODE.UNKNOWN_SERVER_ERROR);
  return result;
}
