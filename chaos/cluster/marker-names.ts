/** Names the transaction markers in the history, so that the checker detects a marker that was written twice. */

import { ATTRIBUTE, readBatchHeader } from '../../src/core/protocol/records/record-batch.ts';
import { readMarker } from '../../src/core/protocol/records/transaction-marker.ts';

/** A transaction that a partition's leader has aborted by itself, as the leader logs it. */
export interface HangingTransaction {
  readonly topicId: string;
  readonly partition: number;
  readonly producerId: number;
  readonly producerEpoch: number;
  readonly txnStartOffset: number;
}

/**
 * Returns undefined for a batch of records. A producer's epoch identifies a marker, because every transaction bumps
 * it. Only the abort of a hanging transaction does not, and so shares its epoch with the marker before it.
 */
export function markerName(
  batch: Uint8Array,
  { topicId, partition }: Pick<HangingTransaction, 'topicId' | 'partition'>,
  hanging: readonly HangingTransaction[],
): string | undefined {
  const { attributes, baseOffset, producerId, producerEpoch } = readBatchHeader(batch);
  if ((attributes & ATTRIBUTE.control) === 0) return undefined;
  const aborted = hanging.findLast(
    (each) =>
      each.topicId === topicId &&
      each.partition === partition &&
      each.producerId === producerId &&
      each.producerEpoch === producerEpoch &&
      each.txnStartOffset < baseOffset,
  );
  const name =
    aborted && readMarker(batch)?.isCommit === false
      ? `abort of the transaction that hung at ${aborted.txnStartOffset}`
      : `end of producer ${producerId} before epoch ${producerEpoch}`;
  return `${name} in ${topicId}-${partition}`;
}
