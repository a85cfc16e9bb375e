/** Computes consumer lag and its trend. */

import type { CommittedOffset } from '../../client/index.ts';
import { countOffsets } from '../../core/protocol/recovery/offset-gaps.ts';
import type { LogEnds } from '../cluster/throughput.ts';

export interface LagSample {
  readonly atMs: number;
  readonly lag: number;
}

export interface Trend {
  /** The change in lag, in records per second. It is negative while the group catches up. */
  readonly perSecond: number;
  /** The estimated time to catch up, or undefined if the lag is not shrinking. */
  readonly leftMs: number | undefined;
}

/** The consumer lag trend is computed over the last minute of samples. */
const WINDOW_MS = 60_000;
/** The minimum time that the lag samples must span. A trend over a shorter time would be too noisy. */
const WINDOW_MS_MIN = 3_000;

export function trendOf(samples: readonly LagSample[]): Trend | undefined {
  const last = samples.at(-1);
  const first = last && samples.find(({ atMs }) => atMs >= last.atMs - WINDOW_MS);
  if (!last || !first || last.atMs - first.atMs < WINDOW_MS_MIN) return undefined;
  const perSecond = ((last.lag - first.lag) / (last.atMs - first.atMs)) * 1000;
  const leftMs = last.lag === 0 ? 0 : perSecond < 0 ? (last.lag / -perSecond) * 1000 : undefined;
  return { perSecond, leftMs };
}

/** Returns a group's total lag. A partition with an unknown end offset counts as zero. */
export function lagOf(committed: readonly CommittedOffset[], ends: LogEnds): number {
  return committed.reduce((sum, { topic, partition, offset }) => {
    const log = ends.topics.get(topic)?.[partition];
    return sum + countOffsets(log?.gaps, offset, log?.endOffset ?? offset);
  }, 0);
}
