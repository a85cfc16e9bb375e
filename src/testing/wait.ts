import { nodeClock } from '../platform/time/clock.ts';
import { nodeTimers } from '../platform/time/timers.ts';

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
    await pause(POLL_MS);
  }
}

export async function pause(delayMs: number): Promise<void> {
  await new Promise<void>((resolve) => {
    nodeTimers.set(delayMs, resolve);
  });
}

/** Waits for `work`, which must not reject, for at most `timeoutMs`. */
export async function atMost(timeoutMs: number, work: Promise<unknown>): Promise<void> {
  await new Promise<void>((resolve) => {
    const timer = nodeTimers.set(timeoutMs, resolve);
    void work.then(() => {
      nodeTimers.clear(timer);
      resolve();
    });
  });
}
