/** Names, reads and writes the files in one partition directory, through the `Disk` interface. */

import type { Disk } from '../../../platform/ports.ts';
import {
  decodeEpochs,
  decodeProducers,
  encodeEpochs,
  type ProducerSnapshot,
} from '../checkpoints/checkpoint-format.ts';
import { decodeSegmentCheckpoint, type SegmentCheckpoint } from '../checkpoints/segment-checkpoint.ts';
import { type GapFiles, gapsIn } from '../corruption/gaps.ts';
import type { SegmentOverlay } from '../journal/overlay.ts';
import type { EpochStart } from '../leader-epochs.ts';
import type { Segment } from '../segments/segment.ts';
import { type EncodedIndex, SegmentIndex } from '../segments/segment-index.ts';
import { readChecked, syncFile, writeAtomically, writeReplacing, writeSynced } from './file-helpers.ts';
import type { FilePool } from './file-pool.ts';

const EPOCHS_FILE = 'leader-epoch-checkpoint';
const CHECKPOINT_FILE = 'segment-checkpoint';
const OFFSET_DIGITS = 20;
const FIRST_SEGMENT = `${'0'.repeat(OFFSET_DIGITS)}.log`;

const PURGED_SUFFIX = '.purged';

/**
 * The ways to write batches to a segment: without fsync (`unsynced`), with fsync (`synced`), or `direct`,
 * which is fsynced, bypasses the page cache and leaves padding after the last batch.
 */
export type WriteMode = 'unsynced' | 'synced' | 'direct';

export interface DirectoryListing {
  /** Base offsets of the segments, ascending. */
  readonly segments: number[];
  /** Offsets of the producer snapshots, ascending. */
  readonly snapshots: number[];
  readonly hasEpochs: boolean;
  readonly hasCheckpoint: boolean;
  readonly hasKeyFiles: boolean;
  readonly gaps: GapFiles;
  /** See `LogState.purgedOffset`. */
  readonly purgedOffset: number;
  /** True if a crash left temporary files or an unfinished segment swap or shift. */
  readonly isUnfinished: boolean;
  /** True if the directory has any file but the segment at offset 0. */
  readonly hasLaterFiles: boolean;
}

/** The bytes that the journal holds for a log. */
export interface JournaledBytes {
  overlay(): SegmentOverlay | undefined;
  /** Drops the overlay, because its segment is about to be deleted. */
  discard(): Promise<void>;
}

export class LogFiles {
  readonly directory: string;
  readonly #disk: Disk;
  readonly #pool: FilePool;
  readonly #journaled: JournaledBytes | undefined;
  /** Caches the path of the last segment used, because most writes go to the same segment. */
  #lastSegment = { baseOffset: -1, path: '' };

  /** With `journaled`, segments read as if the journal had been written back. */
  constructor(disk: Disk, pool: FilePool, directory: string, journaled?: JournaledBytes) {
    this.#journaled = journaled;
    this.#disk = disk;
    this.#pool = pool;
    this.directory = directory;
  }

  async list(): Promise<DirectoryListing> {
    const names = await this.#disk.readDir(this.directory);
    return {
      segments: offsetsIn(names, '.log'),
      snapshots: offsetsIn(names, '.snapshot'),
      hasEpochs: names.includes(EPOCHS_FILE),
      hasCheckpoint: names.includes(CHECKPOINT_FILE),
      hasKeyFiles: names.some((name) => name.endsWith('.keys')),
      gaps: gapsIn(names),
      purgedOffset: offsetsIn(names, PURGED_SUFFIX).at(-1) ?? 0,
      isUnfinished: names.some((name) => /\.(tmp|swap|shift)$/.test(name)),
      hasLaterFiles: names.some((name) => name !== FIRST_SEGMENT),
    };
  }

  /** Deletes the temporary files left by a crash. Never call it on an open log, which may be writing one. */
  async removeTemporaryFiles(): Promise<void> {
    const names = await this.#disk.readDir(this.directory);
    for (const name of names) if (name.endsWith('.tmp')) await this.#disk.remove(`${this.directory}/${name}`);
  }

