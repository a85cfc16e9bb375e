import { deltaOf } from '../../src/core/cluster/metadata/delta.ts';
import type { MetadataImage } from '../../src/core/cluster/metadata/image.ts';
import type { OdradekNode } from '../../src/node/odradek-node.ts';
import type { ClusterNode } from '../cluster/sim-cluster.ts';
import type { Invariant } from './invariant.ts';
import { InvariantViolation } from './violation.ts';

/** Checks that a node deletes a log only after a topic deletion or reassignment has committed (NATS 7556). */
export class RemovedLogs implements Invariant {
  readonly #image: () => MetadataImage;
  readonly #guard: (check: () => void) => void;
  /** Committed removals that nodes have not executed yet. The replica may be assigned again in the meantime. */
  readonly #due = new Set<string>();

  /** @param guard Runs a check and defers its error, which the node's code might otherwise catch. */
  constructor(image: () => MetadataImage, guard: (check: () => void) => void) {
    this.#image = image;
    this.#guard = guard;
  }

  attach({ id }: ClusterNode, { logs }: OdradekNode): void {
    const remove = logs.remove.bind(logs);
    logs.remove = (topicId, partition) => {
      // A corrupt log may also be deleted, in order to re-replicate it.
      const isCorrupt = logs.get(topicId, partition)?.failed !== undefined;
      if (!isCorrupt) this.#guard(() => this.#require(id, topicId, partition));
      return remove(topicId, partition);
    };
  }

  onCommitted(before: MetadataImage, after: MetadataImage): void {
    for (const topic of deltaOf(before.topics, after.topics).changed)
      for (const { partition, replicas } of before.topics.get(topic.id)?.partitions ?? [])
        for (const id of replicas)
          if (!after.partition(topic.id, partition)?.replicas.includes(id))
            this.#due.add(`${id} ${topic.id}-${partition}`);
  }

  #require(nodeId: number, topicId: string, partition: number): void {
    if (this.#due.delete(`${nodeId} ${topicId}-${partition}`)) return;
    const image = this.#image().partition(topicId, partition);
    if (!image?.replicas.includes(nodeId)) return;
    const what = `node ${nodeId}: ${topicId}-${partition}, whose replicas are ${image.replicas}`;
    throw new InvariantViolation('log removed without a committed removal', what);
  }
}
