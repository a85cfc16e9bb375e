/** Applies the acknowledgements and lease reports of members to a share partition. */

import { KafkaError } from '../../../core/protocol/errors/errors.ts';
import { overlapping } from '../../metadata/share-ranges.ts';
import { ACKNOWLEDGE_TYPE } from '../../protocol/messages/share-acknowledge.ts';
import type { TransactionProducer } from '../../scheduler/transactional-writer.ts';
import type { Acknowledgement } from '../acknowledgements.ts';
import { type Holder, sizeOf } from '../range-list.ts';
import type { ShareSession } from '../sessions.ts';
import { dueAfter, type NotHeld, type Now, STORE_LEASE_AFTER_MS } from '../window.ts';
import { LINGER_RECORDS_MAX } from '../write-linger.ts';
import type { PartitionContext, ShareHost } from './context.ts';
import type { PartitionStore } from './store.ts';

/** The properties of a request that acknowledges records. */
export interface AcknowledgeMode {
  /** True if one offset that the member does not hold rejects all. */
  readonly isKafka: boolean;
  readonly isReport: boolean;
  readonly producer: TransactionProducer | undefined;
}

const isRenewal = ({ type }: Acknowledgement): boolean => type === ACKNOWLEDGE_TYPE.renew;

export class Acknowledger {
  readonly #host: ShareHost;
  readonly #partition: PartitionContext;
  readonly #store: PartitionStore;

  constructor(host: ShareHost, partition: PartitionContext, store: PartitionStore) {
    this.#host = host;
    this.#partition = partition;
    this.#store = store;
  }

  /**
   * Applies acknowledgements synchronously, and resolves once they are durable, with the offsets that the member
   * did not hold. For a Kafka client or a transaction, such an offset rejects them all.
   */
  async acknowledge(
    holder: ShareSession,
    acknowledgements: readonly Acknowledgement[],
    { isKafka, isReport, producer }: AcknowledgeMode,
  ): Promise<NotHeld[]> {
    const { window, takeover } = this.#partition;
    const now = this.#partition.now();
    if (!window.config.isRenewEnabled && !isReport && acknowledgements.some(isRenewal))
      throw new KafkaError('INVALID_RECORD_STATE', 'the group has share.renew.acknowledge.enable=false');
    takeover.onContact(holder);
    let notHeld = window.notHeld(holder, acknowledgements);
    if (notHeld.length > 0 && holder.leaseId) notHeld = this.#reclaim(holder, acknowledgements, now);
    const joined = notHeld.map((offsets) => (producer ? this.#store.pendingIn(producer, offsets) : []));
    // Kafka ignores acknowledgements below the start offset.
    const stale = notHeld.find(({ lastOffset }, i) =>
      producer ? joined[i]?.length === 0 : isKafka && lastOffset >= window.ranges.startOffset,
    );
    if (stale)
      throw new KafkaError(
        'INVALID_RECORD_STATE',
        `the member does not hold offset ${stale.lastOffset}; its lock may have expired (share.record.lock.duration.ms)`,
      );
    const { lastChange } = window.ranges;
    this.#partition.wake();
    if (producer) {
      const transaction = { index: Number.POSITIVE_INFINITY };
      for (const each of acknowledgements) window.acceptInTransaction(holder, each, transaction, now);
      for (const range of joined.flat()) range.transaction = transaction;
      await this.#store.save({ producer, ranges: acknowledgements, transaction });
      return [];
    }
    this.#postponeKeys(acknowledgements, notHeld, now);
    for (const each of acknowledgements)
      if (window.config.isRenewEnabled || !isRenewal(each)) window.acknowledge(holder, each, now);
    if (isReport) {
      window.giveBackAll(holder, acknowledgements);
      takeover.onReported(holder.memberId);
    }
    const hasOutcomes = window.ranges.lastChange > lastChange;
    if (hasOutcomes) this.#paceWrite(holder, acknowledgements);
    if (this.#store.needsWrite) this.#host.writer.enqueue(this.#partition);
    // The outcome of a repeated acknowledgement may still be on its way to the controller.
    const isRepeated = this.#store.writes.hasChanges && notHeld.some(({ isDecided }) => isDecided);
    if (!isReport && (hasOutcomes || isRepeated)) await this.#store.save();
    return notHeld;
  }

  /** Restores the leases that a member names, and returns the offsets that it still does not hold. */
  #reclaim(holder: Holder, acknowledgements: readonly Acknowledgement[], now: Now): NotHeld[] {
    const { window, log } = this.#partition;
    const { shareWindowRecordsMax } = this.#host.limits;
    const { recordLocksMax } = window.config;
    const notHeld = acknowledgements.flatMap((each): NotHeld[] => {
      const { lastOffset, deliveryCount = 0, leaderEpoch = -1 } = each;
      const missing = window.notHeld(holder, [each]);
      if (missing.length === 0 || deliveryCount <= 0) return missing;
      if (lastOffset < log.logStartOffset) return missing;
      // After an unclean election, the offsets may belong to other records.
      const written = log.endOffsetForEpoch(leaderEpoch);
      if (written.epoch !== leaderEpoch || lastOffset >= written.endOffset)
        return missing.map((part) => ({ ...part, isDecided: false }));
      const fits =
        missing.reduce((count, part) => count + sizeOf(part), window.lockedRecords) <= recordLocksMax &&
        window.ranges.items.length < shareWindowRecordsMax + 2 * recordLocksMax;
      if (fits) window.reclaim(holder, each, now);
      return window.notHeld(holder, [each]);
    });
    this.#partition.updateAfter(STORE_LEASE_AFTER_MS, now.monotonicMs);
    return notHeld;
  }

  /** Delays whole keys of a fair queue. Only a member that holds the acknowledged records may do so. */
  #postponeKeys(acknowledgements: readonly Acknowledgement[], notHeld: readonly NotHeld[], now: Now): void {
    for (const each of acknowledgements) {
      const { type, postponedKey = -1, delayMs = 0 } = each;
      const mayPostpone = type === ACKNOWLEDGE_TYPE.postpone || isRenewal(each);
      if (mayPostpone && postponedKey >= 0 && overlapping(notHeld, each).length === 0)
        this.#partition.fair?.postpone(postponedKey, dueAfter(now, delayMs));
    }
  }

  /** Decides whether the write of these outcomes waits for further acknowledgements. */
  #paceWrite(holder: Holder, acknowledgements: readonly Acknowledgement[]): void {
    const { window, log } = this.#partition;
    const { linger, writes } = this.#store;
    if (this.#mayLinger(holder, acknowledgements))
      linger.extend(
        writes.hasWaiters || log.logEndOffset > window.ranges.endOffset || window.ranges.parked.size > 0,
      );
    else linger.stop();
  }

  /** True if no delivery waits for these acknowledgements. A Kafka client may fetch only after its commit. */
  #mayLinger({ leaseId }: Holder, acknowledgements: readonly Acknowledgement[]): boolean {
    const { orderBy, concurrencyLimit } = this.#partition.window.config;
    return (
      leaseId !== undefined &&
      orderBy === 'none' &&
      !this.#partition.window.config.fairness?.concurrencyLimit &&
      concurrencyLimit === 0 &&
      acknowledgements.every(({ type }) => type === ACKNOWLEDGE_TYPE.accept) &&
      acknowledgements.reduce((count, each) => count + sizeOf(each), 0) <= LINGER_RECORDS_MAX
    );
  }
}
