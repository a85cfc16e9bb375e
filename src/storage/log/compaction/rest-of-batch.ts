import { ATTRIBUTE, lastOffsetOf, readBatchHeader } from '../../../protocol/record-batch.ts';
import { RecordCursor } from '../../../protocol/record-cursor.ts';
import { BatchPacker } from './batch-packer.ts';

const BATCH_BYTES_MAX = 64 * 2 ** 10;

/**
 * Returns the part of a batch from `fromOffset` on. Compaction merges batches, so a follower's log can end in
 * the middle of a batch that the leader now has.
 */
export function restOfBatch(batch: Uint8Array, fromOffset: number): Uint8Array[] {
  const header = readBatchHeader(batch);
  const rest: Uint8Array[] = [];
  const packer = new BatchPacker(fromOffset, BATCH_BYTES_MAX, (part) => rest.push(part));
  packer.enter(header);
  const horizonMs = (header.attributes & ATTRIBUTE.deleteHorizon) === 0 ? -1 : header.baseTimestamp;
  const cursor = new RecordCursor(batch, header);
  while (cursor.next()) if (cursor.offset >= fromOffset) packer.add(cursor, horizonMs);
  packer.coverTo(lastOffsetOf(header) + 1);
  return rest;
}
