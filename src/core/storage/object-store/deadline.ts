import { setMaxListeners } from 'node:events';
import type { Timers } from '../../platform/ports.ts';

/** One try of an operation. */
export interface Attempt {
  /** Aborted when the caller has stopped waiting. */
  readonly abortSignal: AbortSignal;
  /** Restarts the timeout. */
  progress(): void;
}

/** Runs `work`, and fails when it is cancelled or makes no progress for `timeoutMs`, even if it never settles. */
export async function withDeadline<Result>(
  timers: Timers,
  timeoutMs: number,
  signal: AbortSignal | undefined,
  work: (attempt: Attempt) => Promise<Result>,
): Promise<Result> {
  signal?.throwIfAborted();
  const controller = new AbortController();
  const abortSignal = controller.signal;
  const cancel = () => controller.abort(new Error('the request was cancelled'));
  const expire = () => controller.abort(new Error(`no response within ${Math.round(timeoutMs / 1000)} s`));
  let timer = timers.set(timeoutMs, expire);
  const progress = () => {
    timers.clear(timer);
    if (!abortSignal.aborted) timer = timers.set(timeoutMs, expire);
  };
  // Many concurrent requests share their caller's signal, which Node.js would report as a leak.
  if (signal) setMaxListeners(0, signal);
  signal?.addEventListener('abort', cancel);
  try {
    return await new Promise((resolve, reject) => {
      abortSignal.addEventListener('abort', () => reject(abortSignal.reason));
      work({ abortSignal, progress }).then(resolve, reject);
    });
  } finally {
    timers.clear(timer);
    signal?.removeEventListener('abort', cancel);
  }
}
