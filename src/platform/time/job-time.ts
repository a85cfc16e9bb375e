/**
 * Job time is the time base of delays, schedules, retry backoffs and deduplication windows. It equals the wall
 * clock, except in a test cluster whose time was advanced. Record timestamps, retention and transaction
 * timeouts use the wall clock, so advancing by months neither deletes records nor aborts transactions.
 */

import type { Clock } from '../ports.ts';

/** Returns the job time in milliseconds since the Unix epoch. */
export function jobTimeMs(clock: Clock): number {
  return clock.wallMs() + (clock.timeAdvance?.totalMs ?? 0);
}

/**
 * Calls `listener` whenever a test advances the job time, so that it can reschedule its timers. Returns a
 * function that removes the listener.
 */
export function onJobTimeAdvanced(clock: Clock, listener: () => void): () => void {
  return clock.timeAdvance?.onChange(listener) ?? (() => {});
}
