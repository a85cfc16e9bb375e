/** Delays, exponential backoff and retries on the `Timers` port, so that they run in virtual time too. */

import { InvariantError } from '../assert.ts';
import type { Timer, Timers } from '../ports.ts';

/** Resolves after `delayMs`, or as soon as `signal` is aborted. It never rejects. */
export function sleep(timers: Timers, delayMs: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal?.aborted) return resolve();
    const onAbort = () => {
      timers.clear(timer);
      resolve();
    };
    const timer = timers.set(delayMs, () => {
      signal?.removeEventListener('abort', onAbort);
      resolve();
    });
    signal?.addEventListener('abort', onAbort, { once: true });
  });
}

/** Waits for `work`, but resolves after `timeoutMs` if it is still pending. The work is not cancelled. */
export async function atMost(timers: Timers, timeoutMs: number, work: Promise<unknown>): Promise<void> {
  let timer: Timer | undefined;
  const late = new Promise<void>((resolve) => {
    timer = timers.set(timeoutMs, resolve);
  });
  try {
    await Promise.race([work, late]);
  } finally {
    if (timer !== undefined) timers.clear(timer);
  }
}

/** Keeps the factor finite, because a minimum of 0 ms times infinity would be NaN. */
const DOUBLINGS_MAX = 30;

/**
 * Returns the delay after a number of consecutive failures. It is `minMs` up to the first failure, and doubles
 * with each further one, up to `maxMs`. Callers that could retry in lockstep multiply it by their jitter.
 */
export function backoffMs(failures: number, minMs: number, maxMs: number): number {
  return Math.min(minMs * 2 ** Math.min(Math.max(failures - 1, 0), DOUBLINGS_MAX), maxMs);
}

/**
 * Calls `attempt` until it succeeds. An `InvariantError` is never retried.
 *
 * @param attempt receives the number of failures so far
 * @param onFailure returns the delay before the next attempt in milliseconds, or throws to give up. Its
 * `failures` includes this failure.
 * @param signal only ends a delay early. The two callbacks decide what an abort means.
 */
export async function retry<T>(
  timers: Timers,
  attempt: (failures: number) => Promise<T>,
  onFailure: (error: unknown, failures: number) => number,
  signal?: AbortSignal,
): Promise<T> {
  for (let failures = 0; ; failures++) {
    try {
      return await attempt(failures);
    } catch (error) {
      if (error instanceof InvariantError) throw error;
      await sleep(timers, onFailure(error, failures + 1), signal);
    }
  }
}
