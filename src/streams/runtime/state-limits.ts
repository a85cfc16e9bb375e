/** Warns while there is still time to give the state more memory or disk space. */

import type { Context } from './context.ts';
import { reasonOf } from './failures.ts';
import { usableHeapBytes } from './storages.ts';

const DISK_CHECK_MS = 60_000;
const FREE_BYTES_MIN = 67_108_864;

/** Returns a function to call after each commit. */
export function stateLimitWarner({ cluster, settings, state, telemetry }: Context): () => void {
  const { stateBytesMax } = settings;
  const heapBytes = usableHeapBytes();
  const limit = Math.min(stateBytesMax, heapBytes);
  let warnAtBytes = limit / 2;
  let checkAtMs = 0;
  return () => {
    const stateBytes = state.budget.usedBytes;
    if (stateBytes >= warnAtBytes) {
      warnAtBytes = stateBytes + limit / 10;
      telemetry.warn(
        {
          stateBytes,
          stateBytesMax,
          ...(heapBytes < stateBytesMax && { heapBytes }),
          largestStore: state.budget.largest()[0],
        },
        'The state in memory has passed half of its limit, at which the instance stops. Raise the limit, start more ' +
          'instances, or use storage: onDisk(), which leaves only global tables and indexes in memory',
      );
    }
    const nowMs = cluster.runtime.clock.monotonicMs();
    const usage = nowMs >= checkAtMs && state.diskUsage();
    if (!usage) return;
    checkAtMs = nowMs + DISK_CHECK_MS;
    usage.freeBytes().then(
      (freeBytes) => {
        // A merge writes its output before it deletes its inputs.
        if (freeBytes < FREE_BYTES_MIN + 2 * usage.bytes)
          telemetry.warn(
            { directory: usage.directory, stateDiskBytes: usage.bytes, freeBytes },
            'The disk of the state is filling up, and the instance stops once it is full. Keep twice the size of the state free',
          );
      },
      (error: unknown) =>
        telemetry.warn(
          { directory: usage.directory, reason: reasonOf(error) },
          'The free space on the disk of the state is unknown',
        ),
    );
  };
}
