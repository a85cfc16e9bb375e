/**
 * A metadata snapshot is the list of records that rebuilds the image, in chunks prefixed with their length
 * (u32). The record order depends only on ids, so equal images produce identical bytes on every node.
 */

import { ProtocolError } from '../../protocol/errors/protocol-error.ts';
import { OLDEST_PROTOCOL_VERSION } from '../../protocol/protocol-version.ts';
import type { MetadataFormat } from './format.ts';
import type { MetadataImage } from './image.ts';
import { featureLevelIn, type MetadataRecord } from './records.ts';
import { featureLevel } from './sections/feature-level.ts';

const SNAPSHOT_VERSION = 1;
/**
 * The number of records at which a snapshot chunk is full. A record that holds many committed offsets or
 * ranges of offsets is counted once for each, so that chunks stay similar in size.
 */
const CHUNK_RECORDS_MAX = 512;
const LENGTH_BYTES = 4;
const NOTHING = new Uint8Array(0);

/**
 * Encodes a snapshot as a sequence of buffers. Encoding a million committed offsets at once would block for
 * seconds, so the generator yields an empty buffer after encoding each chunk, to let the caller run other
 * work. The actual bytes follow at the end.
 */
export function* encodeSnapshot(image: MetadataImage): Generator<Uint8Array> {
  // The level is in the first chunk, so that a node can read it even if it cannot decode the later records.
  const level = [...featureLevel.recordsOf(image)];
  let recordCount = level.length;
  // The header contains the record count, so the body is buffered until all records are encoded.
  const body: Uint8Array[] = [];
  for (const chunk of chunksFor(image)) {
    recordCount += chunk.length;
    body.push(...framed(chunk, image));
    yield NOTHING;
  }
  const header: MetadataRecord = { type: 'SnapshotHeader', version: SNAPSHOT_VERSION, recordCount };
  yield* framed([header, ...level], image);
  yield* body;
}

function* chunksFor(image: MetadataImage): Generator<MetadataRecord[]> {
  let chunk: MetadataRecord[] = [];
  let size = 0;
  for (const record of recordsOf(image)) {
    chunk.push(record);
    size += sizeOf(record);
    if (size < CHUNK_RECORDS_MAX) continue;
    yield chunk;
    chunk = [];
    size = 0;
  }
  if (chunk.length > 0) yield chunk;
}

function sizeOf(record: MetadataRecord): number {
  if ('commits' in record) return record.commits.length;
  return 'ranges' in record && Array.isArray(record.ranges) ? 1 + record.ranges.length : 1;
}

function* recordsOf(image: MetadataImage): Generator<MetadataRecord> {
  for (const section of image.format.sections) if (section !== featureLevel) yield* section.recordsOf(image);
}

function framed(records: readonly MetadataRecord[], image: MetadataImage): Uint8Array[] {
  const chunk = image.format.encode(records, image.featureLevel);
  const length = new Uint8Array(LENGTH_BYTES);
  new DataView(length.buffer).setUint32(0, chunk.length);
  return [length, chunk];
}

/**
 * Decodes a complete snapshot, taken at log index `index`, into a metadata image. Records are applied one
 * chunk at a time, because holding them all would need more memory than the image itself. Throws
 * `ProtocolError`.
 */
export function decodeSnapshot(bytes: Uint8Array, index: number, empty: MetadataImage): MetadataImage {
  const [head = NOTHING, ...chunks] = chunksOf(bytes);
  const [header, ...first] = empty.format.decode(head);
  if (header?.type !== 'SnapshotHeader') throw new ProtocolError('the snapshot has no header');
  if (header.version !== SNAPSHOT_VERSION)
    throw new ProtocolError(`the snapshot has version ${header.version}, not ${SNAPSHOT_VERSION}`);
  let image = empty;
  let recordCount = 0;
  const add = (records: readonly MetadataRecord[]) => {
    recordCount += records.length;
    if (index > 0) image = image.at(0).apply(records, index);
  };
  add(first);
  for (const chunk of chunks) add(empty.format.decode(chunk));
  if (header.recordCount !== recordCount)
    throw new ProtocolError(`the snapshot has ${recordCount} records, not ${header.recordCount}`);
  return image;
}

/** Decodes the records of a snapshot, its header first. Throws `ProtocolError`. */
export function decodeSnapshotRecords(bytes: Uint8Array, format: MetadataFormat): MetadataRecord[] {
  const records: MetadataRecord[] = [];
  // Push the records one at a time, because `push(...records)` could overflow the stack for a large chunk.
  for (const chunk of chunksOf(bytes)) for (const record of format.decode(chunk)) records.push(record);
  return records;
}

/**
 * Returns the feature level of a snapshot, even if its body has record types that this release does not know.
 * @throws ProtocolError
 */
export function snapshotLevel(bytes: Uint8Array, format: MetadataFormat): number {
  const [head = new Uint8Array(0)] = chunksOf(bytes);
  return featureLevelIn(format.decode(head)) ?? OLDEST_PROTOCOL_VERSION;
}

function* chunksOf(bytes: Uint8Array): Generator<Uint8Array> {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  let position = 0;
  while (position < bytes.length) {
    const start = position + LENGTH_BYTES;
    if (start > bytes.length) throw new ProtocolError('the snapshot is truncated inside a length prefix');
    position = start + view.getUint32(start - LENGTH_BYTES);
    if (position > bytes.length) throw new ProtocolError('the snapshot is truncated inside a chunk');
    yield bytes.subarray(start, position);
  }
}
