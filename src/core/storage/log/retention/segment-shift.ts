/**
 * Moves the tail of a segment to the start of its own file, which needs no free space.
 *
 * The file's name holds the progress: `<baseOffset>-<distance>-<size>-<moved>.shift`. Each pass moves at most `distance`
 * bytes, so it never overwrites what it reads, and recovery can repeat it. The next pass overwrites those bytes, so the
 * new name is durable first.
 */

import { assert } from '../../../platform/assert.ts';
import type { Disk, DiskFile } from '../../../platform/ports.ts';
import { isUnreadable, syncFile } from '../files/file-helpers.ts';
import { pathOf } from '../files/log-files.ts';

const STEP_BYTES = 2 ** 20;
const SECTOR_BYTES = 4096;
const NAME = /^(\d+)-([1-9]\d*)-(\d+)-(\d+)\.shift$/;

export interface ShiftedTail {
  readonly baseOffset: number;
  /** The tail's position in the old segment. */
  readonly distanceBytes: number;
  readonly sizeBytes: number;
}

export class SegmentShift {
  readonly #disk: Disk;
  readonly #directory: string;
  readonly #tail: ShiftedTail;
  #movedBytes: number;

  constructor(disk: Disk, directory: string, tail: ShiftedTail, movedBytes = 0) {
    assert(tail.distanceBytes > 0, 'a shift frees bytes');
    this.#disk = disk;
    this.#directory = directory;
    this.#tail = tail;
    this.#movedBytes = movedBytes;
  }

  /** Completes the shift that a crash interrupted, if any. */
  static async finishAll(disk: Disk, directory: string): Promise<void> {
    for (const name of await disk.readDir(directory)) {
      const match = NAME.exec(name);
      if (!match) continue;
      const [, baseOffset, distanceBytes, sizeBytes, movedBytes] = match.map(Number);
      await new SegmentShift(disk, directory, { baseOffset, distanceBytes, sizeBytes }, movedBytes).finish();
    }
  }

  /** Takes the file of the old segment. From then on, recovery completes the shift. Safe to retry after a failure. */
  async begin(segmentPath: string): Promise<void> {
    if (await this.#disk.exists(segmentPath)) await this.#disk.rename(segmentPath, this.#pathAt(0));
  }

  /** Moves the remaining bytes and makes the file a segment. Safe to retry after a failure. */
  async finish(): Promise<void> {
    const { baseOffset, distanceBytes, sizeBytes } = this.#tail;
    while (this.#movedBytes < sizeBytes) {
      const end = Math.min(this.#movedBytes + distanceBytes, sizeBytes);
      await this.#modify((file) => this.#move(file, end));
      await this.#disk.rename(this.#pathAt(this.#movedBytes), this.#pathAt(end));
      this.#movedBytes = end;
    }
    if (await this.#disk.exists(this.#pathAt(sizeBytes))) {
      await this.#modify((file) => file.truncate(sizeBytes).then(() => syncFile(file)));
      await this.#disk.rename(this.#pathAt(sizeBytes), pathOf(this.#directory, baseOffset, '.log'));
    }
    await this.#disk.syncDir(this.#directory);
  }

  #pathAt(movedBytes: number): string {
    const { baseOffset, distanceBytes, sizeBytes } = this.#tail;
    return `${this.#directory}/${baseOffset}-${distanceBytes}-${sizeBytes}-${movedBytes}.shift`;
  }

  /** Changes the file once its current name is durable. */
  async #modify(change: (file: DiskFile) => Promise<void>): Promise<void> {
    await this.#disk.syncDir(this.#directory);
    const file = await this.#disk.open(this.#pathAt(this.#movedBytes));
    try {
      await change(file);
    } finally {
      await file.close();
    }
  }

  async #move(file: DiskFile, end: number): Promise<void> {
    for (let position = this.#movedBytes; position < end; position += STEP_BYTES) {
      const length = Math.min(STEP_BYTES, end - position);
      const bytes = await readable(file, position + this.#tail.distanceBytes, length);
      // A retry writes these bytes again, so it does not rely on an fsync that has failed.
      await file.writeDurably(position, bytes);
    }
  }
}

/** Zeros in place of a bad sector show as corruption of this log, whereas an error would keep the whole node from starting. */
async function readable(file: DiskFile, position: number, length: number): Promise<Uint8Array[]> {
  try {
    return [await file.read(position, length)];
  } catch (error) {
    if (!isUnreadable(error)) throw error;
    if (length <= SECTOR_BYTES) return [new Uint8Array(length)];
    const half = length >> 1;
    return [
      ...(await readable(file, position, half)),
      ...(await readable(file, position + half, length - half)),
    ];
  }
}
