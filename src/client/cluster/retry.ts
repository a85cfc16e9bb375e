/** The retry loop of the client. */

import { retry } from '../../platform/time/retry.ts';
import { closedError, isRetriable } from '../errors.ts';
import { abortable, abortedError } from '../waiting.ts';
import { type BackoffLimits, retryDelayMs } from './backoff.ts';
import type { ClientRuntime } from './rpc.ts';

/** The client on whose behalf a call is retried. */
export interface Retrier {
  readonly runtime: Pick<ClientRuntime, 'clock' | 'timers' | 'random'>;
  readonly limits: BackoffLimits;
  readonly closed: boolean;
  noteRetry?(what: 'call', error: unknown, attempts: number): void;
}

/** Repeats `attempt` while it fails retriably, with backoff, until the deadline (monotonic). */
export function retryUntil<T>(
  client: Retrier,
  deadlineMs: number,
  attempt: (number: number) => Promise<T>,
  signal?: AbortSignal | undefined,
): Promise<T> {
  const { clock, timers, random } = client.runtime;
  const result = retry(
    timers,
    (failures) => {
      if (client.closed) throw closedError('client');
      if (signal?.aborted) throw abortedError(signal);
      return attempt(failures);
    },
    (error, failures) => {
      const delayMs = retryDelayMs(client.limits, failures, random);
      if (!isRetriable(error) || clock.monotonicMs() + delayMs >= deadlineMs) throw error;
      client.noteRetry?.('call', error, failures);
      return delayMs;
    },
  );
  return abortable(result, signal);
}
