/**
 * Places new replicas one at a time, each on the broker that has the fewest replicas of the topic. This
 * spreads a topic's leaders and replicas evenly, and cluster-wide load only breaks ties. Replicas of the same
 * partition go to different machines and racks whenever possible.
 */

import { assert } from '../../../platform/assert.ts';
import { type MetadataImage, targetReplicasOf } from '../../metadata/image.ts';
import { changedKeys, persistentMap } from '../../metadata/persistent-map.ts';

/** A broker that can host new replicas. */
export interface UsableBroker {
  readonly id: number;
  readonly rack: string | null;
  /**
   * The name of the physical machine that the broker shares with other brokers, or null if it shares none.
   * Names are compared only within a rack.
   */
  readonly machine: string | null;
}

export interface PlacementRequest {
  /** The available brokers. There must be at least `replicationFactor`. */
  readonly brokers: readonly UsableBroker[];
  readonly partitions: number;
  readonly replicationFactor: number;
  /** The replicas of the topic's existing partitions. */
  readonly existingReplicas: readonly (readonly number[])[];
  /** The number of preferred leaders and replicas on each broker across all topics, keyed by broker id. */
  readonly clusterLoad: ReadonlyMap<number, Load>;
  /** A random number in [0, 1) that breaks ties between equally loaded brokers. */
  readonly start: number;
}

export interface Load {
  leaders: number;
  replicas: number;
}

interface Candidate extends UsableBroker {
  /** The final tie-breaker: the broker's position in id order, rotated by a random offset. */
  readonly rank: number;
  readonly inTopic: Load;
  readonly inCluster: Load;
  /**
   * For each leader's broker id, the number of its partitions that have this broker as their second replica.
   * The second replica is the first choice to take over, so balancing these counts spreads a failed leader's
   * partitions over the other brokers.
   */
  readonly secondReplicaCounts: Map<number, number>;
}

/** Returns the replicas of each new partition, with the preferred leader first. */
export function assignReplicas(request: PlacementRequest): number[][] {
  const candidates = candidatesOf(request);
  return Array.from({ length: request.partitions }, () => placeOne(candidates, request.replicationFactor));
}

function candidatesOf({ brokers, existingReplicas, clusterLoad, start }: PlacementRequest): Candidate[] {
  const sorted = [...brokers].sort((a, b) => a.id - b.id);
  const offset = Math.floor(start * sorted.length);
  const candidates = sorted.map(({ id, rack, machine }, i): Candidate => {
    const inCluster = { ...(clusterLoad.get(id) ?? { leaders: 0, replicas: 0 }) };
    const rank = (i - offset + sorted.length) % sorted.length;
    return {
      id,
      rack,
      machine,
      rank,
      inTopic: { leaders: 0, replicas: 0 },
      inCluster,
      secondReplicaCounts: new Map(),
    };
  });
  for (const replicas of existingReplicas) {
    const chosen = replicas.map((id) => candidates.find((candidate) => candidate.id === id));
    count(chosen, (candidate) => candidate.inTopic);
  }
  return candidates;
}

function placeOne(candidates: readonly Candidate[], replicationFactor: number): number[] {
  const leader = least(candidates, (c) => [
    c.inTopic.leaders,
    c.inTopic.replicas,
    c.inCluster.leaders,
    c.rank,
  ]);
  const chosen = [leader];
  while (chosen.length < replicationFactor) {
    const free = candidates.filter((candidate) => !chosen.includes(candidate));
    const follower = least(free, (c) => [
      // Prefer the machine, and then the rack, with the fewest replicas of this partition. This order still
      // spreads replicas over racks, because in a rack without a replica no machine has one either.
      chosen.filter((other) => isSameMachine(other, c)).length,
      chosen.filter((other) => other.rack === c.rack).length,
      c.inTopic.replicas,
      chosen.length === 1 ? (c.secondReplicaCounts.get(leader.id) ?? 0) : 0,
      c.inCluster.replicas,
      c.rank,
    ]);
    if (chosen.length === 1)
      follower.secondReplicaCounts.set(leader.id, (follower.secondReplicaCounts.get(leader.id) ?? 0) + 1);
    chosen.push(follower);
  }
  count(chosen, (candidate) => candidate.inTopic);
  count(chosen, (candidate) => candidate.inCluster);
  return chosen.map((candidate) => candidate.id);
}

function isSameMachine(a: UsableBroker, b: UsableBroker): boolean {
  return a.machine !== null && a.machine === b.machine && a.rack === b.rack;
}

/** The candidate with the smallest key, compared element by element. */
function least(candidates: readonly Candidate[], key: (candidate: Candidate) => number[]): Candidate {
  let best: { candidate: Candidate; key: number[] } | undefined;
  for (const candidate of candidates) {
    const own = key(candidate);
    if (!best || isLess(own, best.key)) best = { candidate, key: own };
  }
  assert(best, 'a placement has enough brokers for its replicas');
  return best.candidate;
}

function isLess(a: readonly number[], b: readonly number[]): boolean {
  const at = a.findIndex((value, i) => value !== b[i]);
  return at >= 0 && (a[at] ?? 0) < (b[at] ?? 0);
}

function count(replicas: readonly (Candidate | undefined)[], load: (candidate: Candidate) => Load): void {
  replicas.forEach((candidate, i) => {
    if (!candidate) return;
    load(candidate).replicas++;
    if (i === 0) load(candidate).leaders++;
  });
}

/** Counts the preferred leaders and replicas on each broker. It visits only the topics that changed since the last count. */
export class ClusterLoad {
  readonly #loads = new Map<number, Load>();
  #counted: MetadataImage['topics'] = persistentMap();

  /** Returns a copy of the counts, keyed by broker id. */
  of({ topics }: MetadataImage): Map<number, Load> {
    for (const id of changedKeys(this.#counted, topics)) {
      addLoad(this.#loads, this.#counted.get(id)?.partitions.map(targetReplicasOf) ?? [], -1);
      addLoad(this.#loads, topics.get(id)?.partitions.map(targetReplicasOf) ?? []);
    }
    this.#counted = topics;
    return new Map([...this.#loads].map(([id, load]) => [id, { ...load }]));
  }
}

/**
 * Adds partitions to the per-broker counts in `loads`. Each partition is a list of broker ids, with the
 * preferred leader first.
 */
export function addLoad(
  loads: Map<number, Load>,
  partitions: readonly (readonly number[])[],
  sign: 1 | -1 = 1,
): void {
  for (const replicas of partitions) {
    replicas.forEach((id, i) => {
      const load = loads.get(id) ?? { leaders: 0, replicas: 0 };
      load.replicas += sign;
      if (i === 0) load.leaders += sign;
      loads.set(id, load);
    });
  }
}
