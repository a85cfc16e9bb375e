/** For `onFailure: pause`: decides which failures concern only one partition, and when that is tried again. */

import type { ShownPause } from '../../core/client/sink-commits.ts';
import { asError } from '../../core/platform/as-error.ts';
import { registerTwin } from '../../core/platform/process/twin-classes.ts';
import { nodeClock } from '../../core/platform/time/clock.ts';
import { backoffMs } from '../../core/platform/time/retry.ts';
import { ConnectorError } from '../runtime/errors.ts';
import { SinkError } from './errors.ts';
import { hasLostMembership } from './retrying.ts';
import type { Store } from './store.ts';

/** How long the retries of a transient error may delay the other partitions. */
export const PATIENCE_MS = 3_000;
/** How long the store may wait for a lock or a shard, for the same reason. */
export const STORE_WAIT_MS = 2_000;
const FIRST_WAIT_MS = 1_000;
const WAIT_MS_MAX = 30_000;
/** A failed attempt delays the other partitions, so the next waits for at least this multiple of its duration. */
const WAIT_FACTOR = 10;
const SLOW_WAIT_MS_MAX = 300_000;
/** The failures of the process itself. */
const FATAL_CODES: readonly string[] = ['DISK_FAILED', 'MISSING_PACKAGE'];

export interface Pause extends ShownPause {
  readonly failures: number;
  /** The monotonic time of the next attempt, or undefined during an attempt. */
  readonly dueMs: number | undefined;
}

/** A failure that need not stop the other partitions. */
export class PartitionFailure extends SinkError {}
registerTwin('PartitionFailure', PartitionFailure);

/** Returns the pause after a failure of the work that began at the monotonic time `startMs`. */
export function pauseAfter(previous: Pause | undefined, { code }: SinkError, startMs: number): Pause {
  const nowMs = nodeClock.monotonicMs();
  const failures = (previous?.failures ?? 0) + 1;
  const slowMs = previous ? Math.min(WAIT_FACTOR * (nowMs - startMs), SLOW_WAIT_MS_MAX) : 0;
  return {
    code,
    sinceMs: previous?.sinceMs ?? Math.floor(nodeClock.wallMs()),
    failures,
    dueMs: nowMs + Math.max(backoffMs(failures, FIRST_WAIT_MS, WAIT_MS_MAX), slowMs),
  };
}

/**
 * Wraps a store call for `retrying`. An error that is permanent, or that outlasts `patienceMs`, becomes a
 * `PartitionFailure` if the store as a whole works. Otherwise the error of the store is thrown.
 */
export function isolated<T>(store: Store, patienceMs: number, call: () => Promise<T>): () => Promise<T> {
  const endMs = nodeClock.monotonicMs() + patienceMs;
  return async () => {
    try {
      return await call();
    } catch (error) {
      const staysAsItIs =
        error instanceof ConnectorError
          ? FATAL_CODES.includes(error.code)
          : hasLostMembership(error) || nodeClock.monotonicMs() < endMs;
      if (staysAsItIs) throw error;
      await store.checkAvailable?.();
      const code = error instanceof ConnectorError ? error.code : 'STORE_UNAVAILABLE';
      throw new PartitionFailure(code, asError(error).message, { cause: error });
    }
  };
}
