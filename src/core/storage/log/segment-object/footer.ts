/**
 * The footer of a segment object, the unit of tiered storage and of backups. The object consists of record
 * batches, a JSON footer and a fixed trailer. See docs/internals/tiering.md.
 */

import { readUint32, writeInt32 } from '../../../protocol/bytes/bytes.ts';
import { crc32c } from '../../../protocol/bytes/crc32c.ts';
import { corruptObject, ObjectStoreError } from '../../object-store/object-store.ts';
import { decodeProducers, encodeProducers } from '../checkpoints/checkpoint-format.ts';
import type { EpochStart } from '../leader-epochs.ts';
import type { ProducerEntry } from '../producers/producer-states.ts';
import type { AbortedTransaction } from '../producers/transactions.ts';

/** Consecutive whole batches: the unit of indexing, verification and caching. */
export interface Block {
  readonly baseOffset: number;
  readonly endOffset: number;
  readonly position: number;
  readonly sizeBytes: number;
  /** The largest timestamp in the block, or -1. */
  readonly maxTimestamp: number;
  /** Unlike the checksum of a batch, it also covers base offsets and leader epochs. */
  readonly crc: number;
}

/** The state of the log that is stored with its batches. */
export interface SegmentState {
  /** Every aborted transaction that overlaps the batches, even if its marker follows them. */
  readonly aborted: readonly AbortedTransaction[];
  /** Leader epochs, in ascending order. */
  readonly epochs: readonly EpochStart[];
  /** The producer state after the last batch. */
  readonly producers?: readonly ProducerEntry[] | undefined;
}

/** The index and the state of a segment object. */
export interface SegmentFooter extends SegmentState {
  readonly baseOffset: number;
  readonly endOffset: number;
  /** The size of the batches. */
  readonly dataBytes: number;
  /** The largest timestamp, or -1. */
  readonly maxTimestamp: number;
  /** The number of records, including aborted records and transaction markers. */
  readonly recordCount: number;
  readonly blocks: readonly Block[];
}

/** The size of the trailer: footer length, version, checksum and magic number. */
const TRAILER_BYTES = 16;
/** Enough for millions of aborted transactions. It limits the read that a corrupt length can cause. */
const FOOTER_BYTES_MAX = 256 * 1024 * 1024;
const VERSION = 1;
/** "ODSG" in ASCII. */
const MAGIC = 0x4f44_5347;

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/** Derives a footer from at least one block. */
export function footerOf(blocks: readonly Block[], recordCount: number, state: SegmentState): SegmentFooter {
  const [first, last] = [blocks[0], blocks.at(-1)];
  if (!first || !last) throw new Error('a segment object requires at least one batch');
  return {
    baseOffset: first.baseOffset,
    endOffset: last.endOffset,
    dataBytes: last.position + last.sizeBytes,
    maxTimestamp: blocks.reduce((largest, block) => Math.max(largest, block.maxTimestamp), -1),
    recordCount,
    blocks,
    aborted: state.aborted,
    epochs: state.epochs,
    producers: state.producers,
  };
}

/** Encodes the footer and the trailer. */
export function encodeFooter(footer: SegmentFooter): Uint8Array {
  const { baseOffset, recordCount, blocks, aborted, epochs, producers } = footer;
  const json = encoder.encode(
    JSON.stringify({
      baseOffset,
      recordCount,
      blocks: blocks.map((each) => [
        each.endOffset - each.baseOffset,
        each.sizeBytes,
        each.maxTimestamp,
        each.crc,
      ]),
      aborted: aborted.map((each) => [each.producerId, each.firstOffset, each.lastOffset]),
      epochs: epochs.map((each) => [each.epoch, each.startOffset]),
      producers: producers && decoder.decode(encodeProducers({ producers, aborted: [] })),
    }),
  );
  const bytes = new Uint8Array(json.length + TRAILER_BYTES);
  bytes.set(json);
  writeInt32(bytes, json.length, json.length);
  writeInt32(bytes, json.length + 4, VERSION);
  writeInt32(bytes, json.length + 8, crc32c(bytes, 0, json.length + 8));
  writeInt32(bytes, json.length + 12, MAGIC);
  return bytes;
}

/**
 * Reads the trailer at the end of `tail`. `footerBytes` includes the trailer. The checksum covers the
 * checksums of the blocks, so it identifies the content of the whole object.
 */
export function readTrailer(name: string, tail: Uint8Array): { footerBytes: number; checksum: number } {
  const at = tail.length - TRAILER_BYTES;
  if (at < 0 || readUint32(tail, at + 12) !== MAGIC)
    throw corruptObject(name, 'it does not end with the trailer of a segment object');
  const footerBytes = readUint32(tail, at) + TRAILER_BYTES;
  if (footerBytes > FOOTER_BYTES_MAX)
    throw corruptObject(name, `a footer of ${footerBytes} bytes is too large`);
  return { footerBytes, checksum: readUint32(tail, at + 8) };
}

/** Decodes the footer from `tail`, the last bytes of the object `name`. */
export function decodeFooter(name: string, tail: Uint8Array): SegmentFooter {
  const { footerBytes, checksum } = readTrailer(name, tail);
  const [start, end] = [tail.length - footerBytes, tail.length - TRAILER_BYTES];
  if (start < 0 || crc32c(tail, start, end + 8) !== checksum)
    throw corruptObject(name, 'the checksum of its footer does not match');
  const version = readUint32(tail, end + 4);
  if (version !== VERSION) {
    const message = `the object ${name} has format version ${version}, but this release reads version ${VERSION}: upgrade Odradek`;
    throw new ObjectStoreError('denied', name, message);
  }
  try {
    return parseFooter(JSON.parse(decoder.decode(tail.subarray(start, end))));
  } catch {
    throw corruptObject(name, 'its footer is malformed');
  }
}

function parseFooter(json: Readonly<Record<string, unknown>>): SegmentFooter {
  let [offset, position] = [integer(json.baseOffset, 0), 0];
  const blocks = rows(json.blocks).map(([offsets, size, maxTimestamp, crc]): Block => {
    const block = {
      baseOffset: offset,
      endOffset: integer(offset + integer(offsets, 1), 1),
      position,
      sizeBytes: integer(size, 1),
      maxTimestamp: integer(maxTimestamp, -1),
      crc: integer(crc, 0),
    };
    [offset, position] = [block.endOffset, position + block.sizeBytes];
    return block;
  });
  const snapshot =
    typeof json.producers === 'string' ? decodeProducers(encoder.encode(json.producers)) : undefined;
  if (json.producers !== undefined && !snapshot) throw new TypeError('expected a producer snapshot');
  return footerOf(blocks, integer(json.recordCount, 0), {
    aborted: rows(json.aborted).map(([producerId, firstOffset, lastOffset]) => ({
      producerId: integer(producerId, 0),
      firstOffset: integer(firstOffset, 0),
      lastOffset: integer(lastOffset, 0),
    })),
    epochs: rows(json.epochs).map(([epoch, startOffset]) => ({
      epoch: integer(epoch, -1),
      startOffset: integer(startOffset, 0),
    })),
    producers: snapshot?.producers,
  });
}

function rows(value: unknown): unknown[][] {
  if (Array.isArray(value) && value.every(Array.isArray)) return value;
  throw new TypeError('expected a list of lists');
}

function integer(value: unknown, min: number): number {
  if (typeof value === 'number' && Number.isSafeInteger(value) && value >= min) return value;
  throw new TypeError(`expected an integer of at least ${min}`);
}
