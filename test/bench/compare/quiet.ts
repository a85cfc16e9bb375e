import { execFileSync } from 'node:child_process';
import { statfsSync } from 'node:fs';
import { cpus, tmpdir } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';

const LOOK_MS = 150;
/** Clusters that have nothing to do take less than the rest. */
const IDLE_SHARE_MIN = 0.7;

/** Returns the share of the next milliseconds in which the processors had nothing to do. */
export async function idleShare(ms: number): Promise<number> {
  const idleMs = () => cpus().reduce((sum, { times }) => sum + times.idle, 0);
  const before = { idleMs: idleMs(), atMs: performance.now() };
  await sleep(ms);
  return (idleMs() - before.idleMs) / (cpus().length * (performance.now() - before.atMs));
}

/**
 * Waits for what the last turn left behind, so that the next contender does not pay for it. Apache Kafka leaves its writes to the
 * system, and a cluster may still be deleting a topic after it has answered, which keeps the disk busy more than the processors.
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
