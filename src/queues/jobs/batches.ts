/** Packs the records of a status topic into batches. A failover keeps all records of a batch or none. */

import { RecordBatchBuilder } from '../../core/protocol/records/record-batch-builder.ts';
import type { RecordContent } from '../scheduler/routing.ts';

/** A batch ends with the group that brings it to this size. */
const BATCH_BYTES = 64 * 1024;
/** The most that a record or header adds to its key and value. */
const OVERHEAD_BYTES = 30;

/** Each group stays in one batch. */
export function batchesOf(groups: readonly (readonly RecordContent[])[], timestamp: number): Uint8Array[] {
  const batches: Uint8Array[] = [];
  let builder: RecordBatchBuilder | undefined;
  for (const group of groups) {
    builder ??= new RecordBatchBuilder({
      sizeBytesMax: Number.POSITIVE_INFINITY,
      sizeBytesHint: Math.min(BATCH_BYTES, groups.reduce((sum, { length }) => sum + length, 0) * 400),
    });
    for (const { key, value, headers = [] } of group) builder.tryAppend({ timestamp, key, value, headers });
    if (builder.sizeBytes < BATCH_BYTES) continue;
    batches.push(builder.build());
    builder = undefined;
  }
  if (builder) batches.push(builder.build());
  return batches;
}

/** Returns the records as one group, unless a topic with this `max.message.bytes` would reject that. */
export function groupsOf(records: RecordContent[], maxMessageBytes: number): RecordContent[][] {
  const groups: RecordContent[][] = [];
  const bytesMax = Math.max(maxMessageBytes - 2 * BATCH_BYTES, maxMessageBytes / 2);
  let [start, bytes] = [0, 0];
  for (const [at, { key, value, headers = [] }] of records.entries()) {
    let size = OVERHEAD_BYTES + (key?.length ?? 0) + (value?.length ?? 0);
    for (const header of headers)
      size += OVERHEAD_BYTES + 3 * header.key.length + (header.value?.length ?? 0);
    bytes += size;
    if (bytes <= bytesMax || at === start) continue;
    groups.push(records.slice(start, at));
    [start, bytes] = [at, size];
  }
  return [...groups, start === 0 ? records : records.slice(start)];
}
