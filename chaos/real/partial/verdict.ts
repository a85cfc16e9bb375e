/** Checks a run's waits against the guarantee of docs/operations/partial-failures.md. */
import type { Report } from './main.ts';

export type Waits = Pick<Report, 'longestMs' | 'unfinished'>;

const RESUME_MS_MAX = 10_000;

/** Returns a sentence for each kind of operation that broke the guarantee. */
export function violationsOf(fault: string, { longestMs, unfinished }: Waits): string[] {
  return Object.entries(longestMs).flatMap(([kind, waitMs]) => {
    // This client is told to keep an address for a day, so it cannot follow a node to a new one.
    if (fault === 'swapped-addresses' && kind === 'librdkafka-long-ttl') return [];
    if (unfinished.includes(kind)) return [`${kind} did not finish`];
    // The guarantee cannot shorten another client's own lookup. `librdkafka-long-ttl` has the runbook's remedy.
    if (fault === 'no-dns' && kind === 'librdkafka') return [];
    return waitMs > RESUME_MS_MAX ? [`${kind} waited ${waitMs} ms`] : [];
  });
}
