/**
 * Monitors free space on the log volume. Below a threshold, logs reject appends. The remaining space is
 * reserved for the metadata log, which the node needs to run, and for deletions, which also need some space.
 */

import type { Disk, DiskSpace } from '../../../platform/ports.ts';
import { KafkaError } from '../../../protocol/errors/errors.ts';

/**
 * The free space threshold, below which logs reject appends, is capped at this fraction of the volume's size.
 * The cap matters on small volumes.
 */
const FLOOR_SHARE_MAX = 0.05;
/** Appends resume when free space reaches this multiple of the threshold. The margin prevents flapping. */
const RESUME_FACTOR = 1.25;
const FIRST_CHECK_BYTES = 64 * 2 ** 10;

/**
 * Returns the free space below which logs reject appends. `isLow` is true if they are rejecting them already.
 */
export function floorOf({ totalBytes }: DiskSpace, freeBytesMin: number, isLow: boolean): number {
  return Math.min(freeBytesMin, totalBytes * FLOOR_SHARE_MAX) * (isLow ? RESUME_FACTOR : 1);
}

export class FreeSpace {
  readonly #disk: Disk;
  readonly #dir: string;
  readonly #freeBytesMin: number;
  readonly #onChange: (isLow: boolean) => void;
  #isLow = false;
  /** The number of bytes that can still be written before free space is so low that logs reject appends. */
  #spareBytes = Number.POSITIVE_INFINITY;
  /** The number of bytes after which the free space is measured again, ahead of the periodic check. */
  #uncheckedBytes = FIRST_CHECK_BYTES;

  constructor(disk: Disk, dir: string, freeBytesMin: number, onChange: (isLow: boolean) => void) {
    this.#disk = disk;
    this.#dir = dir;
    this.#freeBytesMin = freeBytesMin;
    this.#onChange = onChange;
  }

  get isLow(): boolean {
    return this.#isLow;
  }

  get spareBytes(): number {
    return this.#spareBytes;
  }

  /** Returns whether `bytes` more can be written without free space falling below the required minimum. */
  hasRoomFor(bytes: number): boolean {
    return !this.#isLow && bytes <= this.#spareBytes;
  }

  /** Counts a write. On a small volume, the writes between two periodic checks could use up the whole reserve. */
  spend(bytes: number): void {
    this.#uncheckedBytes -= bytes;
    if (this.#uncheckedBytes >= 0 || this.#isLow) return;
    this.#uncheckedBytes = Number.POSITIVE_INFINITY;
    this.check().catch(() => {}); // The periodic check reports the lack of space.
  }

  /**
   * Measures the free space on the log volume.
   * @throws KafkaError if the free space is below the required minimum
   */
  async check(): Promise<void> {
    if (this.#freeBytesMin === 0) return;
    // If the free space cannot be measured, skip the check. A full disk is then detected only when a write
    // fails.
    const space = await this.#disk.space(this.#dir).catch(() => undefined);
    if (space === undefined) return;
    const floorBytes = floorOf(space, this.#freeBytesMin, this.#isLow);
    const isLow = space.usableBytes < floorBytes;
    this.#spareBytes = space.usableBytes - floorBytes;
    this.#uncheckedBytes = this.#spareBytes / 4;
    if (isLow !== this.#isLow) {
      this.#isLow = isLow;
      this.#onChange(isLow);
    }
    if (isLow)
      throw new KafkaError(
        'KAFKA_STORAGE_ERROR',
        `${space.usableBytes} bytes are free, below the required minimum of ${Math.ceil(floorBytes)}`,
      );
  }
}
