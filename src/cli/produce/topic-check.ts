/** Finds the records that the brokers would reject, so that a file fails before any of it is sent. */

import type { ConfigDescription } from '../../client/node.ts';
import { RECORD_BATCH_HEADER_BYTES } from '../../core/protocol/records/record-batch.ts';
import type { LineRecord } from './line-record.ts';

/**
 * Checks a record before it is sent.
 * @throws Error with the reason why the brokers would reject the record
 */
export type RecordCheck = (record: LineRecord) => void;

/**
 * Returns a function that checks a record's key, partition and size against the topic.
 * @param isCompressed disables the size check, because the limit applies to the unknown compressed size
 */
export function topicCheck(
  partitions: number,
  configs: readonly Pick<ConfigDescription, 'name' | 'value'>[],
  isCompressed: boolean,
): RecordCheck {
  const configured = (name: string) => configs.find((config) => config.name === name)?.value;
  const isCompacted = configured('cleanup.policy')?.includes('compact') ?? false;
  const bytesMax = isCompressed ? undefined : configured('max.message.bytes');
  const batchBytesMax = Number(bytesMax ?? Number.POSITIVE_INFINITY);
  return (record) => {
    if (isCompacted && record.key === null)
      throw new Error('the record has no key, and the topic is compacted');
    if (record.partition !== undefined && record.partition >= partitions)
      throw new Error(`the topic has no partition ${record.partition}, only 0 to ${partitions - 1}`);
    const bytes = batchBytes(record);
    if (bytes > batchBytesMax)
      throw new Error(`the record requires ${bytes} bytes, and the topic's max.message.bytes is ${bytesMax}`);
  };
}

/** Returns the size in bytes of an uncompressed record batch that holds only the given record. */
function batchBytes({ key, value, headers = [] }: LineRecord): number {
  // The attributes, the timestamp delta and the offset delta take one byte each.
  let bytes = 3 + withLength(key?.length) + withLength(value?.length) + varintBytes(headers.length);
  for (const header of headers)
    bytes += withLength(Buffer.byteLength(header.key)) + withLength(header.value?.length);
  return RECORD_BATCH_HEADER_BYTES + withLength(bytes);
}

const withLength = (length = 0): number => varintBytes(length) + length;

/** Returns the size in bytes of `count` as a varint, including the extra bit of zig-zag encoding. */
const varintBytes = (count: number): number => Math.ceil((33 - Math.clz32(count)) / 7);
