/**
 * The public view of a queue's status topic. The values and headers of jobs are stored under internal keys, and by
 * earlier releases in the headers of a status, so the view has neither.
 */

import { latin1Reader, pooledBytes } from '../../core/platform/node-bytes.ts';
import { varintBytes, writeVarint } from '../../core/protocol/bytes/varint.ts';
import type { LookupPage } from '../../core/protocol/messages/lookup-keys.ts';
import {
  RECORD_BATCH_HEADER_BYTES,
  splitBatches,
  verifyBatch,
} from '../../core/protocol/records/record-batch.ts';
import { RecordCursor } from '../../core/protocol/records/record-cursor.ts';
import { sealCopy } from './chunk.ts';

const INTERNAL_KEY_PREFIX = 'odradek.';

/** Returns what a reader may see of a value. */
type ValueView = (value: Uint8Array) => Uint8Array;

/**
 * Returns a copy of a batch without internal keys and without headers, or undefined if no record remains.
 * @throws RecordBatchError
 */
export function publicBatch(batch: Uint8Array, view?: ValueView): Uint8Array | undefined {
  const header = verifyBatch(batch);
  const cursor = new RecordCursor(batch, header);
  const { bytes } = cursor;
  const textAt = latin1Reader(bytes);
  /** Each record from its attributes to the end of its value. */
  const kept: Uint8Array[] = [];
  let size = RECORD_BATCH_HEADER_BYTES;
  for (let start = cursor.end; cursor.next(); start = cursor.end) {
    const { keyStart, keyEnd, valueEnd } = cursor;
    if (textAt(keyStart, Math.min(keyEnd, keyStart + INTERNAL_KEY_PREFIX.length)) === INTERNAL_KEY_PREFIX)
      continue;
    const from = afterVarint(bytes, start);
    const record =
      view && cursor.hasValue
        ? withValue(bytes.subarray(from, keyEnd), view(bytes.subarray(cursor.valueStart, valueEnd)))
        : bytes.subarray(from, valueEnd);
    kept.push(record);
    size += varintBytes(record.length + 1) + record.length + 1;
  }
  if (kept.length === 0) return undefined;
  const copy = pooledBytes(size);
  copy.set(batch.subarray(0, RECORD_BATCH_HEADER_BYTES));
  let at = RECORD_BATCH_HEADER_BYTES;
  for (const record of kept) {
    at = writeVarint(copy, at, record.length + 1);
    copy.set(record, at);
    at = writeVarint(copy, at + record.length, 0); // The number of headers.
  }
  return sealCopy(copy, header, kept.length);
}

/** @throws RecordBatchError */
export const publicPage = (page: LookupPage, view?: ValueView): LookupPage => ({
  ...page,
  records: page.records.flatMap(splitBatches).flatMap((batch) => publicBatch(batch, view) ?? []),
});

function withValue(upToKey: Uint8Array, value: Uint8Array): Uint8Array {
  const record = pooledBytes(upToKey.length + varintBytes(value.length) + value.length);
  record.set(upToKey);
  record.set(value, writeVarint(record, upToKey.length, value.length));
  return record;
}

/** A producer may have used more bytes for a varint than it needs, so its value does not give its size. */
function afterVarint(bytes: Uint8Array, start: number): number {
  let at = start;
  while ((bytes[at] as number) >= 0x80) at++;
  return at + 1;
}
