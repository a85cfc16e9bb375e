/** Shows the progress of an operation until it ends. */

import { nodeClock } from '../../core/platform/time/clock.ts';
import { sleep } from '../../core/platform/time/retry.ts';
import { nodeTimers } from '../../core/platform/time/timers.ts';
import { hasDefaultThrottle, isFinal } from '../../core/protocol/scaling/operation.ts';
import type { ClusterOperation, ClusterOperationObstacle } from '../../core/protocol/scaling/types.ts';
import { ProgressLine } from '../execute-reassignments.ts';
import { interruption } from '../interrupt.ts';
import { note, noteOnce, say } from '../output.ts';
import type { Run } from './runs.ts';
import { progressText } from './status-text.ts';

const POLL_MS = 500;
/** Long enough for a node to restart during a move. */
const DOWN_MS_MAX = 300_000;
/** Long enough for the replicas that have moved to be deleted, with the default `limits.trashDelayMs`. */
const ROOM_MS_MAX = 90_000;
const REJECTED_MS_MAX = 15_000;
/** Long enough for all nodes to apply a change. */
const SETTLING_MS_MAX = 3_000;

/** Returns how long a command waits for an obstacle to disappear before it fails. */
function patienceMs({ code }: ClusterOperationObstacle, operation: ClusterOperation): number {
  if (code === 'node-down') return hasDefaultThrottle(operation) ? DOWN_MS_MAX : Number.POSITIVE_INFINITY;
  if (code === 'node-running' || code === 'no-progress') return Number.POSITIVE_INFINITY;
  if (code === 'out-of-sync') return DOWN_MS_MAX;
  if (code === 'no-room') return ROOM_MS_MAX;
  return code === 'rejected' ? REJECTED_MS_MAX : SETTLING_MS_MAX;
}

interface FollowOptions {
  readonly json: boolean;
  /** If false, it returns when only the operator's stop of the removed nodes is missing. */
  readonly waitsForStop?: boolean;
  /** Prints each problem once, including those that the caller has printed with it. */
  readonly warn?: (text: string) => void;
}

/** @throws Error if the operator interrupts the wait, or the operation stands still for too long */
export async function follow(
  run: Run,
  { json, waitsForStop = true, warn = noteOnce() }: FollowOptions,
): Promise<ClusterOperation> {
  const signal = interruption();
  const line = new ProgressLine(json);
  let blocked: { readonly code: string; readonly sinceMs: number } | undefined;
  try {
    for (;;) {
      const operation = await run.next();
      const { obstacle, state } = operation;
      const nowMs = nodeClock.monotonicMs();
      line.clear();
      for (const warning of operation.warnings) warn(warning);
      if (isFinal(state)) return operation;
      const isNew = obstacle?.code !== blocked?.code;
      if (isNew) blocked = obstacle ? { code: obstacle.code, sinceMs: nowMs } : undefined;
      if (obstacle?.code === 'node-running') {
        if (isNew) (json ? note : say)(obstacle.message);
        if (!waitsForStop) return operation;
      } else if (obstacle && blocked) {
        const limitMs = patienceMs(obstacle, operation);
        if (nowMs - blocked.sinceMs >= limitMs) throw new Error(`${obstacle.message}; ${run.afterExit}`);
        if (limitMs > SETTLING_MS_MAX) warn(obstacle.message);
      }
      if (signal.aborted) throw new Error(`interrupted; ${run.afterExit}`);
      if (state === 'copying' && line.isDue) line.show(progressText(operation));
      await sleep(nodeTimers, POLL_MS, signal);
    }
  } finally {
    line.clear();
    await run.close();
  }
}
