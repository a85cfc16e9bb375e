import { loadCodec, loadCompressor } from '../../../protocol/codecs/compression.ts';
import { ATTRIBUTE, compressionOf, readBatchHeader } from '../../../protocol/records/record-batch.ts';
import { RecordCursor } from '../../../protocol/records/record-cursor.ts';
import { BatchPacker } from './batch-packer.ts';

/**
 * Returns the part of a batch from `fromOffset` on, for a log that starts or ends inside it. The records keep their
 * producer, sequence numbers and transaction: otherwise aborted ones would count as committed.
 */
export function restOfBatch(batch: Uint8Array, fromOffset: number): Uint8Array {
  const header = readBatchHeader(batch);
  let rest = batch;
  const packer = new BatchPacker(fromOffset, batch.length, (part) => (rest = part));
  packer.enter(header);
  const horizonMs = (header.attributes & ATTRIBUTE.deleteHorizon) === 0 ? -1 : header.baseTimestamp;
  const attributes = header.attributes & ~ATTRIBUTE.deleteHorizon;
  const cursor = new RecordCursor(batch, header);
  packer.rebuild(cursor, attributes, horizonMs, () => cursor.offset >= fromOffset, fromOffset);
  return rest;
}

/** Like `restOfBatch`, but loads the codec, and accepts a batch that has nothing before `fromOffset`. */
export async function batchFrom(batch: Uint8Array, fromOffset: number): Promise<Uint8Array> {
  if (readBatchHeader(batch).baseOffset >= fromOffset) return batch;
  // The use of a codec that is missing reports the error.
  await Promise.allSettled([loadCodec(compressionOf(batch)), loadCompressor(compressionOf(batch))]);
  return restOfBatch(batch, fromOffset);
}
