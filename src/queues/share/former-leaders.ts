/**
 * Acquiring a record is not stored, so nothing fences a former leader's deliveries. A fenced broker has lost its
 * lease, but a reassignment or a preferred election replaces a leader whose lease is still valid. It could then
 * deliver records that its successor has finished. The successor therefore delivers nothing until the former
 * leader has applied the change, which normally takes one round trip, or until that lease has expired.
 */

import { deltaOf } from '../../core/cluster/metadata/delta.ts';
import type { MetadataImage } from '../../core/cluster/metadata/image.ts';
import type { Platform } from '../../core/platform/ports.ts';
import { sleep } from '../../core/platform/time/retry.ts';
import type { PartitionId } from '../../core/storage/replication/types.ts';

const RETRY_MS = 20;

interface FormerLeadersOptions extends Pick<Platform, 'clock' | 'timers'> {
  readonly nodeId: number;
  readonly leaseMs: number;
  image(): MetadataImage;
  /** Asks a broker for the index of the metadata that it has applied. */
  appliedIndex(brokerId: number): Promise<number>;
}

/** The leadership that one broker has lost, possibly without knowing it. */
interface Handover {
  readonly partitions: PartitionId[];
  /** The metadata index of the latest change. */
  readonly index: number;
  readonly leaseEndMs: number;
}

export class FormerLeaders {
  readonly #options: FormerLeadersOptions;
  readonly #handovers = new Map<number, Handover>();

  constructor(options: FormerLeadersOptions) {
    this.#options = options;
  }

  /** True while another broker may still deliver records of a partition that this node leads. */
  get mayDeliver(): boolean {
    const { nodeId, image } = this.#options;
    const isLed = ({ topicId, partition }: PartitionId) =>
      image().partition(topicId, partition)?.leader === nodeId;
    for (const brokerId of this.#handovers.keys())
      if (this.#pending(brokerId)?.partitions.some(isLed)) return true;
    return false;
  }

  /** Call it after each change of the metadata. Followers track handovers too, because they may lead next. */
  onApplied(before: MetadataImage, after: MetadataImage): void {
    if (before.topics === after.topics || after.sharePartitionCount === 0) return;
    const { nodeId } = this.#options;
    let shared: Set<string> | undefined;
    for (const { partitions } of deltaOf(before.topics, after.topics).changed)
      for (const { topicId, partition, leader, replicas } of partitions) {
        const former = before.partition(topicId, partition)?.leader ?? leader;
        if (former === leader || former === nodeId || !replicas.includes(nodeId)) continue;
        shared ??= new Set([...after.shareStates.values()].flatMap((topics) => [...topics.keys()]));
        if (shared.has(topicId)) this.#add(former, { topicId, partition }, after.index);
      }
  }

  /** Stops polling. */
  close(): void {
    this.#handovers.clear();
  }

  #add(brokerId: number, partition: PartitionId, index: number): void {
    const { clock, leaseMs } = this.#options;
    const known = this.#handovers.get(brokerId);
    const partitions = known?.partitions ?? [];
    partitions.push(partition);
    this.#handovers.set(brokerId, { partitions, index, leaseEndMs: clock.monotonicMs() + leaseMs });
    if (!known) void this.#poll(brokerId);
  }

  /** Returns a broker's handover, unless the broker is fenced or its lease has expired. */
  #pending(brokerId: number): Handover | undefined {
    const { clock, image } = this.#options;
    const handover = this.#handovers.get(brokerId);
    const isLive = image().brokers.get(brokerId)?.fenced === false;
    return handover && isLive && clock.monotonicMs() < handover.leaseEndMs ? handover : undefined;
  }

  async #poll(brokerId: number): Promise<void> {
    const { appliedIndex, timers } = this.#options;
    while (this.#pending(brokerId)) {
      const applied = await appliedIndex(brokerId).catch(() => -1);
      if (applied >= (this.#pending(brokerId)?.index ?? -1)) break;
      await sleep(timers, RETRY_MS);
    }
    this.#handovers.delete(brokerId);
  }
}
