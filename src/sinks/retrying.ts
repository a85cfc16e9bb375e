import { mustRejoin } from '../client/errors.ts';
import { ClientError } from '../client/node.ts';
import { asError } from '../platform/as-error.ts';
import { nodeClock } from '../platform/time/clock.ts';
import { nodeTimers } from '../platform/time/timers.ts';
import { SinkError } from './errors.ts';

const FIRST_WAIT_MS = 100;
const WAIT_MS_MAX = 10_000;

/**
 * True if the group has rebalanced without this member. Its partitions may have been reassigned, and it must
 * poll to rejoin.
 */
export function hasLostMembership(error: unknown): boolean {
  if (!(error instanceof Error)) return false;
  const isCommitRejected = error instanceof ClientError && error.code === 'COMMIT_FAILED';
  return isCommitRejected || mustRejoin(error) || hasLostMembership(error.cause);
}

/**
 * Retries `work` with exponential backoff. A `SinkError` or a loss of group membership is rethrown
 * immediately.
 * @throws SinkError `STORE_UNAVAILABLE` after `retryMs`
 * @throws ClientError `ABORTED` if the signal is aborted
 */
export async function retrying<T>(
  work: () => Promise<T>,
  retryMs: number,
  signal: AbortSignal,
  onRetry: (error: unknown, waitMs: number) => void,
): Promise<T> {
  const deadlineMs = nodeClock.monotonicMs() + retryMs;
  for (let waitMs = FIRST_WAIT_MS; ; waitMs = Math.min(waitMs * 2, WAIT_MS_MAX)) {
    try {
      return await work();
    } catch (error) {
      if (error instanceof SinkError || hasLostMembership(error)) throw error;
      const leftMs = deadlineMs - nodeClock.monotonicMs();
      if (leftMs <= 0) throw new SinkError('STORE_UNAVAILABLE', asError(error).message, { cause: error });
      if (signal.aborted) throw new ClientError('ABORTED', 'the sink was stopped', { cause: error });
      onRetry(error, Math.min(waitMs, leftMs));
      await wait(Math.min(waitMs, leftMs), signal);
    }
  }
}

function wait(waitMs: number, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const timer = nodeTimers.set(waitMs, end);
    signal.addEventListener('abort', end);
    function end(): void {
      nodeTimers.clear(timer);
      signal.removeEventListener('abort', end);
      resolve();
    }
  });
}
