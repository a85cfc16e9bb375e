import { assert } from '../../platform/assert.ts';
import { hasHole, holesIn, SECTOR_BYTES } from '../../platform/disk/blocks.ts';
import { crc32c } from '../../protocol/bytes/crc32c.ts';
import { isChecksumTorn } from '../../protocol/bytes/torn-checksum.ts';
import { RaftError } from './errors.ts';
import type { Entry, HardState } from './types.ts';
import { decodeVoterSet, encodeVoterSet } from './voter-set.ts';

/**
 * The format of the write-ahead log. A file is a sequence of frames, one per group commit. A crash therefore
 * leaves at most one torn frame, whose fsync never returned.
 *
 *     frame  = u32 crc32c of all that follows | u32 bodyBytes | u32 file sequence | u32 position | body
 *     body   = record* | mark record* zeros
 *     record = u8 1 | f64 epoch | f64 voted id or -1 | u8 n | n bytes directory id  hard state
 *            | u8 2 | f64 index | f64 epoch | u32 n | n bytes payload               entry
 *            | u8 4 | f64 index | f64 epoch | u32 n | n bytes voter set             entry with a voter set
 *            | u8 3 | f64 index | f64 epoch                                         log reset to a snapshot
 *
 * The checksum covers the file's sequence number and the frame's position, so a misdirected write or a
 * payload that looks like a frame is never accepted as one. All numbers are big-endian.
 *
 * From feature level 25 on, a frame is *marked*: its body begins with `MARK`, which is also inserted at the start of
 * each further sector of the file, even inside a record. Zeros fill the last sector if the next frame's header and mark
 * would not fit. Each sector thus holds at least two non-zero bytes of each of its frames, whatever the payloads. If it
 * holds only zeros, it was never written, because one changed byte cannot cause that.
 */
const FRAME_HEADER_BYTES = 16;
/** Older releases read the first byte as an unknown record type, and ask for an upgrade instead of truncating. */
const MARK = Uint8Array.of(5, 0xa5);
const MARKED_HEADER_BYTES = FRAME_HEADER_BYTES + MARK.length;

export type WalRecord =
  | { readonly kind: 'hardState'; readonly hardState: HardState }
  | { readonly kind: 'entry'; readonly entry: Entry }
  | { readonly kind: 'reset'; readonly index: number; readonly epoch: number };

const HARD_STATE = 1;
const ENTRY = 2;
const RESET = 3;
const VOTER_SET = 4;

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/** Encodes the records of one group commit as a frame, which is valid only at `position` in file `sequence`. */
export function encodeFrame(
  records: readonly WalRecord[],
  sequence: number,
  position: number,
  isMarked: boolean,
): Uint8Array {
  let bytes = FRAME_HEADER_BYTES;
  for (const record of records) bytes += recordBytes(record);
  const frame = new Uint8Array(isMarked ? markedBytes(bytes - FRAME_HEADER_BYTES, position) : bytes);
  const view = new DataView(frame.buffer);
  view.setUint32(4, frame.length - FRAME_HEADER_BYTES);
  view.setUint32(8, sequence);
  view.setUint32(12, position);
  let at = FRAME_HEADER_BYTES;
  for (const record of records) at = writeRecord(frame, view, at, record);
  if (isMarked) insertMarks(frame, position, bytes);
  view.setUint32(0, crc32c(frame, 4));
  return frame;
}

const leftInSector = (position: number): number => SECTOR_BYTES - (position % SECTOR_BYTES);

/** True if a marked frame can begin at `position`, which is always so after another marked frame. */
export const fitsMarkedFrame = (position: number): boolean => leftInSector(position) >= MARKED_HEADER_BYTES;

function markedBytes(recordsBytes: number, position: number): number {
  assert(fitsMarkedFrame(position), 'the header of a marked frame lies within one sector');
  const bytes = MARKED_HEADER_BYTES + recordsBytes;
  const sectors = Math.ceil(Math.max(0, bytes - leftInSector(position)) / (SECTOR_BYTES - MARK.length));
  const end = position + bytes + sectors * MARK.length;
  return end - position + (fitsMarkedFrame(end) ? 0 : leftInSector(end));
}

