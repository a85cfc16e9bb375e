import { deltaOf } from '../../src/core/cluster/metadata/delta.ts';
import type { MetadataImage, PartitionImage } from '../../src/core/cluster/metadata/image.ts';
import type { SimCluster } from '../cluster/sim-cluster.ts';
import type { Invariant } from './invariant.ts';

/**
 * Tracks the durability guarantee of `flush=os`. Acknowledged records are in the page cache of all in-sync
 * replicas, so they survive while one ISR or ELR member keeps its power or has caught up since. A partition
 * may lose records only once no complete replica remains.
 */
export class UnsyncedCopies implements Invariant {
  readonly #image: () => MetadataImage;
  /** For each partition, the nodes that have all acknowledged records. */
  readonly #complete = new Map<string, Set<number>>();
  readonly #lossy = new Set<string>();
  /** Nodes that lost power and have not registered since. ISR changes still refer to their previous process. */
  readonly #unregistered = new Set<number>();

  constructor(cluster: SimCluster, image: () => MetadataImage) {
    this.#image = image;
    for (const { id, machine } of cluster.nodes) {
      const before = machine.onCrash;
      machine.onCrash = (kind) => {
        before?.(kind);
        if (kind === 'power') this.#lostPower(id);
      };
    }
  }

  onCommitted(before: MetadataImage, after: MetadataImage): void {
    for (const { id, epoch } of deltaOf(before.brokers, after.brokers).changed)
      if (epoch !== before.brokers.get(id)?.epoch) this.#unregistered.delete(id);
    for (const { config, partitions } of deltaOf(before.topics, after.topics).changed) {
      if (config.flush !== 'os') continue;
      for (const partition of partitions)
        this.#changed(before.partition(partition.topicId, partition.partition), partition);
    }
  }

  /** True if acknowledged records of the partition may be gone. */
  mayHaveLost(topic: string, partition: number): boolean {
    const image = this.#image().topicByName(topic)?.partitions[partition];
    return image !== undefined && this.#lossy.has(nameOf(image));
  }

  /** Like `mayHaveLost`, for the name of a log. */
  isLossy(name: string): boolean {
    return this.#lossy.has(name);
  }

  /** True if this replica may lack acknowledged records. */
  mayLack(name: string, nodeId: number): boolean {
    const complete = this.#complete.get(name);
    return complete !== undefined && (this.#lossy.has(name) || !complete.has(nodeId));
  }

  /** True if the node lost its power, and did not register again since. */
  lostPower(nodeId: number): boolean {
    return this.#unregistered.has(nodeId);
  }

  /** Records that a replica has lost data. */
  onLost(name: string, nodeId: number): void {
    const complete = this.#complete.get(name);
    if (complete?.delete(nodeId) && complete.size === 0) this.#lossy.add(name);
  }

  #changed(before: PartitionImage | undefined, after: PartitionImage): void {
    const name = nameOf(after);
    const complete = this.#complete.get(name) ?? new Set<number>();
    this.#complete.set(name, complete);
    const was = new Set(before ? [...before.isr, ...before.elr] : []);
    const is = new Set([...after.isr, ...after.elr]);
    for (const id of complete) if (!is.has(id)) complete.delete(id);
    for (const id of is) if (!was.has(id) && !this.#unregistered.has(id)) complete.add(id);
    if (complete.size === 0) this.#lossy.add(name);
  }

  #lostPower(nodeId: number): void {
    this.#unregistered.add(nodeId);
    for (const name of this.#complete.keys()) this.onLost(name, nodeId);
  }
}

const nameOf = ({ topicId, partition }: PartitionImage) => `${topicId}-${partition}`;
