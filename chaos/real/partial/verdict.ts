/** Checks a run's waits against the guarantee of docs/operations/partial-failures.md. */

export interface Waits {
  /** For each kind of operation, the longest wait after the fault. An unfinished operation has waited until the end. */
  readonly longestMs: Readonly<Record<string, number>>;
  /** The kinds that have an operation which never finished. */
  readonly unfinished: readonly string[];
}

const RESUME_MS_MAX = 10_000;

/** One client is told to keep an address for a day, so it cannot follow a node to a new one. */
export const mustFinish = (fault: string, kind: string): boolean =>
  fault !== 'swapped-addresses' || kind !== 'librdkafka-long-ttl';

/** Returns a sentence for each kind of operation that broke the guarantee. */
export function violationsOf(fault: string, { longestMs, unfinished }: Waits): string[] {
  return Object.entries(longestMs).flatMap(([kind, waitMs]) => {
    if (!mustFinish(fault, kind)) return [];
    if (unfinished.includes(kind)) return [`${kind} did not finish`];
    // The guarantee cannot shorten another client's own lookup. `librdkafka-long-ttl` has the runbook's remedy.
    if (fault === 'no-dns' && kind === 'librdkafka') return [];
    return waitMs > RESUME_MS_MAX ? [`${kind} waited ${waitMs} ms`] : [];
  });
}
