/** Applies a group's concurrency limit and its queue's throttle to one partition. It is the shell around `Slots`. */

import type { MetadataImage } from '../../../core/cluster/metadata/image.ts';
import { jobTimeMs } from '../../../core/platform/time/job-time.ts';
import { type QueueLimiterImage, stoppedMsOf } from '../../metadata/sections/queue-limiters.ts';
import { sharePartitionOf, slotsOf } from '../../metadata/sections/share-state.ts';
import { Slots } from '../slots.ts';
import type { PartitionContext, ShareHost } from './context.ts';

export class PartitionLimiter {
  readonly #host: ShareHost;
  readonly #partition: PartitionContext;
  readonly slots: Slots;
  #queueLimiter: QueueLimiterImage | undefined;
  /** The state of all the group's partitions at the last refresh. */
  #groupState: unknown;

  constructor(host: ShareHost, partition: PartitionContext, storedSlots: number) {
    this.#host = host;
    this.#partition = partition;
    this.slots = new Slots(storedSlots);
    this.#queueLimiter = host.image().queueLimiters.get(partition.groupId);
  }

  /** Under a concurrency limit, the number of records that may be delivered now. */
  get spareSlots(): number {
    return this.slots.spare;
  }

  /** Under a concurrency limit, the number of slots that this partition may ask for. */
  get freeSlots(): number {
    const { groupId, topicId, partition, window } = this.#partition;
    const image = this.#host.image();
    const own = sharePartitionOf(image, groupId, topicId, partition)?.slots ?? 0;
    // The image may not have this partition's latest write yet.
    const others = slotsOf(image, groupId) - own;
    const free = Math.max(0, window.config.concurrencyLimit - others - this.heldSlots - this.slots.spare);
    return this.#queueLimiter
      ? this.slots.obtainable(this.#queueLimiter, free, this.#host.clock.monotonicMs())
      : free;
  }

  /** The slots that members use. Until they have reported, those of the former leader may all be in use. */
  get heldSlots(): number {
    const { config, lockedRecords } = this.#partition.window;
    if (config.concurrencyLimit === 0) return 0;
    return this.#partition.takeover.isWaiting ? Math.max(lockedRecords, this.slots.stored) : lockedRecords;
  }

  /** The time for which the queue's limiter stops all deliveries, or 0. */
  get stoppedMs(): number {
    return this.#queueLimiter ? stoppedMsOf(this.#queueLimiter, jobTimeMs(this.#host.clock)) : 0;
  }

  /** Asks the coordinator for slots, and wakes the fetches when it has responded. */
  requestSlots(count: number): void {
    this.slots.request(count);
    this.#host.writer.enqueue(this.#partition);
  }

  /** Follows the metadata. Returns true if the queue's limiter has changed, or another partition may have returned slots. */
  refresh(image: MetadataImage): boolean {
    const { groupId, window } = this.#partition;
    const groupState = window.config.concurrencyLimit > 0 ? image.shareStates.get(groupId) : undefined;
    const limiter = image.queueLimiters.get(groupId);
    const hasChanged = groupState !== this.#groupState || limiter !== this.#queueLimiter;
    if ((limiter?.throttledUntilMs ?? 0) !== (this.#queueLimiter?.throttledUntilMs ?? 0))
      this.#host.permitsOf(groupId)?.reset();
    this.#queueLimiter = limiter;
    this.#groupState = groupState;
    return hasChanged;
  }
}
