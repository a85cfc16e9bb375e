/** Writes a share partition's window, slots and key usage to the metadata log, and follows the outcomes of its transactions. */

import type { MetadataImage } from '../../../core/cluster/metadata/image.ts';
import { isolateQuietly } from '../../../core/platform/isolation.ts';
import { ERROR_CODE, errorDefinition } from '../../../core/protocol/errors/errors.ts';
import type { ReplicaLog } from '../../../core/storage/replication/types.ts';
import { type SharePartitionImage, sharePartitionOf } from '../../metadata/sections/share-state.ts';
import { type OffsetRange, overlapping } from '../../metadata/share-ranges.ts';
import type { TransactionProducer } from '../../scheduler/transactional-writer.ts';
import { PendingWrites, type TransactionalRecords } from '../pending-writes.ts';
import { type Range, sizeOf } from '../range-list.ts';
import type { StateWrite } from '../state-writer.ts';
import { WriteLinger } from '../write-linger.ts';
import type { PartitionContext, ShareHost } from './context.ts';
import type { PartitionLimiter } from './limiter.ts';
import type { PartitionReporter } from './reporter.ts';

/** The state from which a new leader starts. */
interface Opening {
  readonly stored: SharePartitionImage;
  readonly leaderEpoch: number;
  readonly startOffset: number;
  /** The result of `truncationOf`. */
  readonly truncateAt: number;
}

export class PartitionStore {
  readonly #host: ShareHost;
  readonly #partition: PartitionContext;
  readonly #limiter: PartitionLimiter;
  readonly #reporter: PartitionReporter;
  readonly writes: PendingWrites;
  readonly linger = new WriteLinger();
  /** True once an assertion has failed. The window is then no longer written. */
  isDiscarded = false;
  #stored: SharePartitionImage;
  /** The metadata index at which the transactions were last resolved. */
  #resolvedIndex = 0;
  #writtenIndex = 0;
  /** The write that the controller has not responded to. */
  #unconfirmed: StateWrite | undefined;
  #hasTransactions: boolean;

  constructor(
    host: ShareHost,
    partition: PartitionContext,
    limiter: PartitionLimiter,
    reporter: PartitionReporter,
    { stored, leaderEpoch, startOffset, truncateAt }: Opening,
  ) {
    this.#host = host;
    this.#partition = partition;
    this.#limiter = limiter;
    this.#reporter = reporter;
    this.#stored = stored;
    this.#hasTransactions = stored.pending.length > 0;
    const { groupId, topicId, window } = partition;
    const { stateEpoch, sequence } = stored;
    this.writes = new PendingWrites(
      window,
      {
        groupId,
        topicId,
        partition: partition.partition,
        leaderEpoch,
        stateEpoch,
        sequence,
        startOffset,
        truncateAt,
      },
      stored.startOffset >= 0 && truncateAt < 0,
    );
  }

  /** The metadata index of the latest write. A successor must not load its state from an older image. */
  get writtenIndex(): number {
    return this.isDiscarded && this.#unconfirmed ? Number.POSITIVE_INFINITY : this.#writtenIndex;
  }

  /** True if the window, the key usage or the slots differ from the stored state. */
  get needsWrite(): boolean {
    return (
      this.writes.hasChanges ||
      this.#partition.fair?.needsWrite ||
      this.#limiter.slots.needsWrite(this.#limiter.heldSlots)
    );
  }

  /** True while records wait for the outcome of a transaction. */
  get hasTransactions(): boolean {
    return this.#hasTransactions;
  }

