/** Checks a run's waits against the guarantee of docs/operations/partial-failures.md. */
import type { Report } from './main.ts';

export type Waits = Pick<Report, 'longestMs' | 'unfinished' | 'failedLookupMs'>;

const RESUME_MS_MAX = 10_000;

/** Returns a sentence for each kind of operation that broke the guarantee. */
export function violationsOf(fault: string, { longestMs, unfinished, failedLookupMs }: Waits): string[] {
  return Object.entries(longestMs).flatMap(([kind, waitMs]) => {
    // This client is told to keep an address for a day, so it cannot follow a node to a new one.
    if (fault === 'swapped-addresses' && kind === 'librdkafka-long-ttl') return [];
    if (unfinished.includes(kind)) return [`${kind} did not finish`];
    // librdkafka's thread for the dead node blocks in getaddrinfo before it hands over that node's partitions.
    const lookupMs = fault === 'no-dns' && kind === 'librdkafka' ? failedLookupMs : 0;
    return waitMs > RESUME_MS_MAX + lookupMs ? [`${kind} waited ${waitMs} ms`] : [];
  });
}
