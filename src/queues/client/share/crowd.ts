/** The share members of one client, whose number decides on their connections and on the pace of their requests. */

import type { Cluster } from '../../../core/client/cluster/cluster.ts';

/** Up to this many members retry with the configured backoff. */
const MEMBERS_AT_FULL_PACE = 100;
const FACTOR_MAX = 10;

/** The periodic requests of this many members leave together, so they share system calls and warm caches. */
const MEMBERS_PER_BURST = 64;
/** The golden ratio spreads any number of bursts evenly over their period. */
const BURST_PHASE = 0.618;

const phasesOfClients = new WeakMap<Cluster, number>();
const numbersOfClients = new WeakMap<Cluster, Set<number>>();

/** Returns the numbers of a client's open members. */
export function memberNumbersOf(cluster: Cluster): Set<number> {
  const numbers = numbersOfClients.get(cluster) ?? new Set();
  numbersOfClients.set(cluster, numbers);
  return numbers;
}

/** Multiplies the backoff and the long polls of idle members, so that a client's requests per second do not grow with their number. */
export const idleBackoffFactor = (cluster: Cluster): number =>
  cluster.runtime.edition
    ? Math.min(FACTOR_MAX, Math.max(1, memberNumbersOf(cluster).size / MEMBERS_AT_FULL_PACE))
    : 1;

/** Shortens the pause before a periodic request of a member, so that it ends together with the others of its burst. */
export function alignPause(cluster: Cluster, number: number, pauseMs: number): number {
  const { size } = memberNumbersOf(cluster);
  const { random, realTime } = cluster.runtime;
  if (size === 1) return pauseMs;
  // Instances that started together have similar clocks, and their bursts would coincide.
  if (size > MEMBERS_PER_BURST && !phasesOfClients.has(cluster)) phasesOfClients.set(cluster, random.float());
  const phase = Math.floor(number / MEMBERS_PER_BURST) * BURST_PHASE + (phasesOfClients.get(cluster) ?? 0);
  return Math.ceil(pauseMs - ((realTime.clock.monotonicMs() + phase * pauseMs) % pauseMs));
}
