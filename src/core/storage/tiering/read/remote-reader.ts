/** Reads tiered segments in ranges, through one cache that all partitions of a node share. */

import { firstIndex } from '../../../platform/binary-search.ts';
import { silentMeter } from '../../../platform/metrics/silent-meter.ts';
import type { Logger, Meter } from '../../../platform/ports.ts';
import { lastOffsetOf, readBatchHeader, splitBatches } from '../../../protocol/records/record-batch.ts';
import type { FetchedRecords } from '../../log/log-state.ts';
import type { AbortedTransaction } from '../../log/producers/transactions.ts';
import {
  firstRecordSince,
  loadCodecFor,
  type TimestampedOffset,
} from '../../log/reading/timestamp-search.ts';
import type { Block, SegmentFooter } from '../../log/segment-object/footer.ts';
import {
  type BlockRange,
  footerBytesEstimate,
  rangesOf,
  readFooter,
  type SegmentRef,
  verifiedBlock,
} from '../../log/segment-object/reader.ts';
import { isStoreError, ObjectStoreError, type ReadableObjectStore } from '../../object-store/object-store.ts';
import { REMOTE_READ_METRICS as METRICS } from './metrics.ts';
import { type Loadable, ReadCache } from './read-cache.ts';

/** The defaults of `tieredStorage.cacheBytesMax` and `tieredStorage.readsMax`. */
export const REMOTE_READ_DEFAULTS = { cacheBytesMax: 256 * 1024 * 1024, readsMax: 10 } as const;

/** Each request costs the SDK about 4 ms of CPU, so ranges of 4 MiB would need a third more CPU per GB. */
const RANGE_BYTES_MAX = 8 * 1024 * 1024;
/** The number of ranges that must fit into the cache, in total and for each partition that is being read. */
const CACHED_RANGES_MIN = 32;
const CACHED_RANGES_PER_PARTITION = 4;
/** A partition counts as being read until this many reads of other partitions have followed. */
const RECENT_READS = 1024;
const RANGES_AHEAD = 4;
const WAITING_PER_READ = 100;
/** The approximate memory of a cache entry or a producer, and of any other row of a footer. */
const ENTRY_BYTES = 500;
const ROW_BYTES = 100;

interface RemoteReaderOptions {
  readonly store: ReadableObjectStore;
  /** Receives a line for each failure, so it should be rate-limited. */
  readonly logger: Logger;
  readonly meter?: Meter | undefined;
  readonly cacheBytesMax?: number | undefined;
  readonly readsMax?: number | undefined;
}

interface Layout {
  readonly footer: SegmentFooter;
  /** The blocks in ranges of `rangeBytes`. */
  ranges: readonly BlockRange[];
  rangeBytes: number;
}

/** Reads fail with `ObjectStoreError`. A download continues if its caller stops waiting, and is cached. */
export class RemoteReader {
  readonly #store: ReadableObjectStore;
  readonly #logger: Logger;
  readonly #meter: Meter;
  readonly #cache: ReadCache;
  readonly #cacheBytesMax: number;
  /** The number of the latest read of each partition, oldest first. */
  readonly #recent = new Map<string, number>();
  #reads = 0;
  readonly #waitingMax: number;
  readonly #downloads = new Set<AbortController>();
  #isClosed = false;

