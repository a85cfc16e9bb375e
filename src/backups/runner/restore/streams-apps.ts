/**
 * Decides where the state of the streams applications that a restore affects comes from. Pure: no I/O.
 *
 * The offsets and the internal topics of an application must come from the same moment. Otherwise it counts records
 * twice or not at all.
 */

import type { StreamsApp } from '../../../core/cluster/metadata/streams-apps.ts';
import type { History } from './history.ts';
import type { TargetFacts } from './target-facts.ts';
import { listOf } from './topic-plan.ts';

/**
 * Where an application continues: as in the `backup`, as in the `earlier` backup, or from the `start` of its inputs
 * with empty internal topics.
 */
export type StateSource = 'backup' | 'earlier' | 'start';

/** Describes the harm of restoring only some topics of an application that exists in the receiving cluster. */
export function tornState(
  { id, internalTopics, inputs }: StreamsApp,
  restored: ReadonlySet<string>,
  { image }: History['backup'],
  target: TargetFacts,
): string | undefined {
  const isRead = (name: string) => target.groups.get(id)?.offsets.some(({ topic }) => topic === name);
  const kept = [...internalTopics.filter((name) => target.topics.has(name)), ...inputs.filter(isRead)]
    .filter((name) => !restored.has(name))
    .sort();
  const hasState = internalTopics.some((name) => target.topics.has(name) || restored.has(name));
  if (kept.length === 0 || !hasState) return undefined;
  const remedy = kept.every((name) => image.topicIds.has(name))
    ? `Add ${kept.map((name) => `--topic ${name}`).join(' ')}, or`
    : 'The backup does not have all of them, so';
  return (
    `The streams application ${id} would count records twice or miss them, because it keeps its current state or ` +
    `offsets in ${listOf(kept)}. ${remedy} run "odradek streams reset ${id}" first`
  );
}

/** Returns the latest source that is known not to be ahead of the point in time. */
export function rewoundSource({ id, internalTopics }: StreamsApp, { backup, earlier }: History): StateSource {
  if (!earlier?.image.groups.get(id)?.offsets.size) return 'start';
  const isUsable = (name: string) => {
    const [before, after] = [earlier, backup].map(({ manifest }) =>
      manifest.topics.find((each) => each.name === name),
    );
    if (!before) return !earlier.image.topicIds.has(name);
    return !after || before.partitions.length === after.partitions.length;
  };
  return internalTopics.every(isUsable) ? 'earlier' : 'start';
}
