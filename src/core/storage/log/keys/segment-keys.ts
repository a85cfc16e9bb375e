/** The key index of one segment: a chain of runs that covers its records from the first one on, without gaps. */

import { firstIndex } from '../../../platform/binary-search.ts';
import { registerTwin } from '../../../platform/process/twin-classes.ts';
import type { Slabs } from '../../../platform/slabs.ts';
import {
  ATTRIBUTE,
  lastOffsetOf,
  type RecordBatchHeader,
  readBatchHeader,
} from '../../../protocol/records/record-batch.ts';
import { scanBatches } from '../recovery/batch-scan.ts';
import { Interrupted } from '../segments/segment-walk.ts';
import type { EntryBuffer } from './entry-buffer.ts';
import { openBatch, readable } from './key-scan.ts';
import type { BatchMark, KeyRun, RunRange } from './run.ts';
import { chooseMerge, mergeRuns } from './run-merge.ts';
import type { RunStore } from './run-store.ts';
import { RunWriter } from './run-writer.ts';

/** The bytes of the log that one step reads. */
export const STEP_BYTES = 2 ** 20;
/** A step ends with the batch that brings its decompressed size to this. */
const STEP_WORK_BYTES = 2 * STEP_BYTES;

export interface SegmentKeysHost {
  readonly store: RunStore;
  readonly slabs: Slabs;
  /** Lets the node serve requests. */
  yieldTurn(): Promise<void>;
  /** True if the log is closed, or the node is shutting down. */
  isStopped(): boolean;
}

/** The part of a segment's file that may be indexed. */
export interface IndexSource {
  readonly endOffset: number;
  readonly sizeBytes: number;
  /** False for a closed segment, whose runs would otherwise use memory for as long as it exists. */
  readonly mayStayInMemory: boolean;
  read(position: number, length: number, into: Uint8Array): Promise<Uint8Array>;
}

/** The segment has an invalid batch at `offset`. */
export class InvalidBatch extends Error {
  readonly offset: number;

  constructor(offset: number) {
    super(`the segment is corrupt at offset ${offset}`);
    this.offset = offset;
  }
}
registerTwin('InvalidBatch', InvalidBatch);

const markOf = (header: RecordBatchHeader, position: number): BatchMark => ({
  position,
  sizeBytes: header.sizeBytes,
  baseOffset: header.baseOffset,
  endOffset: lastOffsetOf(header) + 1,
  leaderEpoch: header.partitionLeaderEpoch,
  crc: header.crc,
});

export const isMarkOf = (mark: BatchMark, header: RecordBatchHeader): boolean =>
  Object.entries(markOf(header, mark.position)).every(
    ([field, value]) => mark[field as keyof BatchMark] === value,
  );

export class SegmentKeys {
  readonly baseOffset: number;
  runs: readonly KeyRun[] = [];
  readonly #host: SegmentKeysHost;
  /** Incremented whenever runs are dropped, so that a step in progress does not extend the shorter chain. */
  #generation = 0;
  readonly #merging = new Set<KeyRun>();

  constructor(baseOffset: number, host: SegmentKeysHost) {
    this.baseOffset = baseOffset;
    this.#host = host;
  }

  /** The records below this offset are indexed. */
  get endOffset(): number {
    return this.runs.at(-1)?.footer.toOffset ?? this.baseOffset;
  }

  /** The batch at which indexing continues. */
  get next(): { readonly position: number; readonly offset: number } {
    const last = this.runs.at(-1)?.footer.lastBatch;
    if (last === undefined) return { position: 0, offset: this.baseOffset };
    return this.endOffset < last.endOffset
      ? { position: last.position, offset: last.baseOffset }
      : { position: last.position + last.sizeBytes, offset: last.endOffset };
  }

  get isMerging(): boolean {
    return this.#merging.size > 0;
  }

  /** The only run, if it is in memory. Merging it alone writes it to a file. */
  get unwritten(): readonly KeyRun[] | undefined {
    return this.runs.length === 1 && this.runs[0]?.isInMemory && !this.isMerging ? this.runs : undefined;
  }

  runAt(offset: number): KeyRun | undefined {
    return this.runs[firstIndex(this.runs, ({ footer }) => footer.toOffset > offset)];
  }

  /** Drops the first run that is stale, and all later runs. */
  dropFrom(isStale: (run: KeyRun) => boolean): void {
    const index = this.runs.findIndex(isStale);
    this.#generation++;
    if (index < 0) return;
    for (const run of this.runs.slice(index)) run.release();
    this.runs = this.runs.slice(0, index);
  }

