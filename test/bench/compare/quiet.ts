import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';

const LOOK_MS = 150;
/** Clusters that have nothing to do take less than the rest. */
const IDLE_SHARE_MIN = 0.7;
/** A machine that does other work as well never gets there. */
const WAIT_MS_MAX = 10_000;

/**
 * Waits for what the last turn left behind, so that the next contender does not pay for it. Apache Kafka leaves its writes to the
 * system, and a cluster goes on deleting a topic of 600 partitions for seconds after it has answered.
 */
export async function untilQuiet(): Promise<void> {
  execFileSync('sync');
  const deadlineMs = performance.now() + WAIT_MS_MAX;
  while (performance.now() < deadlineMs) {
    const before = ticks();
    await sleep(LOOK_MS);
    const { idle, all } = ticks();
    if (idle - before.idle >= IDLE_SHARE_MIN * (all - before.all)) return;
  }
}

/** Of all cores, by proc_stat(5). To wait for a disk does not count as idle. */
function ticks(): { idle: number; all: number } {
  const fields = readFileSync('/proc/stat', 'utf8').split(/\s+/, 9).slice(1).map(Number);
  return { idle: fields[3] ?? 0, all: fields.reduce((sum, field) => sum + field, 0) };
}