/** Returns the positions of the marks in a frame of `sizeBytes` that begins at `position` in its file. */
function marksOf(sizeBytes: number, position: number): number[] {
  const marks = [FRAME_HEADER_BYTES];
  for (let at = leftInSector(position); at < sizeBytes; at += SECTOR_BYTES) marks.push(at);
  return marks;
}

/** Moves the records, which end at `recordsEnd`, apart to make room for the marks. */
function insertMarks(frame: Uint8Array, position: number, recordsEnd: number): void {
  let end = recordsEnd;
  for (const [before, at] of [...marksOf(frame.length, position).entries()].reverse()) {
    const start = at - before * MARK.length;
    frame.copyWithin(at + MARK.length, start, end).set(MARK, at);
    end = start;
  }
}

/** Returns the body of a marked frame without its marks. */
function withoutMarks(frame: Uint8Array, position: number): Uint8Array {
  const marks = marksOf(frame.length, position);
  const body = new Uint8Array(frame.length - FRAME_HEADER_BYTES - marks.length * MARK.length);
  for (const [before, at] of marks.entries())
    body.set(
      frame.subarray(at + MARK.length, marks[before + 1]),
      at - FRAME_HEADER_BYTES - before * MARK.length,
    );
  return body;
}

const hasMark = (frame: Uint8Array): boolean =>
  MARK.every((byte, i) => frame[FRAME_HEADER_BYTES + i] === byte);

/** Returns the encoded size of a record. */
export function recordBytes(record: WalRecord): number {
  if (record.kind === 'entry') return 21 + bodyOf(record.entry).length;
  if (record.kind === 'reset') return 17;
  return 18 + encoder.encode(record.hardState.votedFor?.directoryId ?? '').length;
}

const bodyOf = ({ payload, voterSet }: Entry): Uint8Array => (voterSet ? encodeVoterSet(voterSet) : payload);

function writeRecord(frame: Uint8Array, view: DataView, start: number, record: WalRecord): number {
  if (record.kind === 'entry') {
    const { index, epoch, voterSet } = record.entry;
    const body = bodyOf(record.entry);
    view.setUint8(start, voterSet ? VOTER_SET : ENTRY);
    view.setFloat64(start + 1, index);
    view.setFloat64(start + 9, epoch);
    view.setUint32(start + 17, body.length);
    frame.set(body, start + 21);
    return start + 21 + body.length;
  }
  if (record.kind === 'reset') {
    view.setUint8(start, RESET);
    view.setFloat64(start + 1, record.index);
    view.setFloat64(start + 9, record.epoch);
    return start + 17;
  }
  const { epoch, votedFor } = record.hardState;
  const directoryId = encoder.encode(votedFor?.directoryId ?? '');
  view.setUint8(start, HARD_STATE);
  view.setFloat64(start + 1, epoch);
  view.setFloat64(start + 9, votedFor?.id ?? -1);
  view.setUint8(start + 17, directoryId.length);
  frame.set(directoryId, start + 18);
  return start + 18 + directoryId.length;
}

/** Decodes the frame at `position`. Returns `undefined` if it is incomplete or corrupt. */
export function decodeFrame(
  file: Uint8Array,
  sequence: number,
  position: number,
): { readonly records: WalRecord[]; readonly end: number; readonly isMarked: boolean } | undefined {
  if (file.length - position < FRAME_HEADER_BYTES) return undefined;
  const view = new DataView(file.buffer, file.byteOffset, file.byteLength);
  const end = position + FRAME_HEADER_BYTES + view.getUint32(position + 4);
  // Compare the header fields before computing the costly checksum, because `hasFrameAfter` tries to decode a
  // frame at every byte position.
  if (view.getUint32(position + 8) !== sequence || view.getUint32(position + 12) !== position)
    return undefined;
  if (end > file.length || crc32c(file, position + 4, end) !== view.getUint32(position)) return undefined;
  const frame = file.subarray(position, end);
  const isMarked = hasMark(frame);
  const body = isMarked ? withoutMarks(frame, position) : frame.subarray(FRAME_HEADER_BYTES);
  const bodyView = new DataView(body.buffer, body.byteOffset, body.byteLength);
  const records: WalRecord[] = [];
  for (let at = 0; at < body.length && !(isMarked && body[at] === 0);) {
    const record = readRecord(body, bodyView, at, body.length);
    if (!record) return undefined;
    records.push(record.record);
    at = record.end;
  }
  return { records, end, isMarked };
}