  /** Resolves once all changes so far are durable, and `records` are part of their transaction. */
  save(records?: TransactionalRecords): Promise<void> {
    if (records) {
      this.#hasTransactions = true;
      this.linger.stop();
    }
    this.#host.writer.enqueue(this.#partition);
    return this.writes.wait(this.#host.clock.monotonicMs(), records);
  }

  /** Builds this partition's part of the node's next write. */
  prepareWrite(rangesMax: number): StateWrite | undefined {
    const write = isolateQuietly(this.#partition.isolation, () => this.#prepareWrite(rangesMax));
    // The successor needs the outcome of the last write, which was built before the failure.
    return this.isDiscarded ? this.#unconfirmed : write;
  }

  #prepareWrite(rangesMax: number): StateWrite | undefined {
    if (this.#partition.isClosed || !(this.needsWrite || this.writes.hasWaiters)) return undefined;
    const nowMs = this.#host.clock.monotonicMs();
    const lingerMs = this.linger.beforeWrite(nowMs);
    if (lingerMs > 0) {
      this.#partition.updateAfter(lingerMs, nowMs);
      return undefined;
    }
    const write = this.writes.prepare(rangesMax);
    const keys = this.#partition.fair?.prepareWrite();
    const slots = this.#limiter.slots.prepare(this.#limiter.heldSlots);
    const onResponse: StateWrite['onResponse'] = (response, index) => {
      this.#unconfirmed = undefined;
      this.#writtenIndex = Math.max(this.#writtenIndex, index);
      if (response.errorCode !== ERROR_CODE.NONE) {
        const code = errorDefinition(response.errorCode).name;
        this.#host.logger.info(
          { ...this.#reporter.names(), code },
          'The controller rejected the state of a share partition',
        );
        this.#partition.close();
      }
      if (this.#partition.isClosed) return;
      write.onResponse(response, index);
      keys?.onDurable();
      this.#limiter.slots.onResponse(slots, response.slotsGranted ?? 0, this.#host.clock.monotonicMs());
      this.resolveTransactions();
      this.#partition.update();
    };
    this.#unconfirmed = {
      request: { ...write.request, ...slots, keyUsage: keys?.changes ?? null },
      onResponse: (response, index) =>
        isolateQuietly(this.#partition.isolation, () => onResponse(response, index)),
    };
    return this.#unconfirmed;
  }

  /** Returns the partition's state in `image`, or undefined if it has been reset or deleted. */
  stateIn(image: MetadataImage): SharePartitionImage | undefined {
    const { groupId, topicId, partition } = this.#partition;
    const stored = sharePartitionOf(image, groupId, topicId, partition);
    return stored?.stateEpoch === this.#stored.stateEpoch ? stored : undefined;
  }

  /** Adopts a result of `stateIn`. Returns true if a transaction may have ended. */
  follow(stored: SharePartitionImage): boolean {
    const mayBeDecided = stored !== this.#stored || this.#resolvedIndex < this.writtenIndex;
    this.#stored = stored;
    return mayBeDecided && this.#hasTransactions;
  }

  /** Applies the commits and aborts in the current metadata to the window. */
  resolveTransactions(): void {
    if (!this.#hasTransactions) return;
    const image = this.#host.image();
    const stored = this.stateIn(image);
    if (!stored) return;
    this.#resolvedIndex = image.index;
    this.#partition.window.resolveTransactions(stored, image.index);
    this.#hasTransactions = this.#partition.window.ranges.items.some(({ transaction }) => transaction);
  }

  /**
   * Returns the ranges of these offsets if an earlier request, whose response was lost, added them to the producer's
   * transaction. The coordinator checks that again.
   */
  pendingIn({ transactionalId }: TransactionProducer, offsets: OffsetRange): Range[] {
    const pending = overlapping(this.#stored.pending, offsets);
    const ranges = overlapping(this.#partition.window.ranges.items, offsets);
    const isOwn =
      pending.length > 0 &&
      pending.every((each) => each.transactionalId === transactionalId) &&
      ranges.every(({ transaction }) => transaction) &&
      ranges.reduce((count, range) => count + sizeOf(range), 0) === sizeOf(offsets);
    return isOwn ? ranges : [];
  }
}

/**
 * Returns the offset from which the stored state describes records that the log has lost, or -1. New records
 * may already have these offsets, so the state is compared with the end of the leader epoch that wrote it.
 */
export function truncationOf(
  { startOffset, ranges, pending, leaderEpoch }: SharePartitionImage,
  log: ReplicaLog,
): number {
  const isOlder = leaderEpoch >= 0 && leaderEpoch < log.latestEpoch;
  const endOffset = isOlder
    ? Math.max(log.logStartOffset, log.endOffsetForEpoch(leaderEpoch).endOffset)
    : log.logEndOffset;
  const lastOffset = Math.max(
    startOffset - 1,
    ranges.at(-1)?.lastOffset ?? -1,
    pending.at(-1)?.lastOffset ?? -1,
  );
  return lastOffset >= endOffset ? endOffset : -1;
}
