/** The partition and the monotonic time of an acknowledgement. */
export interface Ack {
  readonly partition: number;
  readonly atMs: number;
}

/**
 * Returns the longest gap between consecutive acknowledgements of any given partition from `fromMs` to
 * `toMs`. A gap that crosses an end of the window counts in full. Returns 0 for no partitions.
 */
export function longestPauseMs(
  acks: readonly Ack[],
  partitions: readonly number[],
  fromMs: number,
  toMs: number,
): number {
  let longestMs = 0;
  for (const partition of partitions) {
    let lastMs: number | undefined;
    for (const ack of acks) {
      if (ack.partition !== partition) continue;
      if (lastMs !== undefined && ack.atMs > fromMs) longestMs = Math.max(longestMs, ack.atMs - lastMs);
      lastMs = ack.atMs;
      if (lastMs > toMs) break;
    }
  }
  return longestMs;
}

/** Returns the nearest-rank percentile for `share` between 0 and 1, or 0 if there are no values. */
export function percentile(values: readonly number[], share: number): number {
  const sorted = values.toSorted((a, b) => a - b);
  return sorted[Math.max(0, Math.ceil(share * sorted.length) - 1)] ?? 0;
}
