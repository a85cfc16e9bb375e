/**
 * The format of `segment-checkpoint`, which holds everything that a scan of a log would have rebuilt up to a
 * position inside a segment. Recovery continues from that position. See docs/internals/storage.md.
 */

import { crc32c } from '../../../protocol/bytes/crc32c.ts';
import type { EpochStart } from '../leader-epochs.ts';
import { type EncodedIndex, readIndexTrailer, SegmentIndex } from '../segments/segment-index.ts';
import { decodeEpochs, decodeProducers, type ProducerSnapshot } from './checkpoint-format.ts';

const VERSION = 1;
/** The header holds the checksum, the version, the durability flag and the segment's base offset. */
const HEADER_BYTES = 4 + 1 + 1 + 8;
const LENGTH_BYTES = 4;

/** The state of a log at the end of one of its batches. */
export interface SegmentCheckpoint extends ProducerSnapshot {
  /** The segment's index. Its `endOffset` and `sizeBytes` give the position of the checkpoint. */
  readonly index: SegmentIndex;
  readonly epochs: readonly EpochStart[];
  /** False if the records before the checkpoint may have been only in the page cache (`flush=os`). */
  readonly isDurable: boolean;
}

/** The sections of a checkpoint, each in the format of the file that otherwise stores it. */
export interface CheckpointSections extends EncodedIndex {
  readonly epochs: Uint8Array;
  readonly producers: Uint8Array;
}

/** Encodes the checkpoint of the segment that starts at `baseOffset`. */
export function encodeSegmentCheckpoint(
  baseOffset: number,
  { offsets, timestamps, epochs, producers }: CheckpointSections,
  isDurable: boolean,
): Uint8Array {
  const sections = [offsets, timestamps, epochs, producers];
  const bytes = new Uint8Array(
    sections.reduce((sum, { length }) => sum + LENGTH_BYTES + length, HEADER_BYTES),
  );
  const view = new DataView(bytes.buffer);
  view.setUint8(4, VERSION);
  view.setUint8(5, isDurable ? 1 : 0);
  view.setBigInt64(6, BigInt(baseOffset));
  let position = HEADER_BYTES;
  for (const section of sections) {
    view.setUint32(position, section.length);
    bytes.set(section, position + LENGTH_BYTES);
    position += LENGTH_BYTES + section.length;
  }
  view.setUint32(0, crc32c(bytes.subarray(4)));
  return bytes;
}

/** Decodes a checkpoint. Returns `undefined` if it is corrupt or has an unknown version. */
export function decodeSegmentCheckpoint(
  bytes: Uint8Array,
  intervalBytes: number,
): SegmentCheckpoint | undefined {
  if (bytes.length < HEADER_BYTES) return undefined;
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  if (view.getUint32(0) !== crc32c(bytes.subarray(4)) || view.getUint8(4) !== VERSION) return undefined;
  let position = HEADER_BYTES;
  const next = (): Uint8Array => {
    const start = position + LENGTH_BYTES;
    if (start <= bytes.length) position = start + view.getUint32(position);
    return bytes.subarray(start, position);
  };
  const [offsets, timestamps] = [next(), next()];
  const epochs = decodeEpochs(next());
  const snapshot = decodeProducers(next());
  const end = readIndexTrailer(offsets);
  const baseOffset = Number(view.getBigInt64(6));
  const index = end && SegmentIndex.decode(offsets, timestamps, { ...end, baseOffset, intervalBytes });
  return index && epochs && snapshot && { ...snapshot, index, epochs, isDurable: view.getUint8(5) === 1 };
}
