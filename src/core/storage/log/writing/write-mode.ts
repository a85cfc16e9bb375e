/**
 * Chooses how a log's batches are written. Small writes go to the journal. For others, a busy follower uses direct I/O, which leaves the page cache to
 * leader partitions and their lagging consumers. A quiet follower does not: removing the padding of a direct
 * write costs an fsync, which would slow down a failover of thousands of partitions.
 */

import type { WriteMode } from '../files/log-files.ts';
import type { LogContext } from '../log-context.ts';
import type { LogState } from '../log-state.ts';

const SECOND_MS = 1000;
/** Larger writes go straight to their segment, so that bulk data is written only once. */
const SMALL_BYTES_MAX = 8 * 2 ** 10;
/**
 * After a large write, a log returns to the journal only after this many small ones, because each change
 * between the two costs an additional fsync.
 */
const SMALL_WRITES_MIN = 8;

export class WriteModeSelector {
  readonly #context: Pick<LogContext, 'clock' | 'limits' | 'mayPad' | 'journal'>;
  /** The bytes that were written in the second that began at `#sinceMs`. */
  #bytes = 0;
  #sinceMs = Number.NEGATIVE_INFINITY;
  /** The number of small writes since the last large one. */
  #smallWrites = SMALL_WRITES_MIN;

  constructor(context: Pick<LogContext, 'clock' | 'limits' | 'mayPad' | 'journal'>) {
    this.#context = context;
  }

  /** Returns whether a synced write of this size belongs in the journal. */
  prefersJournal(bytes: number): boolean {
    return (
      bytes <= SMALL_BYTES_MAX && this.#smallWrites >= SMALL_WRITES_MIN && this.#context.journal.isEnabled
    );
  }

  /**
   * Returns the mode for the next write. Once a direct write has padded the segment (`isPadded`), a follower
   * keeps using direct I/O for it at any write rate, because removing the padding costs an fsync.
   */
  next(
    { flush, isFollowing }: Pick<LogState, 'flush' | 'isFollowing'>,
    bytes: number,
    isPadded: boolean,
  ): WriteMode {
    if (flush !== 'sync') return 'unsynced';
    this.#smallWrites = bytes <= SMALL_BYTES_MAX ? this.#smallWrites + 1 : 0;
    // The journal cannot continue a padded segment.
    if (this.prefersJournal(bytes)) return 'synced';
    const { clock, limits, mayPad } = this.#context;
    if (!isFollowing || limits.directBytesPerSecondMin === 0) return 'synced';
    if (isPadded) return 'direct';
    const nowMs = clock.monotonicMs();
    if (nowMs - this.#sinceMs >= SECOND_MS) [this.#bytes, this.#sinceMs] = [0, nowMs];
    this.#bytes += bytes;
    return this.#bytes >= limits.directBytesPerSecondMin && mayPad() ? 'direct' : 'synced';
  }
}
