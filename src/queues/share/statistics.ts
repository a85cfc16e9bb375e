/** Counts the unfinished records of share partitions, for the admin API and the metrics. */

import type { Sample } from '../../core/platform/ports.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import { countOffsets, type OffsetGaps } from '../../core/protocol/recovery/offset-gaps.ts';
import type { ReplicaLog } from '../../core/storage/replication/types.ts';
import { readableEndOf, readBatches } from './batch-cache.ts';
import type { ReadRules } from './cached-batch.ts';
import { SHARE_METRICS } from './metrics.ts';
import { isUntouched, type RangeList, sizeOf, UNSCANNED } from './range-list.ts';

const READ_BYTES = 16 * 2 ** 10;
/** Bounds the search for the oldest record among transaction markers and aborted records. */
const READS_MAX = 16;
/** The number of unread ranges whose records are counted in the log. Smaller ones are counted by their offsets. */
const COUNTED_RANGES_MAX = 16;

/** The unfinished records of one group in one partition. */
export interface ShareStatistics {
  readonly startOffset: number;
  /** The counts cover the records below this offset. */
  readonly endOffset: number;
  /** The sum of `waiting`, `running` and `retrying`. */
  readonly lag: number;
  /** Records that wait for a member or for their key. */
  readonly waiting: number;
  /** Records that a member or an open transaction holds. */
  readonly running: number;
  /** Failed records that wait for their backoff or for the dead-letter topic. */
  readonly retrying: number;
  /** The timestamp of the batch with the oldest unfinished record, or -1. */
  readonly oldestTimestamp: number;
}

/** A group's view of a partition. `ranges` is undefined if the group has not fetched from it yet. */
export interface Backlog {
  readonly groupId: string;
  readonly topic: string;
  readonly log: ReplicaLog;
  readonly rules: ReadRules;
  readonly gaps?: OffsetGaps;
  readonly ranges: RangeList | undefined;
}

/** Computes the statistics. `countUnread` counts the records between two offsets. */
export async function statisticsOf(
  { log, rules, ranges }: Backlog,
  jobTimeMs: number,
  countUnread: (from: number, to: number) => Promise<number> | number,
  findOldest: typeof timestampFrom = timestampFrom,
): Promise<ShareStatistics> {
  let [waiting, running, retrying] = [ranges?.parked.size ?? 0, 0, 0];
  const unfinished = ranges?.items.filter(({ state }) => state !== 'finished') ?? [];
  for (const range of unfinished) {
    if (range.holder || range.transaction) running += sizeOf(range);
    else if (range.state === 'archiving' || range.retryAtMs > jobTimeMs) retrying += sizeOf(range);
    else waiting += sizeOf(range) - (range.backlog?.gaps ?? 0);
  }
  // Cancelling a job puts the offsets before it into a range without reading them, so some may be markers.
  const unread = unfinished
    .filter((range) => range.key === UNSCANNED && !range.backlog && isUntouched(range))
    .sort((a, b) => sizeOf(b) - sizeOf(a))
    .slice(0, COUNTED_RANGES_MAX)
    .map(({ firstOffset, lastOffset }) => [firstOffset, lastOffset + 1] as const);
  const unreadOffset = Math.max(ranges?.endOffset ?? 0, log.logStartOffset);
  const startOffset = Math.min(
    unfinished[0]?.firstOffset ?? unreadOffset,
    ranges?.parked.next(0) ?? unreadOffset,
  );
  const endOffset = readableEndOf(log, rules);
  const oldestTimestamp = await findOldest(log, rules, startOffset);
  if (oldestTimestamp !== undefined && endOffset > unreadOffset)
    waiting += await countUnread(unreadOffset, endOffset);
  for (const [from, to] of unread) waiting -= to - from - (await countUnread(from, to));
  const lag = waiting + running + retrying;
  return {
    startOffset,
    endOffset: Math.max(endOffset, unreadOffset),
    lag,
    waiting,
    running,
    retrying,
    oldestTimestamp: oldestTimestamp ?? -1,
  };
}

/** Reports the gauges of each group and topic. Unread records are counted by their offsets, to spare the disk. */
export async function sampleBacklogs(
  backlogs: readonly Backlog[],
  now: { readonly wallMs: number; readonly jobTimeMs: number },
  sample: Sample,
): Promise<void> {
  const topics = new Map<string, { backlog: Backlog; partitions: ShareStatistics[] }>();
  for (const backlog of backlogs) {
    const key = `${backlog.topic} ${backlog.groupId}`;
    const topic = topics.get(key) ?? { backlog, partitions: [] };
    try {
      topic.partitions.push(
        await statisticsOf(
          backlog,
          now.jobTimeMs,
          (from, to) => countOffsets(backlog.gaps, from, to),
          (_log, _rules, offset) => timestampForScrape(backlog, offset),
        ),
      );
      topics.set(key, topic);
    } catch (error) {
      // A log that was deleted or went offline during the scrape must not fail the other metrics.
      if (!(error instanceof KafkaError)) throw error;
    }
  }
  for (const { backlog, partitions } of topics.values()) {
    for (const state of ['waiting', 'running', 'retrying'] as const) {
      const count = partitions.reduce((sum, each) => sum + each[state], 0);
      sample(SHARE_METRICS.records, count, backlog.groupId, backlog.topic, state);
    }
    const ages = partitions.map(({ oldestTimestamp }) =>
      oldestTimestamp < 0 ? 0 : now.wallMs - oldestTimestamp,
    );
    sample(SHARE_METRICS.oldestAge, Math.max(0, ...ages) / 1000, backlog.groupId, backlog.topic);
  }
}

/** The timestamps last read from tiered storage, by log and group. */
const remoteTimestamps = new WeakMap<
  ReplicaLog,
  Map<string, { timestamp: number | undefined; isLoading: boolean }>
>();

/**
 * Like `timestampFrom`, but never waits for tiered storage, because an outage would then block the metrics that
 * report it. The timestamp of a tiered record is the one that the previous scrape requested.
 */
async function timestampForScrape(
  { log, rules, groupId }: Backlog,
  offset: number,
): Promise<number | undefined> {
  if (Math.max(offset, log.logStartOffset) >= log.localLogStartOffset) {
    remoteTimestamps.get(log)?.delete(groupId);
    return timestampFrom(log, rules, offset);
  }
  const known = remoteTimestamps.get(log)?.get(groupId) ?? { timestamp: -1, isLoading: false };
  remoteTimestamps.set(log, (remoteTimestamps.get(log) ?? new Map()).set(groupId, known));
  if (!known.isLoading) {
    known.isLoading = true;
    // The remote reader logs and counts a failure.
    void timestampFrom(log, rules, offset)
      .catch(() => known.timestamp)
      .then((timestamp) => Object.assign(known, { timestamp, isLoading: false }));
  }
  return known.timestamp;
}

async function timestampFrom(
  log: ReplicaLog,
  rules: ReadRules,
  fromOffset: number,
): Promise<number | undefined> {
  let offset = fromOffset;
  for (let reads = 1; offset < readableEndOf(log, rules); reads++) {
    const batches = await readBatches(log, Math.max(offset, log.logStartOffset), READ_BYTES, rules);
    const batch = batches.find(({ isSkipped }) => !isSkipped) ?? batches.at(-1);
    if (!batch?.isSkipped || reads === READS_MAX) return batch?.timestamp;
    offset = batch.lastOffset + 1;
  }
  return undefined;
}
