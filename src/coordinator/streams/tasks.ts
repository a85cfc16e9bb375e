/**
 * Maps Kafka Streams tasks to the partitions that they read. Members are assigned partitions like any
 * consumer, but the partitions of one task always stay together.
 */

import type { Tasks } from '../../protocol/messages/streams-group-heartbeat.ts';
import { type AssignorMember, assignUniform } from '../consumer/assignors.ts';
import { type PartitionKey, parseKey, partitionKey } from '../partitions.ts';
import type { TaskSource } from './topology.ts';

/** Balances tasks with as few moves as possible, because a moved task must restore its state. */
export function assignTasks(
  members: readonly AssignorMember[],
  sources: readonly TaskSource[],
): Map<string, Set<PartitionKey>> {
  // Reuse the partition assignor to assign tasks. A subtopology has one task per partition of its source
  // topic with the most partitions, so assigning that topic's partitions assigns the tasks.
  const widest = new Map(
    sources.flatMap((source) => widestOf(source) ?? []).map(({ id, count }) => [id, count]),
  );
  const topicIds = new Set(widest.keys());
  const assigned = assignUniform(
    members.map((member) => ({ ...member, topicIds, previous: interleaved(member.previous) })),
    widest,
  );
  return new Map(
    [...assigned].map(([memberId, keys]) => [memberId, partitionsOf(tasksOf(keys, sources), sources)]),
  );
}

/**
 * Sorts a member's partitions by partition number, so that tasks of different subtopologies alternate. When
 * the member must give up tasks, the assignor keeps those at the start of the list. The member thus keeps a
 * mix of subtopologies, which may differ in cost.
 */
const interleaved = (keys: ReadonlySet<PartitionKey>): Set<PartitionKey> =>
  new Set([...keys].sort().sort((a, b) => parseKey(a).partition - parseKey(b).partition));

/** Returns the source topic partitions that the given Kafka Streams tasks read. */
export function partitionsOf(tasks: Readonly<Tasks>, sources: readonly TaskSource[]): Set<PartitionKey> {
  const keys = new Set<PartitionKey>();
  const named = new Map<string, Set<number>>();
  for (const { subtopologyId, partitions } of tasks) {
    const known = named.get(subtopologyId) ?? new Set();
    for (const partition of partitions) known.add(partition);
    named.set(subtopologyId, known);
  }
  // Iterate over the partitions that exist, not over the tasks that the client listed. That list can be
  // arbitrarily long, and each task would have to be checked against every source topic.
  for (const { subtopologyId, counts } of sources) {
    const partitions = named.get(subtopologyId);
    if (!partitions) continue;
    for (const [topicId, count] of counts)
      for (let partition = 0; partition < count; partition++)
        if (partitions.has(partition)) keys.add(partitionKey(topicId, partition));
  }
  return keys;
}

/** Returns the Kafka Streams tasks that read the given partitions. */
export function tasksOf(keys: ReadonlySet<PartitionKey>, sources: readonly TaskSource[]): Tasks {
  return sources.flatMap((source) => {
    const { id, count } = widestOf(source) ?? { id: '', count: 0 };
    const partitions = Array.from({ length: count }, (_, partition) => partition).filter((partition) =>
      keys.has(partitionKey(id, partition)),
    );
    return partitions.length === 0 ? [] : [{ subtopologyId: source.subtopologyId, partitions }];
  });
}

function widestOf({ counts }: TaskSource): { readonly id: string; readonly count: number } | undefined {
  const [widest] = [...counts].sort(([a, m], [b, n]) => n - m || (a < b ? -1 : 1));
  return widest && { id: widest[0], count: widest[1] };
}
