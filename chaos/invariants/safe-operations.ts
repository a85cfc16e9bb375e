import { isCordoned } from '../../src/core/cluster/metadata/broker-configs.ts';
import { deltaOf } from '../../src/core/cluster/metadata/delta.ts';
import {
  type MetadataImage,
  minIsrOf,
  NO_LEADER,
  type PartitionImage,
  replicationFactorOf,
  type TopicImage,
  targetReplicasOf,
} from '../../src/core/cluster/metadata/image.ts';
import type { SimCluster } from '../cluster/sim-cluster.ts';
import type { Invariant } from './invariant.ts';
import { InvariantViolation } from './violation.ts';

/** The topic that fills the disks of the workload `operations`, and the least size of each of its partitions. */
export const BALLAST = 'ballast';
export const BALLAST_BYTES = 2 ** 18;
const CEILING = 0.85;

/** Checks that operations never lower availability. Nothing else may move partitions in the run. */
export class SafeOperations implements Invariant {
  readonly #cluster: SimCluster;

  constructor(cluster: SimCluster) {
    this.#cluster = cluster;
  }

  onCommitted(before: MetadataImage, after: MetadataImage): void {
    for (const topic of deltaOf(before.topics, after.topics).changed) {
      const old = before.topics.get(topic.id);
      for (const now of topic.partitions) {
        const was = old?.partitions[now.partition];
        if (!old || !was || (`${was.replicas}` === `${now.replicas}` && old.config === topic.config))
          continue;
        const what = `${topic.name}-${now.partition}: ${JSON.stringify(was)} became ${JSON.stringify(now)}`;
        if (before.brokers === after.brokers && isWritable(old, was) && !isWritable(topic, now))
          throw new InvariantViolation('operation stopped writes', what);
        if (targetReplicasOf(now).length < replicationFactorOf(was))
          throw new InvariantViolation('operation lowered the replication factor', what);
        const added = now.replicas.filter((id) => !was.replicas.includes(id));
        if (added.length > 0) checkRacks(after, was, now, what);
        for (const id of added) this.#checkTarget(after, id, what);
      }
    }
  }

  #checkTarget(image: MetadataImage, id: number, what: string): void {
    if (isCordoned(image, id)) throw new InvariantViolation('operation copied to a drained node', what);
    const held = image.topicByName(BALLAST)?.partitions.filter(({ replicas }) => replicas.includes(id)) ?? [];
    const { capacityBytes } = this.#cluster.member(id).machine.disk;
    if (held.length * BALLAST_BYTES > CEILING * capacityBytes)
      throw new InvariantViolation(
        'operation overfilled a disk',
        `${held.length} in ${capacityBytes} bytes; ${what}`,
      );
  }
}

const isWritable = (topic: TopicImage, partition: PartitionImage): boolean =>
  partition.leader !== NO_LEADER && partition.isr.length >= minIsrOf(topic, partition);

/** A move may give up a rack only to replace a dead node, or with a warning. */
function checkRacks(image: MetadataImage, was: PartitionImage, now: PartitionImage, what: string): void {
  const racksOf = (partition: PartitionImage) =>
    new Set(targetReplicasOf(partition).map((id) => image.broker(id)?.rack)).size;
  const { dead = [], warnings = [] } = image.operation ?? {};
  if (racksOf(now) >= racksOf(was) || was.replicas.some((id) => dead.includes(id))) return;
  if (!warnings.some((warning) => warning.includes('share a rack')))
    throw new InvariantViolation('operation gave up a rack without a warning', what);
}
