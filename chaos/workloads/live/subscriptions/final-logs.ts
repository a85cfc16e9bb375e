/** Reads logs directly from their leaders, so that the expected records do not depend on the code under test. */

import { readUtf8 } from '../../../../src/core/protocol/bytes/utf8.ts';
import {
  ATTRIBUTE,
  readBatchHeader,
  splitBatches,
} from '../../../../src/core/protocol/records/record-batch.ts';
import { decodeRecords } from '../../../../src/core/protocol/records/record-decoder.ts';
import { readMarker } from '../../../../src/core/protocol/records/transaction-marker.ts';
import type { PartitionLog } from '../../../../src/core/storage/log/partition-log.ts';
import type { FinalLog, LoggedRecord } from '../../../checker/subscriptions/history.ts';
import type { WorkloadContext } from '../../workload.ts';

const READ_BYTES = 1_000_000;

/** Reads each partition of a topic. The cluster must have converged. */
export function readFinalLogs({ cluster, image }: WorkloadContext, topic: string): Promise<FinalLog[]> {
  const logs = (image().topicByName(topic)?.partitions ?? []).map(
    ({ topicId, partition, leader }) =>
      cluster.member(leader).node?.logs.get(topicId, partition) as PartitionLog,
  );
  return Promise.all(logs.map(readLog));
}

async function readLog(log: PartitionLog): Promise<FinalLog> {
  const endOffset = log.highWatermark;
  const batches: Uint8Array[] = [];
  for (let offset = log.logStartOffset; offset < endOffset;) {
    const { records, nextOffset } = await log.read(offset, READ_BYTES, endOffset);
    batches.push(...records.flatMap(splitBatches));
    offset = nextOffset;
  }
  const markers = batches
    .map((batch) => readBatchHeader(batch))
    .filter(({ attributes }) => (attributes & ATTRIBUTE.control) !== 0)
    .map(({ baseOffset, maxTimestamp }) => ({ offset: baseOffset, timestamp: maxTimestamp }));
  const records: LoggedRecord[] = [];
  // Going backwards, each marker comes before the records that it decides.
  const commits = new Map<number, boolean | undefined>();
  for (const batch of batches.reverse()) {
    const { attributes, producerId } = readBatchHeader(batch);
    const isAborted = (attributes & ATTRIBUTE.transactional) !== 0 && !commits.get(producerId);
    if ((attributes & ATTRIBUTE.control) !== 0) commits.set(producerId, readMarker(batch)?.isCommit);
    else
      for (const { offset, key, value, timestamp } of decodeRecords(batch))
        records.push({
          offset,
          key: key && readUtf8(key),
          value: value && readUtf8(value).trimEnd(),
          timestamp,
          isAborted,
        });
  }
  return { records: records.sort((a, b) => a.offset - b.offset), markers, endOffset };
}
