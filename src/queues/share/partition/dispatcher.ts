/** Selects the records of a share partition for a fetch, within all limits, and locks them. */

import { freezeOf } from '../../../core/cluster/metadata/sections/freezes.ts';
import { jobTimeMs } from '../../../core/platform/time/job-time.ts';
import { recordLocksOf } from '../../metadata/sections/share-state.ts';
import { ResponseBatches } from '../batch-cache.ts';
import { TurnWait } from '../last-attempts.ts';
import { SHARE_METRICS } from '../metrics.ts';
import type { Holder } from '../range-list.ts';
import { type Selection, type SelectionLimits, select } from '../selection.ts';
import { type AcquiredRecords, STORE_LEASE_AFTER_MS } from '../window.ts';
import type { PartitionContext, ShareHost } from './context.ts';
import type { PartitionLimiter } from './limiter.ts';
import type { PartitionReporter } from './reporter.ts';
import type { PartitionStore } from './store.ts';

/** The room that is left in a response. */
export interface Room {
  readonly recordsWanted: number;
  readonly recordsMax: number;
  readonly bytesMax: number;
  readonly isEmpty: boolean;
  readonly acceptsSuspect: boolean;
  /** What other partitions have selected for the response. */
  readonly offered: readonly Selection[];
  /** True if the member may fail all records of a response because of one. */
  readonly mayFailTogether: boolean;
  /** True if the member could poll a last attempt of `nodeId` together with a retry of another leader. */
  isPreceded(nodeId: number): boolean;
}

/** Records that a fetch may acquire, as long as it does so synchronously. */
export interface Offer {
  readonly selection: Selection;
  readonly batches: ResponseBatches;
}

export class Dispatcher {
  readonly #host: ShareHost;
  readonly #partition: PartitionContext;
  readonly #store: PartitionStore;
  readonly #limiter: PartitionLimiter;
  readonly #reporter: PartitionReporter;
  readonly #turnWait = new TurnWait();
  /** True if a selection found nothing and nothing has changed since, which spares other fetches the search. */
  #isDrained = false;

  constructor(
    host: ShareHost,
    partition: PartitionContext,
    store: PartitionStore,
    limiter: PartitionLimiter,
    reporter: PartitionReporter,
  ) {
    this.#host = host;
    this.#partition = partition;
    this.#store = store;
    this.#limiter = limiter;
    this.#reporter = reporter;
  }

  /** Makes the next offer search again, because records may have become available. */
  onChange(): void {
    this.#isDrained = false;
  }

  /**
   * Finds records for a fetch, or returns undefined if it is known that there are none.
   * @throws KafkaError or RecordBatchError if the log cannot be read
   */
  offer(room: Room): Offer | undefined {
    const { window, cache, fair } = this.#partition;
    if (this.#isDrained || !this.#partition.isReady || window.config.isPaused) return undefined;
    const { limits, meter, timers, clock } = this.#host;
    const image = this.#host.image();
    // A planned switch lets the running jobs finish, and starts no others.
    if (freezeOf(image, this.#partition.topicId)) return undefined;
    const { stoppedMs } = this.#limiter;
    if (stoppedMs > 0) return void this.#partition.updateAfter(stoppedMs, clock.monotonicMs());
    const locksMax = recordLocksOf(image, window.config, limits.shareRangesMax);
    const isClusterFull = image.shareRangeCount > limits.shareRangesMax;
    this.#partition.dropDeleted();
    const batches = new ResponseBatches(cache, room.bytesMax, room.isEmpty);
    const selectionLimits: SelectionLimits = {
      recordsWanted: room.recordsWanted,
      recordsMax: Math.min(room.recordsMax, locksMax - window.lockedRecords),
      windowRecordsMax: isClusterFull ? locksMax : limits.shareWindowRecordsMax,
      isOrdered: cache.rules.isOrdered,
      acceptsSuspect: room.acceptsSuspect,
      deliveryCountLimit: room.mayFailTogether ? window.config.deliveryCountLimit : Number.POSITIVE_INFINITY,
      isEmpty: room.isEmpty,
      jobTimeMs: jobTimeMs(clock),
      awaitsTurn: () => this.#awaitsTurn(room),
    };
    const selection =
      fair?.select(batches, selectionLimits, room.offered) ?? select(window.ranges, batches, selectionLimits);
    if (fair) this.#partition.updateAfter(fair.waitMs, clock.monotonicMs());
    const hasSkipped = selection.hasSkippedSuspect || selection.hasSkippedShrunk;
    // Another partition of the group can free a key.
    const isShared = fair !== undefined && fair.group.partitions.size > 1;
    this.#isDrained = selection.count === 0 && !hasSkipped && !batches.stoppedBy && !isShared;
    if (batches.stoppedBy === 'work') timers.soon(() => this.#partition.wake());
    if (window.lockedRecords >= locksMax) meter.counter(SHARE_METRICS.limited, 'locks').add();
    if (this.#store.writes.hasChanges) this.#host.writer.enqueue(this.#partition);
    else if (selection.isWindowFull)
      this.#reporter.warnOfLimit(
        'window',
        isClusterFull ? 'limits.shareRangesMax' : 'limits.shareWindowRecordsMax',
        'A share group reads no new records, because too many wait for a retry, their key or the dead-letter topic',
      );
    return { selection, batches };
  }

  /** Locks the offered records. */
  acquire({ selection }: Offer, holder: Holder): AcquiredRecords[] {
    const now = this.#partition.now();
    if (this.#partition.window.config.concurrencyLimit > 0) this.#limiter.slots.spare -= selection.count;
    if (holder.leaseId) this.#partition.updateAfter(STORE_LEASE_AFTER_MS, now.monotonicMs);
    if (selection.isShrunk) this.#host.meter.counter(SHARE_METRICS.limited, 'attempts').add();
    this.#partition.fair?.onAcquired(selection, now.jobTimeMs);
    return this.#partition.window.acquire(selection.ranges, holder, now);
  }

  #awaitsTurn(room: Room): boolean {
    const { clock, meter } = this.#host;
    const isPreceded = room.isPreceded(
      this.#host.image().partition(this.#partition.topicId, this.#partition.partition)?.leader ?? -1,
    );
    const mustWait = this.#turnWait.mustWait(isPreceded, clock.monotonicMs());
    if (mustWait) meter.counter(SHARE_METRICS.limited, 'turn').add();
    else if (isPreceded)
      this.#reporter.warn(
        'turn',
        {},
        'Last attempts no longer wait for the retries of other leaders; a Java share consumer that fails whole polls needs share.acquire.mode=record_limit',
      );
    return mustWait;
  }
}
