/**
 * Makes a corrupt log valid again if no other replica can replace it. It rewrites the corrupt segment of a closed
 * log with every batch that is intact, and with empty batches for the rest. Each such range becomes a gap.
 */

import { isPadding } from '../../../platform/disk/blocks.ts';
import { DiskError, type DiskFile } from '../../../platform/ports.ts';
import { readInt32, readUint32, writeInt32 } from '../../../protocol/bytes/bytes.ts';
import { crc32c } from '../../../protocol/bytes/crc32c.ts';
import type { Gap } from '../../../protocol/errors/corrupt-records.ts';
import {
  ATTRIBUTE,
  FIELD,
  RECORD_BATCH_HEADER_BYTES,
  RECORD_BATCH_MAGIC,
  readBatchHeader,
  stampBatch,
} from '../../../protocol/records/record-batch.ts';
import { SegmentSwap } from '../compaction/segment-swap.ts';
import { isUnreadable, syncFile } from '../files/file-helpers.ts';
import { type LogFiles, pathOf } from '../files/log-files.ts';
import type { EpochStart } from '../leader-epochs.ts';
import type { LogContext } from '../log-context.ts';
import { findValidBatch, scanBatches } from '../recovery/batch-scan.ts';
import { emptyBatch, ORIGINAL_SUFFIX, writeGap } from './gaps.ts';

const CHUNK_BYTES = 2 ** 20;
/** The search for the next valid batch uses windows of twice this size, so it finds any batch up to this size. */
const SEARCH_BYTES = 16 * 2 ** 20;
const BLOCK_BYTES = 4096;
const MARKER_BYTES = 78;
/** A larger record count in a corrupt header is not believed. */
const RECORDS_MAX = 2 ** 20;

/** What is known about a log that has failed. */
export interface FailedLog {
  readonly logStartOffset: number;
  /** The offset at which the corruption was found. */
  readonly validOffset: number;
  /** The end of the log. If recovery found the corruption, `epochs` end here and the files may continue. */
  readonly logEndOffset: number;
  /** Set if recovery found the corruption: the offset that the log is known to have reached. */
  readonly requiredOffset: number | undefined;
  readonly epochs: readonly EpochStart[];
  /** The partition's current leader epoch, which no valid batch exceeds. */
  readonly leaderEpoch: number;
}

/** Rewrites the segment that contains `log.validOffset`, and returns its gaps. @throws DiskError */
export async function salvageLog(context: LogContext, files: LogFiles, log: FailedLog): Promise<Gap[]> {
  const { disk, pool, freeSpace } = context;
  const { directory } = files;
  const { segments } = await files.list();
  const existing = segments.findLast((base) => base <= Math.max(log.validOffset, log.logStartOffset));
  const baseOffset = existing ?? log.logStartOffset;
  const sizeBytes = existing === undefined ? 0 : await files.sizeOf(baseOffset);
  if (!(await freeSpace.hasRoomFor(sizeBytes)))
    throw new DiskError('ENOSPC', directory, `the disk has no room for a copy of ${sizeBytes} bytes`);
  const nextBase = segments.find((base) => base > baseOffset);
  const written = `${directory}/salvage.tmp`;
  const output = await disk.open(written, { create: true });
  const salvage = new SegmentSalvage(files, output, log, { baseOffset, sizeBytes, nextBase });
  try {
    await output.truncate(0);
    await salvage.run();
    await syncFile(output);
  } catch (error) {
    await disk.remove(written);
    throw error;
  } finally {
    await output.close();
  }
  const { gaps, offset } = salvage;
  // The gaps are durable before the empty batches, which readers would otherwise skip unnoticed.
  for (const gap of gaps) await writeGap(disk, directory, gap, 'gap');
  // The segment checkpoint and the key index refer to positions in the old file.
  for (const name of await disk.readDir(directory))
    if (name.endsWith('.keys')) await disk.remove(`${directory}/${name}`);
  await files.removeCheckpoint();
  const swap = new SegmentSwap(disk, pool, directory, baseOffset, offset);
  await disk.rename(written, swap.written);
  await swap.commit();
  if (existing !== undefined && gaps[0])
    await disk.rename(
      pathOf(directory, baseOffset, '.log'),
      pathOf(directory, baseOffset, `-${gaps[0].baseOffset}${ORIGINAL_SUFFIX}`),
    );
  await swap.finish();
  return gaps;
}

