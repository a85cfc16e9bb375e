/**
 * Lets readers that follow each other through a segment share one read from the disk, and its verification.
 *
 * A checksum vouches only for the copy that it was computed from. Bytes that are read from the disk again are therefore
 * verified again, and only verified batches that have stayed in memory are shared. Keeping every read would push a
 * single reader's buffers out of the CPU's cache, so batches are kept only once two recent reads have overlapped.
 */

import type { Slabs } from '../../../platform/slabs.ts';
import { readInt64 } from '../../../protocol/bytes/bytes.ts';
import { FIELD } from '../../../protocol/records/record-batch.ts';
import type { FetchedRecords } from '../log-state.ts';
import type { Segment } from '../segments/segment.ts';

const READS_MAX = 128;

/** A segment at one time. `generation` grows with every truncation of it or of its log. */
interface Source {
  readonly segment: Segment;
  readonly generation: number;
}

interface Read extends Source {
  readonly offset: number;
  readonly nextOffset: number;
  readonly bufferBytes: number;
  /** The batches, if they are kept. The last one holds their slab. */
  readonly batches: readonly Uint8Array[];
  /** True if another reader has wanted some of the same records. */
  isShared: boolean;
}

export class SharedReads {
  readonly #slabs: Slabs;
  readonly #bytesMax: number;
  /** The recent reads from the disk, oldest first. */
  readonly #reads: Read[] = [];
  #bytes = 0;
  #wasUsed = false;

  constructor(slabs: Slabs, bytesMax: number) {
    this.#bytesMax = bytesMax;
    this.#slabs = slabs;
  }

  /** Returns the kept batches from the one that contains `offset`, unless the disk would return many more. */
  find(source: Source, offset: number, bytesMax: number, endOffset: number): FetchedRecords | undefined {
    let read: Read | undefined;
    for (const each of this.#reads)
      if (
        each.batches.length > 0 &&
        overlaps(each, source, offset, offset + 1) &&
        each.nextOffset > (read?.nextOffset ?? 0)
      )
        read = each;
    const held = read?.batches.at(-1);
    if (!read || !held) return undefined;
    const records: Uint8Array[] = [];
    let nextOffset = offset;
    let bytes = 0;
    for (const [index, batch] of read.batches.entries()) {
      const following = read.batches[index + 1];
      const batchEnd = following ? readInt64(following, FIELD.baseOffset) : read.nextOffset;
      if (batchEnd <= offset) continue;
      bytes += batch.length;
      if (batchEnd > endOffset || (records.length > 0 && bytes > bytesMax)) break;
      records.push(batch);
      nextOffset = batchEnd;
    }
    // A short response could make a fetch wait for its `minBytes`, although the log has more records.
    const hasMore =
      nextOffset === read.nextOffset && nextOffset < Math.min(endOffset, source.segment.endOffset);
    if ((hasMore && bytes < bytesMax / 2) || records.length === 0) return undefined;
    read.isShared = true;
    this.#wasUsed = true;
    records.push(this.#slabs.share(held, records.pop()));
    return { records, nextOffset };
  }

  /** Notes a read of verified batches from the disk. Call it before the reader can release their slab. */
  add(source: Source, offset: number, { records, nextOffset }: FetchedRecords): void {
    const last = records.at(-1);
    if (!last) return;
    const bufferBytes = last.buffer.byteLength;
    if (bufferBytes > this.#bytesMax / 4) return;
    const isShared = this.#reads.some((each) => overlaps(each, source, offset, nextOffset));
    const hasFollower =
      isShared || this.#reads.some((each) => each.isShared && each.segment === source.segment);
    const batches = hasFollower ? records.with(-1, this.#slabs.share(last)) : [];
    const { segment, generation } = source;
    this.#reads.push({ segment, generation, offset, nextOffset, bufferBytes, batches, isShared });
    this.#wasUsed = true;
    this.#bytes += bufferBytes;
    while (this.#reads.length > READS_MAX || this.#bytes > this.#bytesMax) this.#dropOldest();
  }

  /** Frees all memory if nothing was read since the previous call. */
  clearIfIdle(): void {
    while (!this.#wasUsed && this.#reads.length > 0) this.#dropOldest();
    this.#wasUsed = false;
  }

  #dropOldest(): void {
    const { bufferBytes, batches } = this.#reads.shift() as Read;
    const held = batches.at(-1);
    this.#bytes -= bufferBytes;
    if (held) this.#slabs.release(held);
  }
}

const overlaps = (read: Read, { segment, generation }: Source, offset: number, nextOffset: number): boolean =>
  read.segment === segment &&
  read.generation === generation &&
  read.offset < nextOffset &&
  offset < read.nextOffset;
