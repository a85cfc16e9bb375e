/**
 * Job time is the time base of delays, schedules, retry backoffs and deduplication windows. It equals the wall
 * clock, except in a test cluster whose time was advanced. Record timestamps, retention and transaction
 * timeouts use the wall clock, so advancing by months neither deletes records nor aborts transactions.
 */

import type { Clock } from '../ports.ts';
import { isTimeGuessed, unconfirmedMsOf } from './agreed-time.ts';

/**
 * Returns the job time in milliseconds since the Unix epoch. While a node doubts its time, this is the earliest time
 * that may be true, because a delivered job cannot be taken back.
 */
export function jobTimeMs(clock: Clock): number {
  return (
    clock.wallMs() - unconfirmedMsOf(clock) - readingErrorMsOf(clock) + (clock.timeAdvance?.totalMs ?? 0)
  );
}

/**
 * Returns how far the job time may be behind on a node that reads the time from other nodes. A delay is that much longer,
 * because the node that ends it may know the time exactly.
 */
export const delayMarginMs = (clock: Clock): number => 2 * readingErrorMsOf(clock);

/** Adds `delayMarginMs` to a delay. Something that has no delay cannot happen early, so it does not wait. */
export const withMargin = (delayMs: number, marginMs: number): number =>
  delayMs > 0 ? delayMs + marginMs : 0;

const readingErrorMsOf = (clock: Clock): number => Math.ceil(clock.agreement?.readingErrorMs ?? 0);

/** Returns false while a delay could count from either of two times. It would end early, or a whole jump late. */
export const mayStartDelay = (clock: Clock): boolean => !isTimeGuessed(clock) && unconfirmedMsOf(clock) === 0;

/**
 * Calls `listener` whenever a test advances the job time, so that it can reschedule its timers. Returns a
 * function that removes the listener.
 */
export function onJobTimeAdvanced(clock: Clock, listener: () => void): () => void {
  return clock.timeAdvance?.onChange(listener) ?? (() => {});
}
