import { deltaOf } from '../../src/core/cluster/metadata/delta.ts';
import {
  type MetadataImage,
  minIsrOf,
  type PartitionImage,
  type TopicImage,
} from '../../src/core/cluster/metadata/image.ts';
import type { Invariant } from './invariant.ts';
import { InvariantViolation } from './violation.ts';

/**
 * Checks that a reassignment ends with its target replicas all in sync, or with the original replicas
 * (KIP-455). An old replica on a full disk may lag, if `min.insync.replicas` others have all committed records.
 */
export class MovedPartitions implements Invariant {
  onCommitted(before: MetadataImage, after: MetadataImage): void {
    for (const topic of deltaOf(before.topics, after.topics).changed)
      for (const partition of topic.partitions) {
        const was = before.partition(topic.id, partition.partition);
        if (was && was !== partition) this.#check(after, topic, was, partition);
      }
  }

  #check(image: MetadataImage, topic: TopicImage, was: PartitionImage, now: PartitionImage): void {
    if (now.reassignment || isSame(was.replicas, now.replicas)) return;
    const { original, target } = was.reassignment ?? { original: was.replicas, target: now.replicas };
    if (isSame(now.replicas, original)) return;
    const what = `${topic.name}-${now.partition}: ${JSON.stringify(was)} became ${JSON.stringify(now)}`;
    const hasEnoughCopies = now.isr.length + now.elr.length >= minIsrOf(topic, now);
    const mayLag = (id: number) =>
      hasEnoughCopies && original.includes(id) && image.broker(id)?.degradation?.cause === 'full-disk';
    if (!now.replicas.every((id) => now.isr.includes(id) || mayLag(id)))
      throw new InvariantViolation('moved to a replica that is not in sync', what);
    // A later request may have changed the target to replicas that were already in sync.
    const isAsked =
      isSame(now.replicas, target) || now.replicas.every((id) => was.isr.includes(id) || mayLag(id));
    if (!isAsked) throw new InvariantViolation('moved to replicas that were not requested', what);
  }
}

const isSame = (a: readonly number[], b: readonly number[]) =>
  a.length === b.length && a.every((id) => b.includes(id));
