/**
 * Finds the streams applications that a restore affects, and decides where their state comes from. Pure: no I/O.
 *
 * The offsets and the internal topics of an application must come from the same moment. Otherwise it counts records
 * twice or not at all.
 */

import { addTo } from '../../../client/grouping.ts';
import type { MetadataImage } from '../../../cluster/metadata/image.ts';
import type { History } from './history.ts';
import type { TargetFacts } from './target-facts.ts';
import { listOf } from './topic-plan.ts';

/** The names that Odradek and Kafka Streams give to the internal topics of an application, after its id. */
const INTERNAL_SUFFIX = /-(changelog|repartition|subscription-(registration|response)-topic)$/;

/**
 * Where an application continues: as in the `backup`, as in the `earlier` backup, or from the `start` of its inputs
 * with empty internal topics.
 */
export type StateSource = 'backup' | 'earlier' | 'start';

/** A streams application that has internal topics. */
export interface StreamsApp {
  readonly id: string;
  readonly internalTopics: readonly string[];
  /** The other topics in which it has offsets. */
  readonly inputs: readonly string[];
}

/** Lists the applications of the backup and of the receiving cluster. */
export function findApps(image: MetadataImage, target: TargetFacts): StreamsApp[] {
  const internal = new Map<string, string[]>();
  // A classic Kafka Streams group, and a restored group that has not run yet, have no topology.
  for (const name of new Set([...image.topicIds.keys(), ...target.topics.keys()].sort())) {
    if (!INTERNAL_SUFFIX.test(name)) continue;
    let id = name;
    do id = id.slice(0, Math.max(0, id.lastIndexOf('-')));
    while (id !== '' && !image.groups.has(id) && !target.groups.has(id));
    if (id !== '') addTo(internal, id, name);
  }
  // Kafka Streams can use an input as the changelog of its table.
  for (const [id, { topology }] of image.groups)
    for (const { stateChangelogTopics, repartitionSourceTopics, sourceTopics } of topology?.subtopologies ??
      [])
      for (const { name } of [...stateChangelogTopics, ...repartitionSourceTopics])
        if (image.topicIds.has(name) && !sourceTopics.includes(name)) addTo(internal, id, name);
  return Array.from(internal, ([id, names]) => {
    const read = [
      ...Array.from(
        image.groups.get(id)?.offsets.keys() ?? [],
        (topicId) => image.topics.get(topicId)?.name ?? [],
      ),
      ...(target.groups.get(id)?.offsets ?? []).map(({ topic }) => topic),
    ].flat();
    return {
      id,
      internalTopics: [...new Set(names)],
      inputs: [...new Set(read)].filter((name) => !names.includes(name)),
    };
  });
}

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
