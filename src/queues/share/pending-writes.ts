/** Tracks what one share partition must still store, and the requests that wait for it. */

import { ERROR_CODE, errorFor, KafkaError } from '../../core/protocol/errors/errors.ts';
import type { OffsetRange } from '../metadata/share-ranges.ts';
import type { TransactionProducer } from '../scheduler/transactional-writer.ts';
import type { PendingTransaction } from './range-list.ts';
import type { StateWrite } from './state-writer.ts';
import type { ShareWindow } from './window.ts';

/** A request fails after this long without a controller. Its changes are still stored when one returns. */
const WRITE_TIMEOUT_MS = 10_000;

type Request = StateWrite['request'];

/** Records that are finished if a producer's transaction commits. */
export interface TransactionalRecords {
  readonly producer: TransactionProducer;
  readonly ranges: readonly OffsetRange[];
  readonly transaction: PendingTransaction;
}

interface Waiter {
  /** The change that must be durable first. */
  readonly change: number;
  readonly deadlineMs: number;
  readonly records: TransactionalRecords | undefined;
  isTimedOut: boolean;
  resolve(): void;
  reject(error: KafkaError): void;
}

export class PendingWrites {
  readonly #window: ShareWindow;
  readonly #base: Omit<Request, 'ranges'>;
  readonly #waiters = new Set<Waiter>();
  #isInitialized: boolean;

  /** `isInitialized` is false if the start offset or truncation in `base` differs from the stored state. */
  constructor(window: ShareWindow, base: Omit<Request, 'ranges'>, isInitialized: boolean) {
    this.#window = window;
    this.#base = base;
    this.#isInitialized = isInitialized;
  }

  /** False until the start offset is durable. The next leader could otherwise choose a later one. */
  get isInitialized(): boolean {
    return this.#isInitialized;
  }

  /** True if the window differs from the stored state. */
  get hasChanges(): boolean {
    const { lastChange, durableChange } = this.#window.ranges;
    return lastChange > durableChange || !this.#isInitialized;
  }

  /** True if a request waits for a write. */
  get hasWaiters(): boolean {
    return this.#waiters.size > 0;
  }

  /** Resolves once all changes so far are durable, and `records` are part of their transaction. */
  wait(nowMs: number, records?: TransactionalRecords): Promise<void> {
    return new Promise((resolve, reject) => {
      const change = this.#window.ranges.lastChange;
      const deadlineMs = nowMs + WRITE_TIMEOUT_MS;
      this.#waiters.add({ change, deadlineMs, records, isTimedOut: false, resolve, reject });
    });
  }

  /** Builds the next write. Its `onResponse` must be called only if the partition had no error. */
  prepare(rangesMax: number): StateWrite {
    const { ranges, upTo } = this.#window.changes(rangesMax);
    const covered = [...this.#waiters].filter(({ change }) => change <= upTo);
    const transactions = covered.flatMap(({ records }) => {
      if (!records) return [];
      const { transactionalId, producerId, producerEpoch } = records.producer;
      const offsets = records.ranges.map(({ firstOffset, lastOffset }) => ({ firstOffset, lastOffset }));
      return { transactionalId, producerId, producerEpoch, ranges: offsets };
    });
    this.#base.sequence++;
    return {
      request: { ...this.#base, ranges, transactions },
      onResponse: ({ transactionErrorCodes }, index) => {
        this.#isInitialized = true;
        this.#base.truncateAt = -1;
        this.#window.onDurable(upTo);
        let position = 0;
        for (const waiter of covered) {
          const errorCode = waiter.records ? (transactionErrorCodes[position++] as number) : ERROR_CODE.NONE;
          if (errorCode === ERROR_CODE.CONCURRENT_TRANSACTIONS && !waiter.isTimedOut) continue;
          this.#waiters.delete(waiter);
          // Even after an error only the stored state can decide, because an earlier try may have succeeded.
          if (waiter.records) waiter.records.transaction.index = index;
          if (errorCode === ERROR_CODE.NONE) waiter.resolve();
          else waiter.reject(errorFor(errorCode));
        }
      },
    };
  }

  /** Fails the requests that have waited too long. */
  expire(nowMs: number): void {
    for (const waiter of this.#waiters) {
      if (waiter.deadlineMs > nowMs) break;
      if (waiter.isTimedOut) continue;
      waiter.isTimedOut = true;
      if (!waiter.records) this.#waiters.delete(waiter);
      const message = 'the controller has not stored the acknowledgement yet; it may still take effect';
      waiter.reject(new KafkaError('REQUEST_TIMED_OUT', message));
    }
  }

  /** Fails all waiting requests. */
  abandon(error: KafkaError): void {
    for (const waiter of this.#waiters) waiter.reject(error);
    this.#waiters.clear();
  }
}
