/** Encodes and decodes the frames of a journal file, without I/O. docs/internals/journal.md has the layout. */

import { type Hole, hasHole, holesFrom, holesIn } from '../../../platform/disk/blocks.ts';
import { readInt64, readUint32, writeInt32, writeInt64 } from '../../../protocol/bytes/bytes.ts';
import { crc32c } from '../../../protocol/bytes/crc32c.ts';
import { RecordBatchError, verifyBatch } from '../../../protocol/records/record-batch.ts';
import { hasUnwrittenSector, scanBatches } from '../recovery/batch-scan.ts';

/** A write to a segment. An entry without bytes is a *release*: it cancels all earlier entries of its log. */
export interface JournalEntry {
  /** The name of the partition directory. */
  readonly name: string;
  /** The base offset of the segment. */
  readonly baseOffset: number;
  /** The segment file is durable below this position, so earlier entries for those bytes are obsolete. */
  readonly syncedPosition: number;
  readonly position: number;
  /** The offset after the last batch. */
  readonly endOffset: number;
  /** Complete record batches. */
  readonly bytes: Uint8Array;
}

export interface DecodedEntry extends JournalEntry {
  /** True if `bytes` are not the batches that were written. */
  readonly isCorrupt: boolean;
}

export interface DecodedFile {
  readonly entries: readonly DecodedEntry[];
  /** Corrupt byte ranges whose entries, and so the affected logs, are unknown. */
  readonly lostRanges: readonly { readonly position: number; readonly endPosition: number }[];
  /** The positions of the frames in which one copy of the head is corrupt. They have lost nothing. */
  readonly corruptHeads: readonly number[];
  /** The size of the file without its torn tail. */
  readonly endPosition: number;
}

const HEADER = { salt: 0, position: 4, count: 8, dataBytes: 12, tableCrc: 16, crc: 20, bytes: 24 } as const;
const ROW = {
  baseOffset: 32,
  endOffset: 40,
  syncedPosition: 48,
  position: 52,
  length: 56,
  bytes: 60,
} as const;

export function frameBytes(entries: readonly JournalEntry[]): number {
  let bytes = 2 * headBytes(entries.length);
  for (const entry of entries) bytes += entry.bytes.length;
  return bytes;
}

/**
 * Fills `frame`, which must have `frameBytes` bytes. The head (a header and a table of the entries) is stored
 * both before and after the batches, so that one corrupt spot cannot hide which logs it affects.
 */
export function encodeFrame(
  frame: Uint8Array,
  entries: readonly JournalEntry[],
  salt: number,
  position: number,
): void {
  const dataStart = headBytes(entries.length);
  frame.fill(0, 0, dataStart);
  let row: number = HEADER.bytes;
  let dataEnd = dataStart;
  for (const entry of entries) {
    const { name, bytes } = entry;
    for (let i = 0; i < name.length; i++) frame[row + i] = name.charCodeAt(i);
    writeInt64(frame, row + ROW.baseOffset, entry.baseOffset);
    writeInt64(frame, row + ROW.endOffset, entry.endOffset);
    writeInt32(frame, row + ROW.syncedPosition, entry.syncedPosition);
    writeInt32(frame, row + ROW.position, entry.position);
    writeInt32(frame, row + ROW.length, bytes.length);
    frame.set(bytes, dataEnd);
    row += ROW.bytes;
    dataEnd += bytes.length;
  }
  writeInt32(frame, HEADER.salt, salt);
  writeInt32(frame, HEADER.position, position);
  writeInt32(frame, HEADER.count, entries.length);
  writeInt32(frame, HEADER.dataBytes, dataEnd - dataStart);
  writeInt32(frame, HEADER.tableCrc, crc32c(frame, HEADER.bytes, dataStart));
  writeInt32(frame, HEADER.crc, crc32c(frame, 0, HEADER.crc));
  frame.copyWithin(dataEnd, 0, dataStart);
}

/**
 * Decodes a journal file from the frame at `from` on. Frames are written one at a time, so only the last can be torn. A killed process can
 * only shorten it, whereas a power loss (`pageCacheLost`) can also leave any of its sectors unwritten.
 */
export function decodeFile(bytes: Uint8Array, salt: number, pageCacheLost: boolean, from = 0): DecodedFile {
  const entries: DecodedEntry[] = [];
  const lostRanges: DecodedFile['lostRanges'][number][] = [];
  const corruptHeads: number[] = [];
  let position = from;
  while (position + HEADER.bytes <= bytes.length) {
    const head = nextHead(bytes, salt, position);
    const mayBeTorn = pageCacheLost && (head === undefined || head.endPosition === bytes.length);
    const holes = mayBeTorn ? holesFrom(holesIn(bytes.subarray(position), position), -position) : [];
    if (head === undefined && holes.length > 0) break;
    const start = head?.position ?? bytes.length;
    if (start > position) lostRanges.push({ position, endPosition: start });
    position = start;
    if (head === undefined || head.endPosition > bytes.length) break;
    const found = entriesOf(bytes, head);
    if (holes.length > 0 && isTorn(head, found, holes)) break;
    if (!hasEqualCopies(bytes, head) && !hasHoleInHead(head, holes)) corruptHeads.push(position);
    for (const entry of found) entries.push(entry);
    position = head.endPosition;
  }
  return { entries, lostRanges, corruptHeads, endPosition: position };
}