  constructor({
    store,
    logger,
    meter = silentMeter,
    cacheBytesMax = REMOTE_READ_DEFAULTS.cacheBytesMax,
    readsMax = REMOTE_READ_DEFAULTS.readsMax,
  }: RemoteReaderOptions) {
    this.#store = store;
    this.#logger = logger;
    this.#meter = meter;
    this.#cache = new ReadCache(cacheBytesMax, readsMax);
    this.#cacheBytesMax = cacheBytesMax;
    this.#waitingMax = readsMax * WAITING_PER_READ;
    meter.onScrape((sample) => {
      sample(METRICS.cache, this.#cache.bytes);
      sample(METRICS.waiting, this.#cache.waiting);
    });
  }

  /** Returns the index and the log state of a segment. */
  async footer(ref: SegmentRef): Promise<SegmentFooter> {
    return (await this.#get(ref, this.#layout(ref))).footer;
  }

  /**
   * Returns batches from the one that contains `offset`, as far as they start below `endOffset`. The first
   * batch may exceed `bytesMax` (KIP-74). `next` is the following segment, for reading ahead.
   */
  async read(
    ref: SegmentRef,
    offset: number,
    bytesMax: number,
    endOffset: number,
    next?: SegmentRef,
  ): Promise<FetchedRecords> {
    const end = Math.min(endOffset, ref.endOffset);
    if (offset >= end) return { records: [], nextOffset: offset };
    this.#noteRead(ref);
    const ranges = this.#rangesIn(await this.#get(ref, this.#layout(ref)));
    const index = firstIndex(ranges, (range) => (range.blocks[0] as Block).baseOffset > offset) - 1;
    const range = ranges[index];
    if (!range) throw new RangeError(`offset ${offset} is before the segment ${ref.name}`);
    const item = this.#range(ref, range);
    // A single small read, such as a page of the console, is not worth reading ahead for.
    const isSequential = this.#cache.has(item.key) || bytesMax >= range.length;
    const download = this.#get(ref, item);
    if (isSequential) this.#readAhead(ref, ranges.slice(index + 1, index + 1 + RANGES_AHEAD), next);
    const bytes = await download;

    const records: Uint8Array[] = [];
    let [nextOffset, room] = [offset, bytesMax];
    try {
      for (const batch of this.#batches(ref, range, bytes, offset)) {
        const lastOffset = lastOffsetOf(readBatchHeader(batch));
        if (lastOffset < offset) continue;
        if (records.length > 0 && batch.length > room) break;
        records.push(batch);
        [nextOffset, room] = [lastOffset + 1, room - batch.length];
        if (nextOffset >= end) break;
      }
    } catch (error) {
      // The batches before a corrupt block stay readable. The next read reports it.
      if (records.length === 0) throw error;
    }
    return { records, nextOffset };
  }

  /** Returns the aborted transactions that overlap the offsets from `from` up to, but excluding, `to`. */
  async abortedBetween(ref: SegmentRef, from: number, to: number): Promise<AbortedTransaction[]> {
    const { aborted } = await this.footer(ref);
    const end = Math.min(to, ref.endOffset);
    return aborted.filter(({ firstOffset, lastOffset }) => lastOffset >= from && firstOffset < end);
  }

  /** Returns the first record between the two offsets whose timestamp is at least `timestamp`. */
  async firstSince(
    ref: SegmentRef,
    timestamp: number,
    startOffset: number,
    endOffset = ref.endOffset,
  ): Promise<TimestampedOffset | undefined> {
    const end = Math.min(endOffset, ref.endOffset);
    for (const block of (await this.footer(ref)).blocks) {
      if (block.baseOffset >= end) break;
      if (block.endOffset <= startOffset || block.maxTimestamp < timestamp) continue;
      const range = { position: block.position, length: block.sizeBytes, blocks: [block] };
      const bytes = await this.#get(ref, this.#range(ref, range));
      for (const batch of this.#batches(ref, range, bytes, startOffset)) {
        await loadCodecFor(batch, timestamp);
        const found = firstRecordSince(batch, timestamp, startOffset);
        if (found) return found.offset < end ? found : undefined;
      }
    }
    return undefined;
  }

  /** Cancels all downloads. The store stays open. */
  close(): void {
    this.#isClosed = true;
    for (const download of this.#downloads) download.abort();
  }

  /** Yields the batches of a range, starting with the block that contains `offset`. */
  *#batches(ref: SegmentRef, range: BlockRange, bytes: Uint8Array, offset: number): Generator<Uint8Array> {
    try {
      for (const block of range.blocks)
        if (block.endOffset > offset) yield* splitBatches(verifiedBlock(ref.name, range, bytes, block));
    } catch (error) {
      // The bytes may have been corrupted in transit, or an operator may repair the object.
      this.#cache.evict(this.#range(ref, range).key);
      throw this.#report(error);
    }
  }

  #noteRead({ name }: SegmentRef): void {
    const partition = name.slice(0, name.lastIndexOf('/') + 1);
    this.#recent.delete(partition);
    this.#recent.set(partition, ++this.#reads);
    const [oldest] = this.#recent;
    if (oldest && oldest[1] <= this.#reads - RECENT_READS) this.#recent.delete(oldest[0]);
  }

  /**
   * Ranges shrink as more partitions are read, because readers would otherwise evict each other's ranges
   * before using them. A new size invalidates the cached ranges, so it changes only by powers of two.
   */
  #rangesIn(layout: Layout): readonly BlockRange[] {
    const needed = Math.max(CACHED_RANGES_MIN, CACHED_RANGES_PER_PARTITION * this.#recent.size);
    const rangeBytes = Math.min(RANGE_BYTES_MAX, this.#cacheBytesMax / 2 ** Math.ceil(Math.log2(needed)));
    if (layout.rangeBytes !== rangeBytes) layout.ranges = rangesOf(layout.footer.blocks, rangeBytes);
    layout.rangeBytes = rangeBytes;
    return layout.ranges;
  }

  #readAhead(ref: SegmentRef, ranges: readonly BlockRange[], next: SegmentRef | undefined): void {
    for (const range of ranges) this.#cache.prefetch(this.#range(ref, range));
    if (!next || ranges.length === RANGES_AHEAD) return;
    const layout = this.#cache.prefetch(this.#layout(next));
    if (layout)
      this.#readAhead(next, this.#rangesIn(layout).slice(0, RANGES_AHEAD - ranges.length), undefined);
  }

  #get<Value>({ name }: SegmentRef, item: Loadable<Value>): Promise<Value> {
    if (this.#cache.waiting < this.#waitingMax || this.#cache.has(item.key)) return this.#cache.get(item);
    const message = `${this.#waitingMax} reads are waiting for the object store; retry later, or raise tieredStorage.readsMax`;
    return Promise.reject(this.#report(new ObjectStoreError('unavailable', name, message)));
  }

  #layout(ref: SegmentRef): Loadable<Layout> {
    return {
      key: ref.name,
      bytes: footerBytesEstimate(ref),
      load: async () => {
        const footer = await this.#download((signal) => readFooter(this.#store, ref, { signal }));
        return { footer, ranges: [], rangeBytes: 0 };
      },
      bytesOf: ({ footer: { blocks, aborted, epochs, producers = [] } }) =>
        ENTRY_BYTES * (1 + producers.length) + ROW_BYTES * (blocks.length + aborted.length + epochs.length),
    };
  }

  #range({ name }: SegmentRef, range: BlockRange): Loadable<Uint8Array> {
    return {
      key: `${name} ${range.position} ${range.length}`,
      bytes: Math.max(ENTRY_BYTES, range.length),
      load: async () => {
        const bytes = await this.#download((signal) => this.#store.get(name, { range, signal }));
        this.#meter.counter(METRICS.bytes).add(bytes.length);
        return bytes;
      },
    };
  }

  async #download<Value>(request: (signal: AbortSignal) => Promise<Value>): Promise<Value> {
    const [download, start] = [new AbortController(), this.#meter.now()];
    if (this.#isClosed) download.abort();
    this.#downloads.add(download);
    try {
      return await request(download.signal);
    } catch (error) {
      throw this.#report(error);
    } finally {
      this.#downloads.delete(download);
      this.#meter.histogram(METRICS.seconds).observe(this.#meter.now() - start);
    }
  }

  #report(error: unknown): unknown {
    if (this.#isClosed || !isStoreError(error)) return error;
    const { kind, objectName: object, message } = error;
    this.#meter.counter(METRICS.errors, kind).add();
    // A rate-limited logger truncates long text, and the name would crowd out the cause.
    const fields = { object, kind, reason: message.replace(` ${object}`, '') };
    this.#logger[kind === 'corrupt' ? 'error' : 'warn'](fields, 'A tiered segment could not be read');
    return error;
  }
}
