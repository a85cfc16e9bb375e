/** Turns the batches and acquired ranges of a ShareFetch response into deliveries. */

import { asError } from '../../../core/platform/as-error.ts';
import {
  ATTRIBUTE,
  lastOffsetOf,
  readBatchHeader,
  splitBatches,
  verifyBatch,
} from '../../../core/protocol/records/record-batch.ts';
import { decodeRecords, type RecordData } from '../../../core/protocol/records/record-decoder.ts';
import { ACKNOWLEDGE_TYPE } from '../../protocol/messages/share-acknowledge.ts';
import type { ShareFetchResponse } from '../../protocol/messages/share-fetch.ts';
import { Delivery, type HeldPartition } from './delivery.ts';

export type FetchedPartition = ShareFetchResponse['responses'][number]['partitions'][number];

interface DecodedBatch {
  readonly baseOffset: number;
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
  { nowMs, expiresAtMs }: { readonly nowMs: number; readonly expiresAtMs: number },
  onError: (error: Error) => void,
): Delivery[] {
  const batches = fetched.records.flatMap(splitBatches).map(decode);
  for (const { error } of batches) if (error !== undefined) onError(error);
  if (batches.length > 0) source.isFair = fetched.isFair === true;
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
      if (!register(delivery, nowMs)) delivery.acknowledge(ACKNOWLEDGE_TYPE.unprocessed);
      else if (record === found) deliveries.push(delivery);
      else if (batch !== undefined && !batch.error && batch.baseOffset <= offset)
        delivery.acknowledge(ACKNOWLEDGE_TYPE.gap);
      else
        delivery.acknowledge(
          ACKNOWLEDGE_TYPE.release,
          batch?.error?.message ?? 'the fetch response lacked the record',
        );
    }
  }
  return deliveries;
}

/**
 * Replaces the member's earlier delivery of the same record, if any. Returns false if the record must not be
 * processed, because the leader may apply the earlier acknowledgement, which is still in flight, to the new lock.
 */
function register(delivery: Delivery, nowMs: number): boolean {
  const { deliveries, locks } = delivery.source;
  const earlier = deliveries.get(delivery.record.offset);
  earlier?.lose(new Error('the leader no longer has its lock'));
  deliveries.set(delivery.record.offset, delivery);
  if (earlier?.state !== 'sent') return true;
  const isFinal = earlier.type === ACKNOWLEDGE_TYPE.accept || earlier.type === ACKNOWLEDGE_TYPE.reject;
  if (isFinal || nowMs >= earlier.expiresAtMs) return false;
  // The earlier release has almost certainly caused this delivery. If not, the renewal reports the lost lock.
  locks.confirm(delivery).catch(() => {});
  return true;
}

function decode(batch: Uint8Array): DecodedBatch {
  const header = readBatchHeader(batch);
  const lastOffset = lastOffsetOf(header);
  const { baseOffset, partitionLeaderEpoch: leaderEpoch } = header;
  try {
    verifyBatch(batch);
    const isControl = (header.attributes & ATTRIBUTE.control) !== 0;
    return { baseOffset, lastOffset, leaderEpoch, records: isControl ? [] : decodeRecords(batch) };
  } catch (error) {
    return { baseOffset, lastOffset, leaderEpoch, records: [], error: asError(error) };
  }
}
