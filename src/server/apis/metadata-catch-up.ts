/**
 * Lets a request wait for this node's metadata, which may lag behind what the client has learned from another node.
 * What a miss means to the client decides how to wait:
 *
 * - `confirm` must precede every final response, such as a 404, a 410 or an empty result. It fails retriably.
 * - `until` only saves a retry, on paths such as Produce and Fetch whose error is retriable. It gives up silently.
 */

import type { MetadataImage } from '../../cluster/metadata/image.ts';
import { OFFSETS_TOPIC_ID, OFFSETS_TOPIC_NAME } from '../../cluster/metadata/offsets-topic.ts';
import { resolveTopic } from '../../cluster/metadata/resolve-topic.ts';
import { Pause } from '../../platform/time/pause.ts';
import { MetadataBarrier, type MetadataBarrierOptions } from './metadata-barrier.ts';

/**
 * The timeout for getting the controller's commit index, and separately for applying the metadata log up to
 * that index. Each normally takes one round trip.
 */
const WAIT_MS_MAX = 250;

export interface MetadataCatchUpOptions extends MetadataBarrierOptions {
  /** Asks the controller for the commit index of the metadata log. */
  commitIndex(timeoutMs: number): Promise<number>;
}

/** True when the image has this partition of the topic that a request names by id or by name. */
export function hasPartition(
  image: MetadataImage,
  topicId: string,
  name: string,
  partition: number,
): boolean {
  // `__consumer_offsets` never gains partitions, so newer metadata cannot change the result. Skip the lookup,
  // which would generate the metadata of all its partitions.
  if (topicId === OFFSETS_TOPIC_ID || name === OFFSETS_TOPIC_NAME) return true;
  return partition < (resolveTopic(image, topicId, name)?.partitions.length ?? 0);
}

interface Waiter {
  isKnown(image: MetadataImage): boolean;
  resolve(): void;
}

export class MetadataCatchUp {
  readonly #options: MetadataCatchUpOptions;
  /**
   * The requests that wait for metadata, in arrival order, so that batches for one partition are appended in
   * that order.
   */
  readonly #waiters = new Set<Waiter>();
  readonly #applying: Pause;
  readonly #barrier: MetadataBarrier;
  #targetIndex = 0;
  #isRunning = false;

  constructor(options: MetadataCatchUpOptions) {
    this.#options = options;
    this.#applying = new Pause(options);
    this.#barrier = new MetadataBarrier(options);
  }

  /**
   * Resolves once this node has applied all metadata that was committed before the call. A read that must see
   * every acknowledged write calls it before it looks up the leader and its epoch.
   * @throws KafkaError BROKER_NOT_AVAILABLE
   */
  confirm(): Promise<void> {
    return this.#barrier.pass();
  }

  /** Like `confirm`, but with a request of its own, for which the controller may take several seconds. */
  confirmPatiently(): Promise<void> {
    return this.#barrier.passPatiently();
  }

  /** True if `confirm` is unnecessary right now. */
  isCurrent(): boolean {
    return this.#barrier.isPassed();
  }

  /**
   * Waits until the metadata image satisfies `isKnown`, this node has caught up with the controller, or the
   * wait times out. Returns undefined if `isKnown` is already true. At most one request to the controller is
   * in flight, however many callers wait. The image may still be stale afterwards.
   */
  until(isKnown: (image: MetadataImage) => boolean): Promise<void> | undefined {
    if (isKnown(this.#options.image())) return undefined;
    return new Promise((resolve) => {
      this.#waiters.add({ isKnown, resolve });
      if (!this.#isRunning) void this.#run();
    });
  }

  /**
   * Resumes the requests that were waiting for this metadata. Call it after each change of the image, once
   * the replicas have their assignments.
   */
  onApplied(image: MetadataImage): void {
    for (const waiter of this.#waiters) if (waiter.isKnown(image)) this.#release(waiter);
    if (image.index >= this.#targetIndex) this.#applying.end();
    this.#barrier.onApplied(image);
  }

  async #run(): Promise<void> {
    const { image, commitIndex } = this.#options;
    this.#isRunning = true;
    while (this.#waiters.size > 0) {
      // Handle only the requests that are already waiting. A request that arrives later may depend on
      // metadata beyond the commit index fetched below, so it waits for the next iteration.
      const covered = [...this.#waiters];
      // If the controller does not respond, use index 0 to end the wait. The requests then run against the
      // current metadata, and unknown partitions get a retriable error.
      this.#targetIndex = await commitIndex(WAIT_MS_MAX).catch(() => 0);
      if (image().index < this.#targetIndex) this.#applying.extend(WAIT_MS_MAX);
      await this.#applying.over;
      for (const waiter of covered) this.#release(waiter);
    }
    this.#isRunning = false;
  }

  #release(waiter: Waiter): void {
    this.#waiters.delete(waiter);
    waiter.resolve();
  }
}
