/**
 * Chooses how a log's batches are written. A busy follower uses direct I/O, which leaves the page cache to
 * leader partitions and their lagging consumers. A quiet follower does not: removing the padding of a direct
 * write costs an fsync, which would slow down a failover of thousands of partitions.
 */

import type { LogContext } from './log-context.ts';
import type { LogState } from './log-state.ts';

/**
 * The ways to write batches to a segment: without fsync (`unsynced`), with fsync (`synced`), or `direct`,
 * which is fsynced, bypasses the page cache and leaves padding after the last batch.
 */
export type WriteMode = 'unsynced' | 'synced' | 'direct';

const SECOND_MS = 1000;

export class WriteModeSelector {
  readonly #context: Pick<LogContext, 'clock' | 'limits' | 'mayPad'>;
  /** The bytes that were written in the second that began at `#sinceMs`. */
  #bytes = 0;
  #sinceMs = Number.NEGATIVE_INFINITY;

  constructor(context: Pick<LogContext, 'clock' | 'limits' | 'mayPad'>) {
    this.#context = context;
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
    const { clock, limits, mayPad } = this.#context;
    if (!isFollowing || limits.directBytesPerSecondMin === 0) return 'synced';
    if (isPadded) return 'direct';
    const nowMs = clock.monotonicMs();
    if (nowMs - this.#sinceMs >= SECOND_MS) [this.#bytes, this.#sinceMs] = [0, nowMs];
    this.#bytes += bytes;
    return this.#bytes >= limits.directBytesPerSecondMin && mayPad() ? 'direct' : 'synced';
  }
}
