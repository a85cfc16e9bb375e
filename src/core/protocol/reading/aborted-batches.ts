/**
 * Identifies the batches of a Fetch response that belong to aborted transactions, which `read_committed`
 * skips (KIP-98). The broker lists these transactions, and each ends at its producer's next control batch.
 */

import { ATTRIBUTE, lastOffsetOf, type RecordBatchHeader } from '../records/record-batch.ts';

interface AbortedTransaction {
  readonly producerId: number;
  readonly firstOffset: number;
}

export class AbortedBatches {
  /** The aborted transactions, sorted by first offset. */
  readonly #transactions: readonly AbortedTransaction[];
  #begun = 0;
  readonly #producers = new Set<number>();

  constructor(transactions: readonly AbortedTransaction[]) {
    this.#transactions = transactions;
  }

  /** Returns true if the batch was aborted. Must be called for every batch of the response, in order. */
  has(header: RecordBatchHeader): boolean {
    const { producerId, attributes } = header;
    const lastOffset = lastOffsetOf(header);
    for (let next = this.#transactions[this.#begun]; next; next = this.#transactions[this.#begun]) {
      if (next.firstOffset > lastOffset) break;
      this.#producers.add(next.producerId);
      this.#begun++;
    }
    if ((attributes & ATTRIBUTE.control) !== 0) this.#producers.delete(producerId);
    return (attributes & ATTRIBUTE.transactional) !== 0 && this.#producers.has(producerId);
  }
}
