/**
 * Reads the log for a share partition. Records are selected and locked in one synchronous step from cached
 * batches, so concurrent fetches cannot race. A miss that needs the disk wakes the fetches when it is loaded.
 */

import { assert } from '../../core/platform/assert.ts';
import type { Timers } from '../../core/platform/ports.ts';
import { sleep } from '../../core/platform/time/retry.ts';
import { hasCodec, loadCodec } from '../../core/protocol/codecs/compression.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import { compressionOf, readBatchHeader } from '../../core/protocol/records/record-batch.ts';
import type { AbortedTransaction } from '../../core/storage/log/producers/transactions.ts';
import type { FetchedRecords, ReplicaLog } from '../../core/storage/replication/types.ts';
import type { OffsetRange } from '../metadata/share-ranges.ts';
import { CachedBatch, type ReadRules } from './cached-batch.ts';
import { byOffset, indexAt, NO_KEY } from './range-list.ts';
import type { RecordSource, Run } from './selection.ts';

const SEQUENTIAL_READ_BYTES = 512 * 2 ** 10;
/** Retries are scattered over the log, so reading far ahead of one would be wasted. */
const RANDOM_READ_BYTES = 32 * 2 ** 10;
const PARTITION_BYTES_MAX = 8 * 2 ** 20;
/** The heap that a cached batch occupies besides its bytes. */
const BATCH_OVERHEAD_BYTES = 300;
/** One selection yields to the event loop after it has loaded or decompressed this much. */
const SELECTION_BYTES_MAX = 4 * 2 ** 20;

/** The memory of all batch caches on a node. */
export interface CacheBudget {
  readonly bytesMax: number;
  /** Invariant: the sum of the sizes of `caches`. */
  bytes: number;
  /** The caches that are not empty, the least recently loaded first. */
  readonly caches: Set<BatchCache>;
}

/** Returns the offset up to which a group may read. */
export const readableEndOf = (log: ReplicaLog, { isReadCommitted }: ReadRules): number =>
  isReadCommitted ? log.lastStableOffset : log.highWatermark;

/** Reads batches from `offset` on. The result is a promise only if the disk is involved or a codec must be loaded. */
export function readBatches(
  log: ReplicaLog,
  offset: number,
  bytesMax: number,
  rules: ReadRules,
  onGrown: (bytes: number) => void = () => {},
): CachedBatch[] | Promise<CachedBatch[]> {
  const parse = ({ records }: FetchedRecords, aborted: readonly AbortedTransaction[]) => {
    const abortedUntil = new Map<number, number>();
    let begun = 0;
    return records.map((bytes) => {
      const header = readBatchHeader(bytes);
      for (let next = aborted[begun]; next && next.firstOffset <= header.baseOffset; next = aborted[++begun])
        abortedUntil.set(next.producerId, next.lastOffset);
      const isAborted = header.baseOffset < (abortedUntil.get(header.producerId) ?? 0);
      return new CachedBatch(bytes, header, isAborted, rules, onGrown);
    });
  };
  const withAborted = (found: FetchedRecords) => {
    const aborted = rules.isReadCommitted ? log.abortedBetween(offset, found.nextOffset) : [];
    return aborted instanceof Promise ? aborted.then((all) => parse(found, all)) : parse(found, aborted);
  };
  // A new leader may not have seen a produced batch with the codec yet.
  const withCodecs = (found: FetchedRecords) => {
    const missing = found.records.map(compressionOf).filter((id) => !hasCodec(id));
    if (missing.length === 0) return withAborted(found);
    return Promise.all([...new Set(missing)].map(loadCodec)).then(() => withAborted(found));
  };
  const read = log.read(offset, bytesMax, readableEndOf(log, rules));
  return read instanceof Promise ? read.then(withCodecs) : withCodecs(read);
}

const REMOTE_RETRY_MS = 500;

/** The batches that one share partition has read recently. */
export class BatchCache {
  readonly log: ReplicaLog;
  readonly rules: ReadRules;
  /** All bytes that were ever added, as a measure of work. */
  addedBytes = 0;
  /** True while a read waits for the disk. */
  isLoading = false;
  readonly #budget: CacheBudget;
  readonly #timers: Timers;
  readonly #onLoaded: () => void;
  #batches: CachedBatch[] = [];
  #bytes = 0;
  #readEndOffset = 0;
  #failure: unknown;

  constructor(log: ReplicaLog, rules: ReadRules, budget: CacheBudget, timers: Timers, onLoaded: () => void) {
    this.#timers = timers;
    this.log = log;
    this.rules = rules;
    this.#budget = budget;
    this.#onLoaded = onLoaded;
  }