interface Head {
  /** The position of this copy of the head. */
  readonly at: number;
  readonly count: number;
  /** The bounds of the frame. */
  readonly position: number;
  readonly endPosition: number;
}

const headBytes = (count: number): number => HEADER.bytes + count * ROW.bytes;

/**
 * Finds either copy of the head of the first readable frame from `from` on. The salt is random, so a producer
 * cannot put a head into a record.
 */
function nextHead(bytes: Uint8Array, salt: number, from: number): Head | undefined {
  for (let at = from; at + HEADER.bytes <= bytes.length; at++) {
    if (readUint32(bytes, at + HEADER.salt) !== salt) continue;
    if (readUint32(bytes, at + HEADER.crc) !== crc32c(bytes, at, at + HEADER.crc)) continue;
    const position = readUint32(bytes, at + HEADER.position);
    const count = readUint32(bytes, at + HEADER.count);
    const copyAt = position + headBytes(count) + readUint32(bytes, at + HEADER.dataBytes);
    // A head anywhere else is a misdirected write.
    if (position < from || (at !== position && at !== copyAt)) continue;
    const head = { at, count, position, endPosition: copyAt + headBytes(count) };
    if (head.endPosition > bytes.length) return head;
    const tableCrc = crc32c(bytes, at + HEADER.bytes, at + headBytes(count));
    if (readUint32(bytes, at + HEADER.tableCrc) === tableCrc) return head;
  }
  return undefined;
}

function hasEqualCopies(bytes: Uint8Array, { count, position, endPosition }: Head): boolean {
  const length = headBytes(count);
  return crc32c(bytes, position, position + length) === crc32c(bytes, endPosition - length, endPosition);
}

function hasHoleInHead({ count, position, endPosition }: Head, holes: readonly Hole[]): boolean {
  const length = headBytes(count);
  return hasHole(holes, position, position + length) || hasHole(holes, endPosition - length, endPosition);
}

/** Returns whether an unwritten sector explains a corrupt entry. The frame's fsync has then never returned. */
function isTorn(
  { count, position }: Head,
  entries: readonly DecodedEntry[],
  holes: readonly Hole[],
): boolean {
  let at = position + headBytes(count);
  for (const entry of entries) {
    if (entry.isCorrupt && isEntryTorn(entry, holesFrom(holes, at))) return true;
    at += entry.bytes.length;
  }
  return false;
}

function isEntryTorn({ bytes, endOffset }: JournalEntry, holes: readonly Hole[]): boolean {
  const isTornAt = (at: number, offset?: number) =>
    hasUnwrittenSector(bytes.subarray(at), holesFrom(holes, at), offset);
  const batches = [];
  for (let at = 0; at < bytes.length;) {
    try {
      const header = verifyBatch(bytes, at);
      batches.push({ at, header });
      at += header.sizeBytes;
    } catch (error) {
      if (error instanceof RecordBatchError) return isTornAt(at);
      throw error;
    }
  }
  // All checksums match, so a base offset is wrong. The expected ones follow from the entry's end offset.
  let offset = endOffset;
  for (const { at, header } of batches.reverse()) {
    offset -= header.lastOffsetDelta + 1;
    if (header.baseOffset !== offset) return isTornAt(at, offset);
  }
  return false;
}

function entriesOf(file: Uint8Array, { at, count, position }: Head): DecodedEntry[] {
  const text = new TextDecoder();
  let dataAt = position + headBytes(count);
  return Array.from({ length: count }, (_, i) => {
    const row = at + headBytes(i);
    const bytes = file.subarray(dataAt, dataAt + readUint32(file, row + ROW.length));
    dataAt += bytes.length;
    const endOffset = readInt64(file, row + ROW.endOffset);
    return {
      name: text.decode(file.subarray(row, row + ROW.baseOffset)).replace(/\0+$/, ''),
      baseOffset: readInt64(file, row + ROW.baseOffset),
      syncedPosition: readUint32(file, row + ROW.syncedPosition),
      position: readUint32(file, row + ROW.position),
      endOffset,
      bytes,
      isCorrupt: bytes.length > 0 && !areBatches(bytes, endOffset),
    };
  });
}

function areBatches(bytes: Uint8Array, endOffset: number): boolean {
  const { consumedBytes, nextOffset } = scanBatches(bytes, readInt64(bytes, 0), () => {});
  return consumedBytes === bytes.length && nextOffset === endOffset;
}
