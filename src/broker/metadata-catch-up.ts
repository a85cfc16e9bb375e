/**
 * A client may hear of a new partition from a node that has applied more of the metadata log than the partition's leader.
 * Some clients do not retry their first request. So before this node reports a partition as unknown, it applies everything
 * that was committed when the request arrived.
 */

import type { MetadataImage } from '../metadata/image.ts';
import { OFFSETS_TOPIC_ID, OFFSETS_TOPIC_NAME } from '../metadata/offsets-topic.ts';
import { resolveTopic } from '../metadata/resolve-topic.ts';
import type { Clock, Timers } from '../platform/ports.ts';
import { Pause } from '../platform/time/pause.ts';

/**
 * The timeout for getting the controller's commit index, and separately for applying the metadata log up to
 * that index. Each normally takes one round trip.
 */
const WAIT_MS_MAX = 250;

export interface MetadataCatchUpOptions {
  readonly clock: Clock;
  readonly timers: Timers;
  image(): MetadataImage;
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
  // `__consumer_offsets` never gains partitions, and looking it up would build an image of each one.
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
  #targetIndex = 0;
  #isRunning = false;

  constructor(options: MetadataCatchUpOptions) {
    this.#options = options;
    this.#applying = new Pause(options);
  }

  /**
   * Waits until the metadata image satisfies `isKnown`, this node has caught up with the controller, or the
   * wait times out. Returns undefined if `isKnown` is already true. At most one request to the controller is
   * in flight, however many callers wait.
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
  }

  async #run(): Promise<void> {
    const { image, commitIndex } = this.#options;
    this.#isRunning = true;
    while (this.#waiters.size > 0) {
      // This iteration covers only the requests that are already waiting. Later requests need a newer commit
      // index.
      const covered = [...this.#waiters];
      // Without a controller, the client gets the retriable error that this node's metadata implies.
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