  /**
   * Returns the batch that contains `offset`, or undefined if it is not readable yet or is being loaded.
   * @throws KafkaError if the log cannot be read
   */
  batchAt(offset: number): CachedBatch | undefined {
    const cached = this.#cached(offset);
    if (cached || this.isLoading || offset >= readableEndOf(this.log, this.rules)) return cached;
    const failure = this.#failure;
    this.#failure = undefined;
    if (failure) throw failure;
    // A key at the end of the log can have its turn while the backlog before it is read in order.
    const earlierBytes = (this.rules.isFair && this.#cached(offset - 1) ? 8 : 1) * RANDOM_READ_BYTES;
    const bytesMax = offset >= this.#readEndOffset ? SEQUENTIAL_READ_BYTES : earlierBytes;
    const read = readBatches(this.log, offset, bytesMax, this.rules, this.#grow);
    if (read instanceof Promise) void this.#load(read);
    else this.#add(read);
    return this.#cached(offset);
  }

  /** Frees the cached batches. */
  clear(): void {
    this.#budget.bytes -= this.#bytes;
    this.#budget.caches.delete(this);
    assert(this.#budget.bytes >= 0, 'a cache frees only the bytes that it added to the budget');
    this.#batches = [];
    this.#bytes = 0;
  }

  /** Frees the cached batches if all of them end before `offset`. */
  clearIfBefore(offset: number): void {
    if (this.#bytes > 0 && this.#readEndOffset <= offset) this.clear();
  }

  #cached(offset: number): CachedBatch | undefined {
    const batch = this.#batches[indexAt(this.#batches, offset)];
    return batch && batch.firstOffset <= offset ? batch : undefined;
  }

  async #load(read: Promise<CachedBatch[]>): Promise<void> {
    this.isLoading = true;
    try {
      this.#add(await read);
    } catch (error) {
      const code = error instanceof KafkaError ? error.code : undefined;
      // Members see an outage of tiered storage as latency, and keep receiving from their other partitions.
      if (code === 'REPLICA_NOT_AVAILABLE') await sleep(this.#timers, REMOTE_RETRY_MS);
      // If retention deleted the records during the read, the next selection skips them.
      else if (code !== 'OFFSET_OUT_OF_RANGE') this.#failure = error;
    }
    this.isLoading = false;
    this.#onLoaded();
  }

  #add(batches: readonly CachedBatch[]): void {
    const [first, last] = [batches[0], batches.at(-1)];
    if (!first || !last) return;
    // Keys that take turns are read at many places, so they may use most of the node's budget.
    if (this.#bytes > (this.rules.isFair ? 0.75 * this.#budget.bytesMax : PARTITION_BYTES_MAX)) this.clear();
    // Each of these scattered reads would retain a buffer of 256 KiB or more, however little it has returned.
    if (this.rules.isFair) for (const batch of batches) batch.detach();
    const from = indexAt(this.#batches, first.firstOffset);
    let to = from;
    while ((this.#batches[to]?.firstOffset ?? Number.POSITIVE_INFINITY) <= last.lastOffset) to++;
    this.#batches.splice(from, to - from, ...batches);
    this.#readEndOffset = Math.max(this.#readEndOffset, last.lastOffset + 1);
    this.#grow(batches.reduce((sum, batch) => sum + batch.sizeBytes + BATCH_OVERHEAD_BYTES, 0));
  }

  readonly #grow = (bytes: number): void => {
    const budget = this.#budget;
    budget.caches.delete(this);
    for (const cache of budget.caches) {
      if (budget.bytes + bytes <= budget.bytesMax) break;
      cache.clear();
    }
    if (this.#bytes > budget.bytesMax) this.clear();
    budget.caches.add(this);
    budget.bytes += bytes;
    this.#bytes += bytes;
    this.addedBytes += bytes;
  };
}

/** Collects the batches of one partition for one response. */
export class ResponseBatches implements RecordSource {
  /** The size of the collected batches before trimming. */
  bytes = 0;
  /** Set if the selection stopped although the log has more records. */
  stoppedBy: 'size' | 'disk' | 'work' | undefined;
  readonly #cache: BatchCache;
  readonly #bytesMax: number;
  readonly #isFirst: boolean;
  readonly #addedBytesMax: number;
  readonly #batches: CachedBatch[] = [];
  readonly #taken = new Map<CachedBatch, OffsetRange[]>();
  #current: CachedBatch | undefined;

  /** The first batch of a response may exceed `bytesMax`, so that a consumer always makes progress (KIP-74). */
  constructor(cache: BatchCache, bytesMax: number, isFirst: boolean) {
    this.#cache = cache;
    this.#bytesMax = bytesMax;
    this.#isFirst = isFirst;
    this.#addedBytesMax = cache.addedBytes + SELECTION_BYTES_MAX;
  }

  runAt(offset: number): Run | undefined {
    const { logStartOffset } = this.#cache.log;
    if (offset >= logStartOffset) return this.#batchAt(offset)?.runAt(offset);
    return { lastOffset: logStartOffset - 1, hasRecords: false, key: NO_KEY, attempts: 0 };
  }

  take(firstOffset: number, lastOffset: number): number | undefined {
    const batch = this.#batchAt(firstOffset);
    if (!batch) return undefined;
    const range = { firstOffset, lastOffset: Math.min(lastOffset, batch.lastOffset) };
    const taken = this.#taken.get(batch);
    if (taken) {
      taken.push(range);
      return range.lastOffset;
    }
    const index = indexAt(this.#batches, batch.firstOffset);
    // Compaction merges batches, so one that was read later can overlap an earlier one.
    const overlaps = (this.#batches[index]?.firstOffset ?? Number.POSITIVE_INFINITY) <= batch.lastOffset;
    if (overlaps || (this.bytes + batch.sizeBytes > this.#bytesMax && (this.bytes > 0 || !this.#isFirst))) {
      this.stoppedBy = 'size';
      return undefined;
    }
    this.#batches.splice(index, 0, batch);
    this.#taken.set(batch, [range]);
    this.bytes += batch.sizeBytes;
    return range.lastOffset;
  }

  /** Returns the batches to send. */
  records(): Uint8Array[] {
    return this.#batches.map((batch) => batch.containing((this.#taken.get(batch) ?? []).sort(byOffset)));
  }

  #batchAt(offset: number): CachedBatch | undefined {
    if (this.#current && this.#current.firstOffset <= offset && offset <= this.#current.lastOffset)
      return this.#current;
    if (this.#cache.addedBytes > this.#addedBytesMax) {
      this.stoppedBy = 'work';
      return undefined;
    }
    this.#current = this.#cache.batchAt(offset);
    if (!this.#current && this.#cache.isLoading) this.stoppedBy = 'disk';
    return this.#current;
  }
}
