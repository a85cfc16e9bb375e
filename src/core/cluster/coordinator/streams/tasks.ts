/**
 * Maps Kafka Streams tasks to the partitions that they read. Members are assigned partitions like any
 * consumer, but the partitions of one task always stay together.
 */

import type { Tasks } from '../../../protocol/messages/streams-group-heartbeat.ts';
import { type PartitionKey, parseKey, partitionKey, toKeys, toTopics } from '../partitions.ts';
import type { TaskSource } from './topology.ts';

/** A task encoded as `<subtopologyId>:<partition>`, for use in sets and maps. */
export type TaskId = string;

type TaskList = readonly { readonly subtopologyId: string; readonly partitions: readonly number[] }[];

export const taskId = (subtopologyId: string, partition: number): TaskId =>
  partitionKey(subtopologyId, partition);

export function parseTaskId(id: TaskId): { readonly subtopologyId: string; readonly partition: number } {
  const { topicId, partition } = parseKey(id);
  return { subtopologyId: topicId, partition };
}

export const toTaskIds = (tasks: TaskList): Set<TaskId> =>
  toKeys(tasks.map(({ subtopologyId, partitions }) => ({ topicId: subtopologyId, partitions })));

/** Converts task ids to the sorted lists of messages and records. */
export const toTasks = (ids: Iterable<TaskId>): Tasks =>
  toTopics(ids).map(({ topicId, partitions }) => ({ subtopologyId: topicId, partitions }));

/** A subtopology has one task per partition of its source topic with the most partitions. */
export const taskCountOf = (source: TaskSource): number => widestOf(source)?.count ?? 0;

/** Returns the source topic partitions that the given Kafka Streams tasks read. */
export function partitionsOf(tasks: TaskList, sources: readonly TaskSource[]): Set<PartitionKey> {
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
  const byTopic = new Map(toTopics(keys).map(({ topicId, partitions }) => [topicId, partitions]));
  return sources.flatMap((source) => {
    const partitions = byTopic.get(widestOf(source)?.id ?? '') ?? [];
    return partitions.length === 0 ? [] : [{ subtopologyId: source.subtopologyId, partitions }];
  });
}

function widestOf({ counts }: TaskSource): { readonly id: string; readonly count: number } | undefined {
  const [widest] = [...counts].sort(([a, m], [b, n]) => n - m || (a < b ? -1 : 1));
  return widest && { id: widest[0], count: widest[1] };
}
