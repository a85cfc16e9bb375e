import { ClientError } from '../../client/node.ts';
import { mustRejoin } from '../../core/client/errors.ts';
import { asError, isError } from '../../core/platform/as-error.ts';
import { nodeClock } from '../../core/platform/time/clock.ts';
import { backoffMs, retry } from '../../core/platform/time/retry.ts';
import { nodeTimers } from '../../core/platform/time/timers.ts';
import { ConnectorError } from '../runtime/errors.ts';
import { rethrowForSink, SinkError } from './errors.ts';

const FIRST_WAIT_MS = 100;
const WAIT_MS_MAX = 10_000;

/**
 * True if the group has rebalanced without this member. Its partitions may have been reassigned, and it must
 * poll to rejoin.
 */
export function hasLostMembership(error: unknown): boolean {
  if (!isError(error)) return false;
  const isCommitRejected = error instanceof ClientError && error.code === 'COMMIT_FAILED';
  return isCommitRejected || mustRejoin(error) || hasLostMembership(error.cause);
}

/**
 * Retries `work` with exponential backoff. A `SinkError` or a loss of group membership is rethrown
 * immediately.
 * @throws SinkError `STORE_UNAVAILABLE` after `retryMs`
 * @throws ClientError `ABORTED` if the signal is aborted
 */
export function retrying<T>(
  work: () => Promise<T>,
  retryMs: number,
  signal: AbortSignal,
  onRetry: (error: unknown, waitMs: number) => void,
): Promise<T> {
  const deadlineMs = nodeClock.monotonicMs() + retryMs;
  const onFailure = (error: unknown, failures: number): number => {
    if (error instanceof ConnectorError || hasLostMembership(error)) rethrowForSink(error);
    const leftMs = deadlineMs - nodeClock.monotonicMs();
    if (leftMs <= 0) throw new SinkError('STORE_UNAVAILABLE', asError(error).message, { cause: error });
    if (signal.aborted) throw new ClientError('ABORTED', 'the sink was stopped', { cause: error });
    const waitMs = Math.min(backoffMs(failures, FIRST_WAIT_MS, WAIT_MS_MAX), leftMs);
    onRetry(error, waitMs);
    return waitMs;
  };
  return retry(nodeTimers, () => work(), onFailure, signal);
}
