/** Finds the topics of streams applications, which a restore and a standby must not separate. */

import { appOfTopic } from '../../protocol/topics/internal-topics.ts';
import type { MetadataImage } from './image.ts';

export { appOfTopic };

/** A streams application that has internal topics. */
export interface StreamsApp {
  readonly id: string;
  readonly internalTopics: readonly string[];
  /** The other topics in which it has offsets. */
  readonly inputs: readonly string[];
}

/** The topics and groups of a cluster that receives a backup. */
interface Receiver {
  readonly topics: ReadonlyMap<string, unknown>;
  readonly groups: ReadonlyMap<string, { readonly offsets: readonly { readonly topic: string }[] }>;
}

const NO_RECEIVER: Receiver = { topics: new Map(), groups: new Map() };

/** Lists the applications of a cluster or its backup, and those of the cluster that receives the backup. */
export function findApps(image: MetadataImage, target: Receiver = NO_RECEIVER): StreamsApp[] {
  const internal = new Map<string, string[]>();
  const add = (id: string, name: string) => internal.set(id, [...(internal.get(id) ?? []), name]);
  // A classic Kafka Streams group, and a restored group that has not run yet, have no topology.
  for (const name of new Set([...image.topicIds.keys(), ...target.topics.keys()].sort())) {
    const id = appOfTopic(name, (each) => image.groups.has(each) || target.groups.has(each));
    if (id !== undefined) add(id, name);
  }
  // Kafka Streams can use an input as the changelog of its table.
  for (const [id, { topology }] of image.groups)
    for (const { stateChangelogTopics, repartitionSourceTopics, sourceTopics } of topology?.subtopologies ??
      [])
      for (const { name } of [...stateChangelogTopics, ...repartitionSourceTopics])
        if (image.topicIds.has(name) && !sourceTopics.includes(name)) add(id, name);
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
