/** Keeps track of the calls that a disk has not answered yet. */

interface DiskCall {
  readonly path: string;
  readonly sinceMs: number;
}

/** A slow disk takes a good part of a second for a sync; one that takes longer may never answer. */
const HANGING_AFTER_MS = 1000;
const POLL_MS = 5;

/** The calls under way, the oldest first. */
const calls = new Set<DiskCall>();

/** Remembers a call until `ended`. */
export function began(path: string): DiskCall {
  const call = { path, sinceMs: performance.now() };
  calls.add(call);
  return call;
}

export function ended(call: DiskCall): void {
  calls.delete(call);
}

/** Remembers a call until the disk answers it. */
export async function underWay<T>(path: string, answer: Promise<T>): Promise<T> {
  const call = began(path);
  try {
    return await answer;
  } finally {
    ended(call);
  }
}

export const isAnyUnderWay = (): boolean => calls.size > 0;

/** Returns whether a call for this path is under way that had begun by then. */
export const isUnderWaySince = (path: string, beganMs: number): boolean =>
  [...calls].some((call) => call.path === path && call.sinceMs <= beganMs);

/** The call that has waited longest, if it has waited too long for a disk that works. */
export function hangingCall(): { readonly path: string; readonly waitedMs: number } | undefined {
  const [oldest] = calls;
  const waitedMs = oldest ? Math.round(performance.now() - oldest.sinceMs) : 0;
  return oldest && waitedMs >= HANGING_AFTER_MS ? { path: oldest.path, waitedMs } : undefined;
}

/** Resolves once every call is answered, or has had the time that a disk which works would need. */
export async function untilAnswered(): Promise<void> {
  const deadlineMs = performance.now() + HANGING_AFTER_MS;
  while (calls.size > 0 && performance.now() < deadlineMs)
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
}
