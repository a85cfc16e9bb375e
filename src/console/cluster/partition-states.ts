/** Classifies partitions as `odradek cluster describe` does, so that the console and the CLI show the same counts. */

import type { TopicDescription } from '../../client/index.ts';
import {
  partitionState,
  type ReassignmentsByPartition,
} from '../../core/client/admin/health/partition-health.ts';
import type { PartitionState } from '../../core/client/admin/operation-types.ts';
import { partitionName } from '../../core/client/topic-partition.ts';

/** What the state of a partition depends on, apart from its description. */
export interface StateInputs {
  readonly moving?: ReassignmentsByPartition | undefined;
  /** The `min.insync.replicas` of the topics that have a replica out of sync. */
  readonly minIsrs?: ReadonlyMap<string, number> | undefined;
}

/** The only internal topic is virtual: its replicas are made up from the list of nodes, and hold no data. */
export const storedTopics = (topics: readonly TopicDescription[]): TopicDescription[] =>
  topics.filter(({ isInternal }) => !isInternal);

export const hasReplicaOutOfSync = ({ isInternal, partitions }: TopicDescription): boolean =>
  !isInternal && partitions.some(({ replicas, isr }) => isr.length < replicas.length);

export function statesOf(
  { name, partitions }: TopicDescription,
  { moving, minIsrs }: StateInputs,
): PartitionState[] {
  return partitions.map((each) => partitionState(name, each, minIsrs?.get(name), moving));
}

/**
 * Returns the moves that `topics` shows. A move may end between the two requests, and its new replicas would then look
 * like old ones that lag. So a move of the previous poll counts for as long as the partition has its replicas.
 */
export function movesShownBy(
  topics: readonly TopicDescription[],
  listed: ReassignmentsByPartition,
  previous: ReassignmentsByPartition,
): ReassignmentsByPartition {
  const shown = new Map(listed);
  for (const { name: topic, partitions } of previous.size > 0 ? topics : [])
    for (const { partition, replicas, isr } of partitions) {
      const name = partitionName({ topic, partition });
      const move = listed.has(name) ? undefined : previous.get(name);
      if (!move || `${move.replicas}` !== `${replicas}`) continue;
      // A move that only adds replicas leaves the list as it is, and is over once they are in sync.
      if (move.removingReplicas.length > 0 || move.addingReplicas.some((id) => !isr.includes(id)))
        shown.set(name, move);
    }
  return shown;
}
