/** The retry loop of the client. */

import { closedError, isRetriable } from '../errors.ts';
import { abortable, ChangeSignal, throwIfAborted } from '../waiting.ts';
import { type BackoffLimits, retryDelayMs } from './backoff.ts';
import type { Attempt, ClientRuntime } from './rpc.ts';

/** The client on whose behalf a call is retried. */
export interface Retrier {
  readonly runtime: Pick<ClientRuntime, 'clock' | 'timers' | 'random'>;
  readonly limits: BackoffLimits;
  readonly closed: boolean;
  noteRetry?(what: 'call', error: unknown, attempts: number): void;
}

/** Replaces the rule that every retriable error is retried after the client's backoff. */
interface RetryPolicy {
  /** Returns the delay before the next attempt, or undefined if the error is final. */
  delayMs(error: unknown, backoffMs: number): number | undefined;
  /** Replaces the client's `noteRetry`. */
  onRetry?(error: unknown, failures: number): void;
}

const RETRIABLE: RetryPolicy = {
  delayMs: (error, backoffMs) => (isRetriable(error) ? backoffMs : undefined),
};

/**
 * Repeats `attempt` while it fails retriably, with backoff. No retry starts after the deadline (monotonic), but a long
 * attempt may still succeed. Only the signal, such as that of `bounded`, ends the wait for an attempt in flight,
 * and abandons its unsent requests.
 */
export async function retryUntil<T>(
  client: Retrier,
  deadlineMs: number,
  attempt: (attempt: Attempt) => Promise<T>,
  signal?: AbortSignal | undefined,
  policy = RETRIABLE,
): Promise<T> {
  const { runtime } = client;
  const isAbandoned = signal && (() => signal.aborted);
  for (let failures = 0; ;) {
    if (client.closed) throw closedError('client');
    throwIfAborted(signal);
    try {
      return await abortable(attempt({ number: failures, isAbandoned }), signal);
    } catch (error) {
      throwIfAborted(signal);
      const delayMs = policy.delayMs(error, retryDelayMs(client.limits, ++failures, runtime.random));
      if (delayMs === undefined || runtime.clock.monotonicMs() + delayMs >= deadlineMs) throw error;
      if (policy.onRetry) policy.onRetry(error, failures);
      else client.noteRetry?.('call', error, failures);
      await new ChangeSignal(runtime).next(runtime.clock.monotonicMs() + delayMs, signal);
    }
  }
}
