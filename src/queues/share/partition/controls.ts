/** Changes records that no member holds, on behalf of an operator or the owner of a tracked job. */

import { isolate } from '../../../core/platform/isolation.ts';
import { KafkaError } from '../../../core/protocol/errors/errors.ts';
import { type OffsetRange, within } from '../../metadata/share-ranges.ts';
import { trackingOf } from '../../protocol/job-tracking.ts';
import type { FailedTicket } from '../../protocol/messages/share-records.ts';
import { readableEndOf } from '../batch-cache.ts';
import { readOriginals } from '../moved-records.ts';
import type { PartitionContext, ShareHost } from './context.ts';
import type { PartitionStore } from './store.ts';

export class RecordControls {
  readonly #host: ShareHost;
  readonly #partition: PartitionContext;
  readonly #store: PartitionStore;

  constructor(host: ShareHost, partition: PartitionContext, store: PartitionStore) {
    this.#host = host;
    this.#partition = partition;
    this.#store = store;
  }

  /**
   * Finishes the records at these offsets that wait for a member or a backoff, and resolves with them once that is
   * durable. A crowded window skips offsets that would split one of its ranges.
   */
  async discard(wanted: readonly OffsetRange[], onlyUndelivered = false): Promise<OffsetRange[]> {
    // A record whose failure is still being stored would be skipped.
    if (this.#store.writes.hasChanges) await this.#store.save();
    if (this.#partition.isClosed || !this.#partition.isReady) throw new KafkaError('LEADER_NOT_AVAILABLE');
    const { window } = this.#partition;
    const discarded = within(
      wanted,
      window.ranges.startOffset,
      readableEndOf(this.#partition.log, this.#partition.cache.rules),
    ).flatMap((offsets) =>
      this.#maySplitAt(offsets.firstOffset) ? window.discard(offsets, onlyUndelivered) : [],
    );
    if (discarded.length > 0) await this.#store.save();
    return discarded;
  }

  /** Rejects the ticket of a failed job, unless a member holds it or has acknowledged it. */
  async reject({ offset, token, turn, error, attempts }: FailedTicket): Promise<OffsetRange[]> {
    const topic = this.#host.image().topics.get(this.#partition.topicId);
    if (!topic || offset >= readableEndOf(this.#partition.log, this.#partition.cache.rules)) return [];
    // After an unclean election, or in a new topic of the same name, the offset belongs to another job.
    const record = (await readOriginals(this.#partition.log, [offset], topic)).records.get(offset);
    const tracking = record instanceof KafkaError ? undefined : trackingOf(record?.headers ?? []);
    if (tracking?.token !== token || tracking.turn !== turn) return [];
    if (this.#partition.isClosed || !this.#partition.isReady) throw new KafkaError('LEADER_NOT_AVAILABLE');
    if (!this.#maySplitAt(offset)) return [];
    const rejected = isolate(this.#partition.isolation, () =>
      this.#partition.window.reject(offset, error, attempts),
    );
    if (rejected.length > 0) await this.#store.save();
    return rejected;
  }

  /** Makes the records at these offsets due now, and resolves with those that had a backoff once that is durable. */
  async endBackoffs(wanted: readonly OffsetRange[]): Promise<OffsetRange[]> {
    if (this.#store.writes.hasChanges) await this.#store.save();
    if (this.#partition.isClosed) throw new KafkaError('LEADER_NOT_AVAILABLE');
    const ended = wanted.flatMap((offsets) => this.#partition.window.endBackoffs(offsets));
    if (ended.length > 0) await this.#store.save();
    return ended;
  }

  #maySplitAt(offset: number): boolean {
    const { ranges, config } = this.#partition.window;
    const rangesMax = this.#host.limits.shareWindowRecordsMax + config.recordLocksMax;
    return ranges.items.length < rangesMax || offset <= ranges.startOffset;
  }
}