interface Source {
  readonly baseOffset: number;
  readonly sizeBytes: number;
  /** The base offset of the next segment, if there is one. */
  readonly nextBase: number | undefined;
}

class SegmentSalvage {
  readonly gaps: Gap[] = [];
  /** The offset at which the output ends. */
  offset: number;
  readonly #files: LogFiles;
  readonly #output: DiskFile;
  readonly #log: FailedLog;
  readonly #source: Source;
  /** The end offset of the segment, unless it is the last one and recovery has not reached its end. */
  readonly #endOffset: number | undefined;
  #position = 0;
  #writtenBytes = 0;
  /** The leader epoch of the last batch. */
  #epoch: number;

  constructor(files: LogFiles, output: DiskFile, log: FailedLog, source: Source) {
    this.#files = files;
    this.#output = output;
    this.#log = log;
    this.#source = source;
    this.offset = source.baseOffset;
    this.#endOffset = source.nextBase ?? (log.requiredOffset === undefined ? log.logEndOffset : undefined);
    this.#epoch = log.epochs.findLast(({ startOffset }) => startOffset < source.baseOffset)?.epoch ?? 0;
  }

  async run(): Promise<void> {
    const { sizeBytes } = this.#source;
    for (;;) {
      await this.#copyValid();
      if (this.offset >= (this.#endOffset ?? Number.POSITIVE_INFINITY)) return;
      const head = await this.#read(this.#position, MARKER_BYTES);
      if (await this.#restoreMarker(head)) continue;
      const next = await this.#findNext(head);
      const endOffset = next?.offset ?? this.#endOffset ?? this.#guessEnd(head);
      if (endOffset > this.offset) await this.#skipTo(endOffset, head);
      else {
        // Recovery decides whether these bytes are an interrupted write.
        const tail = await this.#read(this.#position, Math.min(SEARCH_BYTES, sizeBytes - this.#position));
        if (!isPadding(tail, this.#position)) await this.#write(tail);
      }
      if (!next) return;
      this.#position = next.position;
    }
  }

  /** Copies batches up to the first invalid one. Their checksums omit the leader epoch, so that is corrected. */
  async #copyValid(): Promise<void> {
    for (let length = CHUNK_BYTES; ;) {
      const bytes = await this.#read(this.#position, length);
      const scan = scanBatches(bytes, this.offset, ({ baseOffset, partitionLeaderEpoch }, at) =>
        stampBatch(bytes, at, baseOffset, this.#epochAt(baseOffset, partitionLeaderEpoch)),
      );
      await this.#write(bytes.subarray(0, scan.consumedBytes));
      this.#position += scan.consumedBytes;
      this.offset = scan.nextOffset;
      if (scan.stop === 'broken' || scan.neededBytes > this.#source.sizeBytes - this.#position) return;
      length = Math.max(CHUNK_BYTES, scan.neededBytes);
    }
  }

  /**
   * Restores a transaction marker with one corrupt byte. Without its marker, a transaction would stay open, or
   * share the outcome of the producer's next one. In so few bytes, the checksum identifies the change.
   */
  async #restoreMarker(head: Uint8Array): Promise<boolean> {
    if (head.length < MARKER_BYTES) return false;
    const marker = new Uint8Array(head);
    writeInt32(marker, FIELD.length, MARKER_BYTES - FIELD.partitionLeaderEpoch);
    marker[FIELD.magic] = RECORD_BATCH_MAGIC;
    const isValid = () =>
      ((marker[FIELD.attributes + 1] ?? 0) & ATTRIBUTE.control) !== 0 &&
      crc32c(marker, FIELD.attributes, MARKER_BYTES) === readUint32(marker, FIELD.crc);
    for (let at = FIELD.crc; at < MARKER_BYTES && !isValid(); at++)
      for (let change = 255; change >= 0 && !isValid(); change--) marker[at] = (head[at] ?? 0) ^ change;
    if (!isValid()) return false;
    stampBatch(
      marker,
      0,
      this.offset,
      this.#epochAt(this.offset, readInt32(head, FIELD.partitionLeaderEpoch)),
    );
    await this.#write(marker);
    this.#position += MARKER_BYTES;
    this.offset += 1;
    return true;
  }

  /** Finds the first valid batch after the invalid one. */
  async #findNext(head: Uint8Array): Promise<{ position: number; offset: number } | undefined> {
    const endOffset = this.#endOffset ?? Number.POSITIVE_INFINITY;
    const search = async (position: number, isExact: boolean) => {
      const bytes = await this.#read(position, isExact ? SEARCH_BYTES : 2 * SEARCH_BYTES);
      for (let at = -1; ;) {
        at = findValidBatch(bytes, at + 1, this.offset);
        if (at < 0 || (isExact && at > 0)) return undefined;
        const { baseOffset: offset } = readBatchHeader(bytes, at);
        if (offset < endOffset) return { position: position + at, offset };
      }
    };
    // The length is usually intact. It leads past record values that happen to contain a batch.
    const length = head.length < FIELD.partitionLeaderEpoch ? 0 : readInt32(head, FIELD.length);
    const declared = this.#position + FIELD.partitionLeaderEpoch + length;
    let found = length > 0 ? await search(declared, true) : undefined;
    // If the declared end is a later batch than the next one, the length itself is corrupt.
    if (found && !this.#claimedEnds(head).includes(found.offset)) found = undefined;
    for (
      let position = this.#position + 1;
      !found && position < this.#source.sizeBytes;
      position += SEARCH_BYTES
    )
      found = await search(position, false);
    return found;
  }

  /** Returns the end offsets that the two counts in a corrupt header suggest. */
  #claimedEnds(head: Uint8Array): number[] {
    if (head.length < RECORD_BATCH_HEADER_BYTES) return [];
    return [readInt32(head, FIELD.lastOffsetDelta) + 1, readInt32(head, FIELD.recordCount)]
      .filter((count) => count > 0 && count <= RECORDS_MAX)
      .map((count) => this.offset + count);
  }

  /** Estimates where a log ended whose last batches are lost. Too high is harmless, too low would reuse offsets. */
  #guessEnd(head: Uint8Array): number {
    const { requiredOffset = 0, validOffset } = this.#log;
    if (this.offset >= requiredOffset && this.offset > validOffset) return this.offset;
    const claimed = this.#claimedEnds(head);
    if (claimed.includes(requiredOffset)) return requiredOffset;
    return Math.max(this.offset + 1, requiredOffset, ...claimed);
  }

  async #skipTo(endOffset: number, head: Uint8Array): Promise<void> {
    this.gaps.push({ baseOffset: this.offset, endOffset });
    const claimed =
      head.length < RECORD_BATCH_HEADER_BYTES ? -1 : readInt32(head, FIELD.partitionLeaderEpoch);
    // A batch belongs to one leader epoch.
    const starts = this.#log.epochs.map(({ startOffset }) => startOffset);
    for (const end of [...starts.filter((start) => start > this.offset && start < endOffset), endOffset]) {
      await this.#write(
        emptyBatch({ baseOffset: this.offset, endOffset: end }, this.#epochAt(this.offset, claimed)),
      );
      this.offset = end;
    }
  }

  /** Returns the epoch of the next batch: by the log's history as far as it is known, or else as it is claimed. */
  #epochAt(offset: number, claimed: number): number {
    const { epochs, logEndOffset, leaderEpoch } = this.#log;
    const known = epochs.findLast(({ startOffset }) => startOffset <= offset);
    const isKnown = known && known.epoch <= leaderEpoch && (offset < logEndOffset || known !== epochs.at(-1));
    if (isKnown) this.#epoch = known.epoch;
    else if (claimed > this.#epoch && claimed <= leaderEpoch) this.#epoch = claimed;
    return this.#epoch;
  }

  /** Reads zeros in place of the blocks that the disk cannot read. */
  async #read(position: number, lengthMax: number): Promise<Uint8Array> {
    const length = Math.min(lengthMax, this.#source.sizeBytes - position);
    if (length <= 0) return new Uint8Array(0);
    try {
      return await this.#files.read(this.#source.baseOffset, position, length);
    } catch (error) {
      if (!isUnreadable(error)) throw error;
    }
    const bytes = new Uint8Array(length);
    const firstBlock = Math.floor(position / BLOCK_BYTES);
    const blocks = Math.ceil((position + length) / BLOCK_BYTES) - firstBlock;
    if (blocks === 1) return bytes;
    const half = (firstBlock + Math.floor(blocks / 2)) * BLOCK_BYTES - position;
    bytes.set(await this.#read(position, half));
    bytes.set(await this.#read(position + half, length - half), half);
    return bytes;
  }

  async #write(bytes: Uint8Array): Promise<void> {
    if (bytes.length > 0) await this.#output.write(this.#writtenBytes, [bytes]);
    this.#writtenBytes += bytes.length;
  }
}
