/**
 * Confluent's wire format. A tag identifies the schema of a key or value. It is either a magic byte and
 * schema id before the payload, or a magic byte and GUID in a record header.
 */

import { readUint32, writeInt32 } from '../../core/protocol/bytes/bytes.ts';
import { guidFromBytes, guidToBytes } from '../../core/protocol/bytes/uuid.ts';
import type { RecordHeader } from '../../core/protocol/records/record-batch-builder.ts';
import type { SchemaOptions } from './options.ts';

const ID = 0;
const ID_BYTES = 5;
const GUID = 1;
const GUID_BYTES = 17;

export const NO_TAG = 'neither a header nor the beginning of the value names a schema';

/** A numeric id, which is specific to one registry, or a GUID, which is equal in all registries. */
export type SchemaId = number | string;

/** The record context needed to find the schema of a key or value. */
export interface Origin {
  readonly topic: string;
  readonly headers: readonly RecordHeader[];
  readonly isKey: boolean;
}

/**
 * Builds the bytes that identify a record's schema: the magic byte, the id or GUID, and `indexes`.
 * @param indexes the encoded Protobuf message indexes that follow the id
 */
export function tagOf(id: SchemaId, indexes: Uint8Array): Uint8Array {
  const length = typeof id === 'number' ? ID_BYTES : GUID_BYTES;
  const tag = new Uint8Array(length + indexes.length);
  if (typeof id === 'number') writeInt32(tag, 1, id);
  else tag.set([GUID, ...guidToBytes(id)]);
  tag.set(indexes, length);
  return tag;
}

export const headerName = (isKey: boolean): string => (isKey ? '__key_schema_id' : '__value_schema_id');

/**
 * Returns the buffer that starts with the schema id: the schema id header if there is one, and otherwise the
 * value itself. Returns undefined if there is no valid id.
 */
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

/**
 * Returns `tagIn` for a serde. In release 1.0, a key serde without `isKey` put its id into the header of the value.
 * That header is used for a key without an id, unless it belongs to the schema serde of the values.
 */
export function tagFinder({
  isKey,
  place,
  idIn,
}: Pick<SchemaOptions, 'isKey' | 'place' | 'idIn'>): (
  bytes: Uint8Array,
  headers: readonly RecordHeader[],
) => Uint8Array | undefined {
  if (place !== 'keyOnly') return (bytes, headers) => tagIn(bytes, headers, isKey ?? place !== undefined);
  return (bytes, headers) => {
    const tag = tagIn(bytes, headers, true);
    // A key without an id can start with zero bytes too, but ids start at 1, or at 100,001 in Confluent Cloud.
    const id = tag === bytes ? readUint32(bytes, 1) : 0;
    const hasId = tag !== bytes || (idIn !== 'header' && id > 0 && id < 2 ** 17);
    return tag && hasId ? tag : tagIn(bytes, headers, false);
  };
}

export const idIn = (tag: Uint8Array): SchemaId =>
  tag[0] === ID ? readUint32(tag, 1) : guidFromBytes(tag.subarray(1, GUID_BYTES));

/**
 * Returns the length of the magic byte plus the schema id or GUID at the start of `tag`, or 0 if they are
 * invalid.
 */
export function idBytes(tag: Uint8Array): number {
  if (tag[0] === ID && tag.length >= ID_BYTES) return ID_BYTES;
  return tag[0] === GUID && tag.length >= GUID_BYTES ? GUID_BYTES : 0;
}