function readRecord(
  file: Uint8Array,
  view: DataView,
  start: number,
  frameEnd: number,
): { readonly record: WalRecord; readonly end: number } | undefined {
  const type = view.getUint8(start);
  if (frameEnd - start < 17) return undefined;
  // The frame's checksum is valid, so an unknown record type comes from a newer release, not from corruption.
  if (type > VOTER_SET)
    throw new RaftError(
      'CATALOGUE_TOO_OLD',
      'the metadata log was written by a newer release; upgrade this node to that release',
    );
  const first = view.getFloat64(start + 1);
  const second = view.getFloat64(start + 9);
  if (type === RESET) return { record: { kind: 'reset', index: first, epoch: second }, end: start + 17 };
  if (type === ENTRY || type === VOTER_SET) {
    const end = frameEnd - start < 21 ? Number.POSITIVE_INFINITY : start + 21 + view.getUint32(start + 17);
    if (end > frameEnd) return undefined;
    // The payload is copied, because a view would keep the whole file in memory.
    const payload = file.slice(start + 21, end);
    if (type === VOTER_SET) {
      const voterSet = decodeVoterSet(payload);
      const entry = { index: first, epoch: second, payload: new Uint8Array(0), voterSet };
      return { record: { kind: 'entry', entry }, end };
    }
    return { record: { kind: 'entry', entry: { index: first, epoch: second, payload } }, end };
  }
  if (type !== HARD_STATE || frameEnd - start < 18) return undefined;
  const end = start + 18 + view.getUint8(start + 17);
  if (end > frameEnd) return undefined;
  const directoryId = decoder.decode(file.subarray(start + 18, end));
  const votedFor = second < 0 ? undefined : { id: second, directoryId };
  return { record: { kind: 'hardState', hardState: { epoch: first, votedFor } }, end };
}

/**
 * True if the bytes from `position` to the end of the file may be a torn write: a prefix of a frame, or a
 * frame with unwritten sectors. A complete but invalid frame is corruption, because its vote or entries may
 * have been acknowledged.
 */
export function isTornFrame(file: Uint8Array, sequence: number, position: number): boolean {
  const tail = new Uint8Array(file.subarray(position));
  if (tail.length < FRAME_HEADER_BYTES) return true;
  const holes = holesIn(tail, position);
  // A hole here has cleared the whole length or the first record's type, which are never zero.
  if (hasHole(holes, 7, FRAME_HEADER_BYTES + 1)) return true;
  const view = new DataView(tail.buffer);
  if (view.getUint32(8) !== sequence || view.getUint32(12) !== position) return false;
  const declaredBytes = view.getUint32(4);
  const bodyBytes = tail.length - FRAME_HEADER_BYTES;
  // The next write began only after this frame's fsync, unless a hole has shortened the length.
  if (declaredBytes < bodyBytes) return hasHole(holes, 4, 8);
  if (declaredBytes === bodyBytes)
    return hasMark(tail) ? holes.length > 0 : isChecksumTorn(tail, 0, tail.length, holes);
  // A frame that seems incomplete may be a complete frame with a corrupt length field. Substitute the actual
  // length: if the checksum then matches, this is corruption and not a torn write.
  view.setUint32(4, bodyBytes);
  return crc32c(tail, 4) !== view.getUint32(0);
}

/**
 * True if a valid frame exists after `position`. A crash can tear only the last frame, so invalid bytes at
 * `position` are then corruption.
 */
export function hasFrameAfter(file: Uint8Array, sequence: number, position: number): boolean {
  for (let at = position + 1; at <= file.length - FRAME_HEADER_BYTES; at++) {
    if (decodeFrame(file, sequence, at)) return true;
  }
  return false;
}
