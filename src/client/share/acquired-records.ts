/** Turns the batches and acquired ranges of a ShareFetch response into deliveries. */

import { asError } from '../../platform/as-error.ts';
import { ACKNOWLEDGE_TYPE } from '../../protocol/messages/share-acknowledge.ts';
import type { ShareFetchResponse } from '../../protocol/messages/share-fetch.ts';
import {
  ATTRIBUTE,
  lastOffsetOf,
  readBatchHeader,
  splitBatches,
  verifyBatch,
} from '../../protocol/record-batch.ts';
import { decodeRecords, type RecordData } from '../../protocol/record-decoder.ts';
import { Delivery, type HeldPartition } from './delivery.ts';

export type FetchedPartition = ShareFetchResponse['responses'][number]['partitions'][number];

interface DecodedBatch {
  readonly lastOffset: number;
  readonly leaderEpoch: number;
  readonly records: readonly RecordData[];
  readonly error?: Error;
}

/**
 * Returns the acquired records of a partition. It acknowledges offsets without a record as gaps. It releases the
 * records of an unreadable batch, which another member may be able to read before they become dead letters.
 */
export function acquire(
  source: HeldPartition,
  fetched: FetchedPartition,
  expiresAtMs: number,
  onError: (error: Error) => void,
): Delivery[] {
  const batches = fetched.records.flatMap(splitBatches).map(decode);
  for (const { error } of batches) if (error !== undefined) onError(error);
  const deliveries: Delivery[] = [];
  let batchIndex = 0;
  let recordIndex = 0;
  for (const { firstOffset, lastOffset, deliveryCount } of fetched.acquiredRecords) {
    for (let offset = firstOffset; offset <= lastOffset; offset++) {
      for (; (batches[batchIndex]?.lastOffset ?? offset) < offset; batchIndex++) recordIndex = 0;
      const batch = batches[batchIndex];
      while ((batch?.records[recordIndex]?.offset ?? offset) < offset) recordIndex++;
      const found = batch?.records[recordIndex];
      const record =
        found?.offset === offset ? found : { offset, timestamp: -1, key: null, value: null, headers: [] };
      const delivery = new Delivery(source, record, deliveryCount, batch?.leaderEpoch ?? -1, expiresAtMs);
      const earlier = source.deliveries.get(offset);
      earlier?.lose(new Error('the leader no longer has its lock'));
      source.deliveries.set(offset, delivery);
      // An acceptance that is still in flight can finish the record, which then must not be processed again.
      if (earlier?.state === 'sent' && earlier.type === ACKNOWLEDGE_TYPE.accept)
        delivery.acknowledge(ACKNOWLEDGE_TYPE.unprocessed);
      else if (record === found) deliveries.push(delivery);
      else if (batch?.error) delivery.acknowledge(ACKNOWLEDGE_TYPE.release, batch.error.message);
      else delivery.acknowledge(ACKNOWLEDGE_TYPE.gap);
    }
  }
  return deliveries;
}

function decode(batch: Uint8Array): DecodedBatch {
  const header = readBatchHeader(batch);
  const lastOffset = lastOffsetOf(header);
  const leaderEpoch = header.partitionLeaderEpoch;
  try {
    verifyBatch(batch);
    const isControl = (header.attributes & ATTRIBUTE.control) !== 0;
    return { lastOffset, leaderEpoch, records: isControl ? [] : decodeRecords(batch) };
  } catch (error) {
    return { lastOffset, leaderEpoch, records: [], error: asError(error) };
  }
}
