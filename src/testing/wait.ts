import { nodeClock } from '../core/platform/time/clock.ts';
import { sleep } from '../core/platform/time/retry.ts';
import { nodeTimers } from '../core/platform/time/timers.ts';

const POLL_MS = 2;

/**
 * Polls `missing`, which describes an unmet condition, until it returns undefined.
 * @throws Error after `timeoutMs`, with the last description
 */
export async function waitUntil(
  what: string,
  timeoutMs: number,
  missing: () => string | undefined,
): Promise<void> {
  const deadlineMs = nodeClock.monotonicMs() + timeoutMs;
  for (let reason = missing(); reason !== undefined; reason = missing()) {
    if (nodeClock.monotonicMs() > deadlineMs) throw new Error(`${what} after ${timeoutMs} ms: ${reason}`);
    await sleep(nodeTimers, POLL_MS);
  }
}