  /**
   * Indexes the next batches, and returns the bytes that it processed. That is 0 if the next batch does not end within
   * the source. Only one step may run at a time.
   */
  async step(source: IndexSource, buffer: EntryBuffer): Promise<number> {
    const { slabs } = this.#host;
    const { position, offset } = this.next;
    const generation = this.#generation;
    for (let wantedBytes = STEP_BYTES; ;) {
      const length = Math.min(wantedBytes, source.sizeBytes - position);
      const slab = slabs.acquire(length);
      try {
        const bytes = await source.read(position, length, slab);
        this.#check(generation);
        const batches: Uint8Array[] = [];
        const scan = scanBatches(bytes, offset, (header, at) => {
          if (lastOffsetOf(header) < source.endOffset)
            batches.push(bytes.subarray(at, at + header.sizeBytes));
        });
        if (batches.length > 0) return await this.add(batches, buffer, source.mayStayInMemory);
        if (scan.consumedBytes > 0) return 0;
        if (scan.stop === 'broken' || scan.neededBytes <= length || length < wantedBytes)
          throw new InvalidBatch(offset);
        wantedBytes = scan.neededBytes;
      } finally {
        slabs.release(slab);
      }
    }
  }

  /** Indexes valid batches from `next` on, as many as one step allows, and returns the bytes processed. */
  async add(batches: readonly Uint8Array[], buffer: EntryBuffer, mayStayInMemory = false): Promise<number> {
    const generation = this.#generation;
    const { baseOffset } = this;
    const start = this.next.position;
    const budget = { workBytes: STEP_WORK_BYTES };
    const addRun = async (toOffset: number, lastBatch: BatchMark) => {
      const range = {
        baseOffset,
        fromOffset: this.endOffset,
        toOffset,
        fromPosition: this.next.position,
        lastBatch,
      };
      await this.#addRun(range, buffer, mayStayInMemory, generation);
    };
    let at = 0;
    for (const batch of batches) {
      const header = readBatchHeader(batch);
      const position = start + at;
      at += header.sizeBytes;
      budget.workBytes -= header.sizeBytes;
      if ((header.attributes & ATTRIBUTE.control) === 0) {
        const cursor = await openBatch(batch, header, budget);
        const fromOffset = this.endOffset;
        while (!readable(header, () => buffer.addRecords(cursor, position, baseOffset, fromOffset))) {
          await addRun(cursor.offset + 1, markOf(header, position));
          await this.#host.yieldTurn();
        }
      }
      if (budget.workBytes > 0 && batch !== batches.at(-1)) continue;
      const mark = markOf(header, position);
      if (this.endOffset < mark.endOffset) await addRun(mark.endOffset, mark);
      break;
    }
    return STEP_WORK_BYTES - budget.workBytes;
  }

  /** Returns neighboring runs that are due to be merged, and that no merge is reading. */
  mergeDue(ratio: number, bytesMax = Number.POSITIVE_INFINITY): readonly KeyRun[] | undefined {
    let bytes = 0;
    const isExcluded = (run: KeyRun) => {
      bytes += run.sizeBytes;
      return bytes > bytesMax || this.#merging.has(run);
    };
    const free = this.runs.slice(this.runs.findLastIndex(isExcluded) + 1);
    const range = chooseMerge(
      free.map(({ sizeBytes }) => sizeBytes),
      ratio,
    );
    return range && free.slice(...range);
  }

  /** Replaces neighboring runs with one. `pause` is called between the parts of the work. */
  async merge(runs: readonly KeyRun[], mayStayInMemory: boolean, pause: () => Promise<void>): Promise<void> {
    const { store, slabs } = this.#host;
    const [first, last] = [runs[0] as KeyRun, runs.at(-1) as KeyRun];
    const { toOffset, lastBatch } = last.footer;
    const check = () => {
      if (last.isReleased || this.#host.isStopped()) throw new Interrupted();
    };
    for (const run of runs) this.#merging.add(run);
    try {
      const merged = await store.create(first.footer.fromOffset, mayStayInMemory, async (sink) => {
        const writer = new RunWriter(sink, slabs);
        await mergeRuns(runs, writer, slabs, () => pause().then(check));
        return writer.finish({ ...first.footer, toOffset, lastBatch });
      });
      if (last.isReleased) return merged.release();
      this.runs = this.runs.toSpliced(this.runs.indexOf(first), runs.length, merged);
      for (const run of runs) run.release();
    } catch (error) {
      check();
      throw error;
    } finally {
      for (const run of runs) this.#merging.delete(run);
    }
  }

  async #addRun(
    range: RunRange,
    buffer: EntryBuffer,
    mayStayInMemory: boolean,
    generation: number,
  ): Promise<void> {
    this.#check(generation);
    const run = await this.#host.store.create(range.fromOffset, mayStayInMemory, async (sink) => {
      const writer = new RunWriter(sink, this.#host.slabs);
      await buffer.writeTo(writer);
      return writer.finish(range);
    });
    buffer.clear();
    if (generation === this.#generation) this.runs = [...this.runs, run];
    else run.release();
    this.#check(generation);
  }

  #check(generation: number): void {
    if (generation !== this.#generation || this.#host.isStopped()) throw new Interrupted();
  }
}
