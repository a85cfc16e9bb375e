import { execFileSync } from 'node:child_process';
import { statfsSync } from 'node:fs';
import { cpus, tmpdir } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';

const LOOK_MS = 150;
/** The machine counts as quiet above this idle share. Idle clusters use less than the remaining 30%. */
const IDLE_SHARE_MIN = 0.7;

/** Returns the fraction of the next `ms` milliseconds during which the CPUs were idle. */
export async function idleShare(ms: number): Promise<number> {
  const idleMs = () => cpus().reduce((sum, { times }) => sum + times.idle, 0);
  const before = { idleMs: idleMs(), atMs: performance.now() };
  await sleep(ms);
  return (idleMs() - before.idleMs) / (cpus().length * (performance.now() - before.atMs));
}

/**
 * Waits for leftover disk work, so that it does not slow the next contender. Kafka leaves dirty pages for the
 * operating system to write, and topic deletion is asynchronous.
 */
export async function untilQuiet(waitMsMax: number): Promise<void> {
  execFileSync('sync');
  const deadlineMs = performance.now() + waitMsMax;
  const freeBlocks = () => statfsSync(tmpdir()).bavail;
  while (performance.now() < deadlineMs) {
    const before = freeBlocks();
    if ((await idleShare(LOOK_MS)) >= IDLE_SHARE_MIN && freeBlocks() <= before) return;
  }
}
