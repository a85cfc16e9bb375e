import { KafkaError } from '../errors/errors.ts';
import type { LookupKeysResponse } from '../messages/lookup-keys.ts';
import { splitBatches, verifyBatch } from '../records/record-batch.ts';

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

/** Applies `verifyFetched` to each page of a lookup, and returns the response. */
export function verifiedLookup(topic: string, response: LookupKeysResponse): LookupKeysResponse {
  for (const { partition, records } of response.partitions) verifyFetched(records, `${topic}-${partition}`);
  return response;
}
