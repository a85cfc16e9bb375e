/**
 * Counts the committed records in an offset range. Subtracting the offsets is not enough for a queue, because
 * transaction markers and aborted records occupy offsets too, and every delayed job and dead letter is written in
 * a transaction.
 */

import { firstIndex } from '../../../platform/binary-search.ts';
import {
  ATTRIBUTE,
  lastOffsetOf,
  readBatchHeader,
  splitBatches,
} from '../../../protocol/records/record-batch.ts';
import { countOffsets, type OffsetGaps } from '../../../protocol/recovery/offset-gaps.ts';
import type { PartitionLog } from '../partition-log.ts';

interface Batches {
  readonly records: readonly Uint8Array[];
  readonly nextOffset: number;
}

export interface CountedLog
  extends Pick<PartitionLog, 'abortedBetween' | 'logStartOffset' | 'lastStableOffset' | 'latestEpoch'> {
  readonly config: { readonly isCompacted: boolean };
  read(offset: number, bytesMax: number, endOffset: number): Batches | Promise<Batches>;
}

export interface RecordCount {
  readonly count: number;
  /** False if part of the range was estimated by its offsets. The count is then an upper bound. */
  readonly isExact: boolean;
}

/** The number of records from offset `from` up to, but excluding, offset `to`. */
interface Span {
  readonly from: number;
  readonly to: number;
  readonly count: number;
}

const READ_BYTES = 256 * 1024;
/** Bounds the cost of one call. The next call continues where this one stopped. */
const READS_MAX = 64;

/** The spans that were counted before, sorted and disjoint. There is about one per `READ_BYTES` of the log. */
const caches = new WeakMap<CountedLog, { readonly epoch: number; readonly spans: Span[] }>();

/**
 * Counts the records that a `read_committed` consumer would get from offset `from` up to, but excluding, `to`.
 * The count of a compacted log is never exact.
 */
export async function countRecords(
  log: CountedLog,
  from: number,
  to: number,
  gaps?: OffsetGaps,
): Promise<RecordCount> {
  const spans = spansOf(log);
  const end = Math.min(to, log.lastStableOffset);
  let count = 0;
  let reads = 0;
  for (let offset = Math.max(from, log.logStartOffset); offset < end;) {
    let span = spans[indexAfter(spans, offset)];
    if (span?.from !== offset || span.to > end) {
      if (log.config.isCompacted || reads++ === READS_MAX)
        return { count: count + countOffsets(gaps, offset, end), isExact: false };
      // Stop at the next boundary of a cached span, so that the following spans can be reused.
      const boundary = span === undefined ? end : span.from > offset ? span.from : span.to;
      span = await readSpan(log, offset, Math.min(boundary, end));
      // The last span is not cached, because polling a growing log would fill the cache with tiny spans.
      if (span.to < end) remember(spans, span);
    }
    count += span.count;
    offset = Math.max(span.to, log.logStartOffset);
  }
  return { count, isExact: true };
}

function spansOf(log: CountedLog): Span[] {
  let cache = caches.get(log);
  // An unclean leader election can replace committed records, and compaction removes them.
  if (cache?.epoch !== log.latestEpoch || log.config.isCompacted) {
    cache = { epoch: log.latestEpoch, spans: [] };
    caches.set(log, cache);
  }
  cache.spans.splice(0, indexAfter(cache.spans, log.logStartOffset));
  return cache.spans;
}

/** Returns the index of the first span that ends after `offset`. */
function indexAfter(spans: readonly Span[], offset: number): number {
  return firstIndex(spans, ({ to }) => to > offset);
}

function remember(spans: Span[], span: Span): void {
  const index = indexAfter(spans, span.from);
  if (span.to <= (spans[index]?.from ?? span.to)) spans.splice(index, 0, span);
}

async function readSpan(log: CountedLog, from: number, limit: number): Promise<Span> {
  // The log returns whole batches only, and `limit` may lie inside one.
  const { records, nextOffset } = await log.read(from, READ_BYTES, log.lastStableOffset);
  const to = Math.min(nextOffset, limit);
  if (to <= from) return { from, to: limit, count: 0 };
  const aborted = await log.abortedBetween(from, to);
  const abortedUntil = new Map<number, number>();
  let begun = 0;
  let count = 0;
  for (const batch of records.flatMap(splitBatches)) {
    const header = readBatchHeader(batch);
    const { baseOffset, producerId, attributes } = header;
    for (let next = aborted[begun]; next && next.firstOffset <= baseOffset; next = aborted[++begun])
      abortedUntil.set(next.producerId, next.lastOffset);
    if ((attributes & ATTRIBUTE.control) !== 0 || baseOffset < (abortedUntil.get(producerId) ?? 0)) continue;
    // In a restored log, empty batches take the place of markers and aborted records.
    // Erased records count, because callers subtract the removed offsets themselves.
    if (header.recordCount === 0 && (attributes & ATTRIBUTE.erased) === 0) continue;
    count += Math.max(0, Math.min(lastOffsetOf(header) + 1, to) - Math.max(baseOffset, from));
  }
  return { from, to, count };
}
