/** Reads from the metadata the state from which the impact of a failure is computed. */

import type { Redundancy } from '../../protocol/recovery/failure-impact.ts';
import { isCordoned } from './broker-configs.ts';
import { type MetadataImage, minIsrOf, NO_LEADER } from './image.ts';

/** @param mayDescribe Returns false for a topic whose name the result of the computation must not contain. */
export function redundancyOf(
  image: MetadataImage,
  voters: readonly number[],
  mayDescribe = (_topic: string) => true,
): Redundancy {
  return {
    nodes: image.sortedBrokers().map(({ id, rack, machine, fenced, degradation }) => ({
      id,
      rack,
      machine: machine ?? null,
      isUp: !fenced,
      isDrained: isCordoned(image, id),
      isDegraded: degradation !== undefined,
      isDiskFull: degradation?.cause === 'full-disk',
    })),
    voters,
    // No client uses the topics that a restore stages or a standby keeps after their deletion.
    topics: image
      .sortedTopics()
      .filter((topic) => image.topicIds.get(topic.name) === topic.id)
      .map((topic) => ({
        name: topic.name,
        queue: image.rules.ownerOf(image, topic),
        isHidden: !mayDescribe(topic.name),
        partitions: topic.partitions.map((partition) => ({
          replicas: partition.reassignment?.original ?? partition.replicas,
          isr: partition.isr,
          elr: partition.elr,
          minIsr: minIsrOf(topic, partition),
          isOffline: partition.leader === NO_LEADER,
          isMoving: partition.reassignment !== null,
        })),
      })),
    isGroup: (id) => image.groups.has(id),
  };
}
