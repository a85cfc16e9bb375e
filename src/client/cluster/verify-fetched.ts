import { KafkaError } from '../../protocol/errors.ts';
import { splitBatches, verifyBatch } from '../../protocol/record-batch.ts';

/**
 * Verifies the whole batches that a response contains, because its own checksum does not cover their records.
 * @throws KafkaError with the retriable code `CORRUPT_MESSAGE`, since the corruption may have happened in transit.
 */
export function verifyFetched(records: readonly Uint8Array[], partition: string): void {
  try {
    for (const batch of records.flatMap(splitBatches)) verifyBatch(batch);
  } catch (cause) {
    throw new KafkaError('CORRUPT_MESSAGE', `a batch of ${partition} is corrupt`, { cause });
  }
}
