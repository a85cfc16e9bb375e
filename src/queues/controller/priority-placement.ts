/** Gives the priority topics of a queue with limits per key the leaders and replicas of its main topic. */

import { Draft } from '../../core/cluster/controller/draft.ts';
import { canMoveTo } from '../../core/cluster/controller/partitions/leaders.ts';
import { moveLeader } from '../../core/cluster/controller/partitions/partition-change.ts';
import { reassign } from '../../core/cluster/controller/partitions/reassignments.ts';
import {
  type MetadataImage,
  NO_LEADER,
  type PartitionImage,
  type TopicImage,
} from '../../core/cluster/metadata/image.ts';
import type { RecordOf } from '../../core/cluster/metadata/records.ts';
import { followersOf, limitsKeys } from '../metadata/priority-leaders.ts';

/** Bounds one log entry. The next review continues. */
const CHANGES_MAX = 500;

export class PriorityPlacement {
  #configs: MetadataImage['groupConfigs'] | undefined;
  #queues: readonly string[] = [];

  review(image: MetadataImage): Draft {
    if (image.groupConfigs !== this.#configs)
      this.#queues = [...image.groupConfigs.keys()].filter((groupId) => limitsKeys(image, groupId)).sort();
    this.#configs = image.groupConfigs;
    const draft = new Draft(image);
    for (const queue of this.#queues)
      for (const topic of followersOf(image, queue)) {
        const changes = (image.topicByName(queue)?.partitions ?? [])
          .flatMap((main, index) => follow(image, topic, topic.partitions[index], main) ?? [])
          .slice(0, CHANGES_MAX - draft.records.length);
        if (changes.length === 0) continue;
        draft.pushAll(changes);
        draft.note(
          { topic: topic.name, partitions: changes.length },
          "Moving a priority to the nodes of its queue's main topic, because the queue has limits per key",
        );
      }
    return draft;
  }
}

function follow(
  image: MetadataImage,
  topic: TopicImage,
  partition: PartitionImage | undefined,
  main: PartitionImage,
): RecordOf<'Partition'> | undefined {
  // An offline partition has nothing to copy from, and an unclean election could choose the new, empty replica.
  if (!partition || partition.leader === NO_LEADER) return undefined;
  if (partition.leader !== main.leader && canMoveTo(image, partition, main.leader))
    return moveLeader(partition, main.leader);
  // The leader of the main partition can be any of its replicas after a failover.
  const wanted = main.replicas.filter((id) => image.isActive(id) || partition.replicas.includes(id));
  const canCopy = wanted.some((id) => !partition.replicas.includes(id));
  if (partition.reassignment || main.reassignment || !canCopy) return undefined;
  // The replication factor never falls.
  const target = [...new Set([...wanted, ...partition.replicas])].slice(
    0,
    Math.max(main.replicas.length, partition.replicas.length),
  );
  return reassign(image, topic, partition, target);
}
