/**
 * A receipt says which job an `add` in a transaction has become: a new one, or the one that had its id. It is a
 * tombstone in the status topic, with its content in headers, so compaction removes it and no store holds it.
 */

import { readUtf8 } from '../../core/protocol/bytes/utf8.ts';
import type { RecordHeader } from '../../core/protocol/records/record-batch-builder.ts';

const KEY_PREFIX = 'odradek.receipt:';
const HEADER = 'odradek.receipt';

export type Receipt = { readonly id: string; readonly token: string } | { readonly error: string };

export const receiptKeyOf = (name: string): string => KEY_PREFIX + name;

/** No job has such an id, because its prefix is reserved. */
export const isReceiptKey = (id: unknown): boolean => typeof id === 'string' && id.startsWith(KEY_PREFIX);

export function receiptRecord(
  name: string,
  receipt: Receipt,
): { key: Uint8Array; value: null; headers: RecordHeader[] } {
  const encoder = new TextEncoder();
  return {
    key: encoder.encode(receiptKeyOf(name)),
    value: null,
    headers: [{ key: HEADER, value: encoder.encode(JSON.stringify(receipt)) }],
  };
}

export function receiptIn(headers: readonly RecordHeader[]): Receipt | undefined {
  const value = headers.find(({ key }) => key === HEADER)?.value;
  return value ? JSON.parse(readUtf8(value)) : undefined;
}
