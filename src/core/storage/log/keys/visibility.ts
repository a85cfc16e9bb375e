/** Decides which transactional records of an offset range a `read_committed` lookup returns. */

import { firstIndex } from '../../../platform/binary-search.ts';
import type { ProducerEntry } from '../producers/producer-states.ts';
import type { AbortedTransaction } from '../producers/transactions.ts';

type Aborted = readonly AbortedTransaction[];

export interface TransactionalLog {
  readonly lastStableOffset: number;
  producers(): readonly ProducerEntry[];
  abortedBetween(fromOffset: number, toOffset: number): Aborted | Promise<Aborted>;
}

export class Visibility {
  /** The first offset of each producer's open transaction. */
  readonly #open = new Map<number, number>();
  readonly #aborted = new Map<number, AbortedTransaction[]>();
  readonly #skipped: Map<number, number>;
  readonly #stableOffset: number;

  private constructor(skipped: Map<number, number>, stableOffset: number) {
    this.#stableOffset = stableOffset;
    this.#skipped = skipped;
  }

  /** `skipped` receives the producer id and first offset of each open transaction that hides a record. */
  static async of(
    log: TransactionalLog,
    fromOffset: number,
    toOffset: number,
    skipped: Map<number, number>,
  ): Promise<Visibility> {
    const visibility = new Visibility(skipped, log.lastStableOffset);
    // The open transactions come first, so that one that aborts during the wait is in at least one of the lists.
    if (toOffset > log.lastStableOffset)
      for (const { producerId, txnStartOffset } of log.producers())
        if (txnStartOffset >= 0) visibility.#open.set(producerId, txnStartOffset);
    for (const transaction of await log.abortedBetween(fromOffset, toOffset)) {
      const known = visibility.#aborted.get(transaction.producerId);
      if (known) known.push(transaction);
      else visibility.#aborted.set(transaction.producerId, [transaction]);
    }
    return visibility;
  }

  isCommitted(producerId: number, offset: number): boolean {
    const openOffset = this.#open.get(producerId);
    // An unclean truncation can reopen a transaction. Its tiered records keep their outcome, as they do in a fetch.
    if (openOffset !== undefined && offset >= Math.max(openOffset, this.#stableOffset)) {
      this.#skipped.set(producerId, openOffset);
      return false;
    }
    const aborted = this.#aborted.get(producerId) ?? [];
    const next = aborted[firstIndex(aborted, ({ lastOffset }) => lastOffset > offset)];
    return next === undefined || next.firstOffset > offset;
  }
}
