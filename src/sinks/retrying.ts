import { mustRejoin } from '../client/errors.ts';
import { ClientError } from '../client/node.ts';
import { asError } from '../platform/as-error.ts';
import { nodeClock } from '../platform/time/clock.ts';
import { nodeTimers } from '../platform/time/timers.ts';
import { SinkError } from './errors.ts';

const FIRST_WAIT_MS = 100;
const WAIT_MS_MAX = 10_000;

/** The group has gone on without this member, so that its partitions may be another's: it has to poll again. */
export function isLeftBehind(error: unknown): boolean {
  if (!(error instanceof Error)) return false;
  const isRefused = error instanceof ClientError && error.code === 'COMMIT_FAILED';
  return isRefused || mustRejoin(error) || isLeftBehind(error.cause);
}

/**
 * Repeats what fails, at growing intervals.
 * @throws SinkError as it comes, or `STORE_UNAVAILABLE` after `retryMs`; ClientError `ABORTED` when the signal ends the wait, or
 * whatever says that the group went on without this process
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
      if (error instanceof SinkError || isLeftBehind(error)) throw error;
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
