/**
 * Chooses how a log's batches are written. Consumers that lag read from the leader's page cache, while that of a follower would only
 * push it out, so a busy follower writes past it. A quiet one does not: padding costs a sync to cut off, which thousands of logs
 * would wait for at a fail-over.
 */

import type { LogConfig } from './log-config.ts';
import type { LogContext } from './log-context.ts';

/** A `direct` write is synced too, and leaves padding. */
export type WriteMode = 'unsynced' | 'synced' | 'direct';

const SECOND_MS = 1000;

export class WriteModeSelector {
  /** The last batches came from another replica. */
  isFollowing = false;
  readonly #context: Pick<LogContext, 'clock' | 'limits' | 'mayPad'>;
  /** The bytes that were written in the second that began at `#sinceMs`. */
  #bytes = 0;
  #sinceMs = Number.NEGATIVE_INFINITY;

  constructor(context: Pick<LogContext, 'clock' | 'limits' | 'mayPad'>) {
    this.#context = context;
  }

  /** A segment that `isPadded` stays with direct writes for as long as the replica follows. */
  next(flush: LogConfig['flush'], bytes: number, isPadded: boolean): WriteMode {
    if (flush !== 'sync') return 'unsynced';
    const { clock, limits, mayPad } = this.#context;
    if (!this.isFollowing || limits.directBytesPerSecondMin === 0) return 'synced';
    if (isPadded) return 'direct';
    const nowMs = clock.monotonicMs();
    if (nowMs - this.#sinceMs >= SECOND_MS) [this.#bytes, this.#sinceMs] = [0, nowMs];
    this.#bytes += bytes;
    return this.#bytes >= limits.directBytesPerSecondMin && mayPad() ? 'direct' : 'synced';
  }
}
