/** Runs one session of a source after another, until the source is stopped or needs an operator. */

import { asError } from '../../core/platform/as-error.ts';
import { InvariantError } from '../../core/platform/assert.ts';
import { nodeClock } from '../../core/platform/time/clock.ts';
import { backoffMs, sleep } from '../../core/platform/time/retry.ts';
import { nodeTimers } from '../../core/platform/time/timers.ts';
import { SourceError } from './errors.ts';
import { fatalOf } from './failures.ts';
import { SOURCE_METRICS } from './metrics.ts';
import type { OutboxRelay } from './outbox-relay.ts';
import type { SourceContext } from './writer.ts';

const FIRST_WAIT_MS = 100;
const WAIT_MS_MAX = 5_000;

export interface Sessions {
  /** Stops the source. */
  readonly signal: AbortSignal;
  readonly outbox: OutboxRelay;
  /** Until this is true, failures are retried only for `startTimeoutMs`. */
  hasStarted(): boolean;
  runSession(): Promise<never>;
}

/** @throws SourceError */
export async function runSessions(
  { settings, logger, meter, onState }: SourceContext,
  { signal, outbox, hasStarted, runSession }: Sessions,
): Promise<void> {
  const deadlineMs = nodeClock.monotonicMs() + settings.startTimeoutMs;
  for (let failures = 0; !signal.aborted;) {
    const startMs = nodeClock.monotonicMs();
    const error = await runSession().catch(asError);
    if (error instanceof InvariantError) throw error;
    if (signal.aborted) return;
    const isOfMessage = outbox.onFailure(error);
    const fatal = isOfMessage ? undefined : fatalOf(error);
    if (fatal) throw fatal;
    const nowMs = nodeClock.monotonicMs();
    if (!hasStarted() && nowMs >= deadlineMs)
      throw new SourceError('UNAVAILABLE', error.message, { cause: error });
    failures = isOfMessage || nowMs - startMs > WAIT_MS_MAX ? 1 : failures + 1;
    const waitMs = isOfMessage ? 0 : backoffMs(failures, FIRST_WAIT_MS, WAIT_MS_MAX);
    meter.counter(SOURCE_METRICS.retries, settings.name).add();
    logger.warn({ error, waitMs }, 'The source was interrupted, and resumes from its stored position');
    onState?.(undefined, error.message);
    await sleep(nodeTimers, waitMs, signal);
  }
}
