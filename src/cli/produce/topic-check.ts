/** Finds the records that the brokers would reject, so that a file fails before any of it is sent. */

import type { ConfigDescription } from '../../client/node.ts';
import { RECORD_BATCH_HEADER_BYTES } from '../../protocol/record-batch.ts';
import type { LineRecord } from './line-record.ts';

/** @throws Error with the cause */
export type RecordCheck = (record: LineRecord) => void;

/** @param isCompressed disables the size check, because the limit applies to the unknown compressed size */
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

/** The size of an uncompressed batch with only this record. */
function batchBytes({ key, value, headers = [] }: LineRecord): number {
  // The attributes, the timestamp delta and the offset delta take one byte each.
  let bytes = 3 + withLength(key?.length) + withLength(value?.length) + varintBytes(headers.length);
  for (const header of headers)
    bytes += withLength(Buffer.byteLength(header.key)) + withLength(header.value?.length);
  return RECORD_BATCH_HEADER_BYTES + withLength(bytes);
}

const withLength = (length = 0): number => varintBytes(length) + length;

/** Zig-zag encoding adds one bit. */
const varintBytes = (count: number): number => Math.ceil((33 - Math.clz32(count)) / 7);
