/**
 * Confluent's wire format. A tag names the schema: by its id in front of the value, or by its guid in a header, which leaves
 * the value as it is.
 */

import { readUint32, writeInt32 } from '../protocol/bytes.ts';
import type { RecordHeader } from '../protocol/record-batch-builder.ts';
import { guidFromBytes, guidToBytes } from '../protocol/uuid.ts';

const ID = 0;
const ID_BYTES = 5;
const GUID = 1;
const GUID_BYTES = 17;

export const NO_TAG = 'neither a header nor the beginning of the value names a schema';

/** A number within its registry, or a guid, which is the same in all of them. */
export type SchemaId = number | string;

/** Where a key or a value comes from. */
export interface Origin {
  readonly topic: string;
  readonly headers: readonly RecordHeader[];
  readonly isKey: boolean;
}

/** @param place follows the id: Protobuf has the place of the message within its schema there */
export function tagOf(id: SchemaId, place: Uint8Array): Uint8Array {
  const length = typeof id === 'number' ? ID_BYTES : GUID_BYTES;
  const tag = new Uint8Array(length + place.length);
  if (typeof id === 'number') writeInt32(tag, 1, id);
  else tag.set([GUID, ...guidToBytes(id)]);
  tag.set(place, length);
  return tag;
}

export const headerName = (isKey: boolean): string => (isKey ? '__key_schema_id' : '__value_schema_id');

/** Returns the bytes that begin with the id of a schema: a header, or else the value itself; undefined if neither does. */
export function tagIn(
  value: Uint8Array,
  headers: readonly RecordHeader[],
  isKey: boolean,
): Uint8Array | undefined {
  if (headers.length > 0) {
    const name = headerName(isKey);
    const tag = headers.findLast(({ key }) => key === name)?.value;
    if (tag) return idBytes(tag) > 0 ? tag : undefined;
  }
  return value[0] === ID && value.length >= ID_BYTES ? value : undefined;
}

export const idIn = (tag: Uint8Array): SchemaId =>
  tag[0] === ID ? readUint32(tag, 1) : guidFromBytes(tag.subarray(1, GUID_BYTES));

/** The length of the id that a tag begins with; 0 if there is none. */
export function idBytes(tag: Uint8Array): number {
  if (tag[0] === ID && tag.length >= ID_BYTES) return ID_BYTES;
  return tag[0] === GUID && tag.length >= GUID_BYTES ? GUID_BYTES : 0;
}