  syncDirectory(): Promise<void> {
    return this.#disk.syncDir(this.directory);
  }

  /** Fsyncs the parent directory, which makes the partition directory's entry durable. */
  syncParent(): Promise<void> {
    return this.#disk.syncDir(this.directory.slice(0, this.directory.lastIndexOf('/')));
  }

  async sizeOf(baseOffset: number): Promise<number> {
    const journaledEnd = this.#overlayOf(baseOffset)?.endPosition ?? 0;
    return Math.max(
      journaledEnd,
      await this.#pool.use(this.#segmentPath(baseOffset), {}, (file) => file.size()),
    );
  }

  read(
    baseOffset: number,
    position: number,
    length: number,
    into?: Uint8Array,
    mode?: 'cached',
  ): Promise<Uint8Array> {
    const readFile = () =>
      this.#pool.use(this.#segmentPath(baseOffset), {}, (file) => file.read(position, length, into, mode));
    return this.#overlayOf(baseOffset)?.read(position, length, readFile, into) ?? readFile();
  }

  /** Like `DiskFile.tryRead`. */
  tryRead(baseOffset: number, position: number, into: Uint8Array): boolean {
    const isInFile = position + into.length <= (this.#overlayOf(baseOffset)?.position ?? Infinity);
    return isInFile && this.#pool.tryRead(this.#segmentPath(baseOffset), position, into);
  }

  write(baseOffset: number, position: number, parts: readonly Uint8Array[], mode: WriteMode): Promise<void> {
    const durable = mode !== 'unsynced';
    return this.#pool.use(this.#segmentPath(baseOffset), { create: true, durable }, (file) =>
      durable
        ? writeSynced(file, position, parts, mode === 'direct' ? mode : undefined)
        : file.write(position, parts),
    );
  }

  sync(baseOffset: number): Promise<void> {
    return this.#pool.use(this.#segmentPath(baseOffset), {}, syncFile);
  }

