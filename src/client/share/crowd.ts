/** The share members of one client, whose number decides on their connections and on the pace of their retries. */

import type { Cluster } from '../cluster/cluster.ts';

/** Up to this many members retry with the configured backoff. */
const MEMBERS_AT_FULL_PACE = 100;
const FACTOR_MAX = 10;

const numbersOfClients = new WeakMap<Cluster, Set<number>>();

/** Returns the numbers of a client's open members. */
export function memberNumbersOf(cluster: Cluster): Set<number> {
  const numbers = numbersOfClients.get(cluster) ?? new Set();
  numbersOfClients.set(cluster, numbers);
  return numbers;
}

/** Multiplies the backoff of idle members, so that a client's retries per second do not grow with their number. */
export const idleBackoffFactor = (cluster: Cluster): number =>
  cluster.runtime.edition
    ? Math.min(FACTOR_MAX, Math.max(1, memberNumbersOf(cluster).size / MEMBERS_AT_FULL_PACE))
    : 1;
