/**
 * Filler covers the offsets of a log that hold no record, because a log has no gaps. Compaction, erasure, salvage,
 * restores, mirrors and promotions write it: empty batches, and markers that belong to no producer.
 */

import { readInt16, readInt32, readInt64 } from '../bytes/bytes.ts';
import { ATTRIBUTE, FIELD, type ProducerStamp, stampBatch } from './record-batch.ts';
import { encodeMarker } from './transaction-marker.ts';

export const NO_PRODUCER: ProducerStamp = { producerId: -1, producerEpoch: -1, baseSequence: -1 };

export const isEmptyBatch = (batch: Uint8Array): boolean => readInt32(batch, FIELD.recordCount) === 0;

export const isFiller = (batch: Uint8Array): boolean =>
  isEmptyBatch(batch) ||
  ((readInt16(batch, FIELD.attributes) & ATTRIBUTE.control) !== 0 && readInt64(batch, FIELD.producerId) < 0);

/** Returns a marker that only advances a reader's position. */
export function fillerMarker(offset: number, leaderEpoch: number): Uint8Array {
  const marker = encodeMarker({ ...NO_PRODUCER, isCommit: true, coordinatorEpoch: 0 }, 0);
  stampBatch(marker, 0, offset, leaderEpoch);
  return marker;
}