  /** Truncates a segment file and fsyncs it. */
  truncate(baseOffset: number, length: number): Promise<void> {
    return this.#pool.use(this.#segmentPath(baseOffset), { create: true }, async (file) => {
      // The size can be right in the page cache alone, if the fsync of an earlier truncation failed.
      if ((await file.size()) >= length) await file.truncate(length);
      await syncFile(file);
    });
  }

  /** Deletes a segment and its indexes. In-flight reads complete on their open descriptor. */
  async removeSegment(baseOffset: number): Promise<void> {
    const path = this.#segmentPath(baseOffset);
    if (this.#overlayOf(baseOffset)) await this.#journaled?.discard();
    await this.#disk.remove(path);
    // Close the cached file descriptor only after the deletion. If it were closed first, a concurrent read
    // could reopen the old file, and a new segment with the same name would then write to the deleted file.
    this.#pool.forget(path);
    await this.removeIndex(baseOffset);
  }

  async removeIndex(baseOffset: number): Promise<void> {
    await this.#disk.remove(this.#path(baseOffset, '.index'));
    await this.#disk.remove(this.#path(baseOffset, '.timeindex'));
  }

  /**
   * Writes both index files of a closed segment. They are checksummed and can be rebuilt, so they are not
   * fsynced.
   */
  async writeIndex(baseOffset: number, { offsets, timestamps }: EncodedIndex): Promise<void> {
    await writeReplacing(this.#disk, this.#path(baseOffset, '.index'), offsets, { sync: false });
    await writeReplacing(this.#disk, this.#path(baseOffset, '.timeindex'), timestamps, { sync: false });
  }

  /** Loads a segment's index. Returns `undefined` if the files are missing, corrupt or stale. */
  async readIndex(segment: Segment, intervalBytes: number): Promise<SegmentIndex | undefined> {
    const { baseOffset, endOffset, sizeBytes } = segment;
    const [offsets, timestamps] = await Promise.all([
      readChecked(this.#disk, this.#path(baseOffset, '.index')),
      readChecked(this.#disk, this.#path(baseOffset, '.timeindex')),
    ]);
    if (offsets === undefined || timestamps === undefined) return undefined;
    return SegmentIndex.decode(offsets, timestamps, { baseOffset, endOffset, sizeBytes, intervalBytes });
  }

  /**
   * Durably writes a producer snapshot. Once the segments before `offset` are deleted, it is the only record
   * of their producers.
   */
  writeSnapshot(offset: number, bytes: Uint8Array): Promise<void> {
    const name = this.#path(offset, '.snapshot').slice(this.directory.length + 1);
    return writeAtomically(this.#disk, this.directory, name, bytes);
  }

  async readSnapshot(offset: number): Promise<ProducerSnapshot | undefined> {
    const bytes = await readChecked(this.#disk, this.#path(offset, '.snapshot'));
    return bytes && decodeProducers(bytes);
  }

  removeSnapshot(offset: number): Promise<void> {
    return this.#disk.remove(this.#path(offset, '.snapshot'));
  }

  writeEpochs(entries: readonly EpochStart[]): Promise<void> {
    return writeAtomically(this.#disk, this.directory, EPOCHS_FILE, encodeEpochs(entries));
  }

  /**
   * Reads the leader epoch checkpoint. Returns an empty list if it is missing and `undefined` if it is
   * corrupt.
   */
  async readEpochs(): Promise<EpochStart[] | undefined> {
    const bytes = await readChecked(this.#disk, `${this.directory}/${EPOCHS_FILE}`);
    return bytes === undefined ? [] : decodeEpochs(bytes);
  }

  /** Replaces the segment checkpoint atomically. */
  writeCheckpoint(bytes: Uint8Array): Promise<void> {
    return writeAtomically(this.#disk, this.directory, CHECKPOINT_FILE, bytes);
  }

  /** Reads the segment checkpoint. Returns `undefined` if it is missing or corrupt. */
  async readCheckpoint(intervalBytes: number): Promise<SegmentCheckpoint | undefined> {
    const bytes = await readChecked(this.#disk, `${this.directory}/${CHECKPOINT_FILE}`);
    return bytes && decodeSegmentCheckpoint(bytes, intervalBytes);
  }

  /** Durably deletes the segment checkpoint. */
  async removeCheckpoint(): Promise<void> {
    await this.#disk.remove(`${this.directory}/${CHECKPOINT_FILE}`);
    await this.syncDirectory();
  }

  /** Durably stores `LogState.purgedOffset` as the name of an empty file. */
  async writePurgedOffset(offset: number): Promise<void> {
    const earlier = offsetsIn(await this.#disk.readDir(this.directory), PURGED_SUFFIX);
    await (await this.#disk.open(pathOf(this.directory, offset, PURGED_SUFFIX), { create: true })).close();
    await this.syncDirectory();
    for (const other of earlier)
      if (other !== offset) await this.#disk.remove(pathOf(this.directory, other, PURGED_SUFFIX));
  }

  #overlayOf(baseOffset: number): SegmentOverlay | undefined {
    const overlay = this.#journaled?.overlay();
    return overlay?.baseOffset === baseOffset && !overlay.isEmpty ? overlay : undefined;
  }

  #segmentPath(baseOffset: number): string {
    if (this.#lastSegment.baseOffset !== baseOffset)
      this.#lastSegment = { baseOffset, path: this.#path(baseOffset, '.log') };
    return this.#lastSegment.path;
  }

  #path(offset: number, suffix: string): string {
    return pathOf(this.directory, offset, suffix);
  }
}

export function pathOf(directory: string, offset: number, suffix: string): string {
  return `${directory}/${String(offset).padStart(OFFSET_DIGITS, '0')}${suffix}`;
}

/** The offsets in the names that end with `suffix`, ascending. */
export function offsetsIn(names: readonly string[], suffix: string): number[] {
  return names
    .filter((name) => name.endsWith(suffix))
    .map((name) => name.slice(0, -suffix.length))
    .filter((digits) => digits.length === OFFSET_DIGITS && /^\d+$/.test(digits))
    .map(Number)
    .sort((a, b) => a - b);
}
