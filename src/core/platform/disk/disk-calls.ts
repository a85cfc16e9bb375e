/** Tracks in-flight disk operations in order to detect a hung disk. */

import { sleep } from '../time/retry.ts';
import { nodeTimers } from '../time/timers.ts';

interface DiskCall {
  readonly path: string;
  readonly sinceMs: number;
}

/**
 * A disk call that takes longer than this is considered hung. The threshold allows for slow disks, on which
 * an fsync can take most of a second.
 */
const HANGING_AFTER_MS = 1000;
const POLL_MS = 5;

/** In-flight calls, oldest first. */
const calls = new Set<DiskCall>();

/** Tracks a call until it is passed to `endCall`. */
export function beginCall(path: string): DiskCall {
  const call = { path, sinceMs: performance.now() };
  calls.add(call);
  return call;
}

export function endCall(call: DiskCall): void {
  calls.delete(call);
}

/** Tracks a call until its promise settles. */
export async function trackCall<T>(path: string, result: Promise<T>): Promise<T> {
  const call = beginCall(path);
  try {
    return await result;
  } finally {
    endCall(call);
  }
}

export const hasInFlightCalls = (): boolean => calls.size > 0;

/** Returns whether a call on `path` that started at or before `beganMs` is still in flight. */
export const hasCallStartedBy = (path: string, beganMs: number): boolean =>
  [...calls].some((call) => call.path === path && call.sinceMs <= beganMs);

/** Returns the oldest in-flight call if it is considered hung. */
export function hangingCall(): { readonly path: string; readonly waitedMs: number } | undefined {
  const [oldest] = calls;
  const waitedMs = oldest ? Math.round(performance.now() - oldest.sinceMs) : 0;
  return oldest && waitedMs >= HANGING_AFTER_MS ? { path: oldest.path, waitedMs } : undefined;
}

/** Resolves when no call is in flight, or after `HANGING_AFTER_MS` at the latest. */
export async function drainCalls(): Promise<void> {
  const deadlineMs = performance.now() + HANGING_AFTER_MS;
  while (calls.size > 0 && performance.now() < deadlineMs) await sleep(nodeTimers, POLL_MS);
}
