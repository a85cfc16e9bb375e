/** Reads and verifies segment objects. Every failure is an `ObjectStoreError` that names the object. */

import { firstIndex } from '../../../platform/binary-search.ts';
import { crc32c } from '../../../protocol/bytes/crc32c.ts';
import { lastOffsetOf, readBatchHeader } from '../../../protocol/records/record-batch.ts';
import {
  corruptObject,
  type ReadableObjectStore,
  type StoreRequestOptions,
} from '../../object-store/object-store.ts';
import { scanBatches } from '../recovery/batch-scan.ts';
import { type Block, decodeFooter, readTrailer, type SegmentFooter } from './footer.ts';

/** What the metadata or a manifest records about a segment object. Readers check the object against it. */
export interface SegmentRef {
  readonly name: string;
  /** The size of the whole object. */
  readonly sizeBytes: number;
  /** The object must contain these offsets. It may contain more, if the log was trimmed or truncated. */
  readonly baseOffset: number;
  readonly endOffset: number;
  /** The checksum from the trailer, which detects an object that was replaced by another valid one. */
  readonly checksum?: number | undefined;
}

/** Consecutive blocks that one request reads. */
export interface BlockRange {
  readonly position: number;
  readonly length: number;
  readonly blocks: readonly Block[];
}

const RANGE_BYTES = 8 * 1024 * 1024;
const RANGES_IN_FLIGHT = 3;

/** The number of bytes at the end of an object that usually include its footer. */
export function footerBytesEstimate({ sizeBytes }: SegmentRef): number {
  return Math.min(sizeBytes, 16 * 1024 + Math.ceil(sizeBytes / 4096));
}

/** Reads the footer, usually with one request. */
export async function readFooter(
  store: ReadableObjectStore,
  ref: SegmentRef,
  { signal }: StoreRequestOptions = {},
): Promise<SegmentFooter> {
  const { name, sizeBytes } = ref;
  const readTail = async (length: number): Promise<Uint8Array> => {
    // Requesting one more byte detects an object that is too long.
    const tail = await store.get(name, {
      range: { position: sizeBytes - length, length: length + 1 },
      signal,
    });
    if (tail.length !== length) throw corruptObject(name, `its size is not ${sizeBytes} bytes`);
    return tail;
  };
  let tail = await readTail(footerBytesEstimate(ref));
  const { footerBytes, checksum } = readTrailer(name, tail);
  if (footerBytes > tail.length && footerBytes <= sizeBytes) tail = await readTail(footerBytes);
  const footer = decodeFooter(name, tail);
  if (footer.dataBytes + footerBytes !== sizeBytes)
    throw corruptObject(name, 'its index does not match its size');
  if (footer.baseOffset > ref.baseOffset || footer.endOffset < ref.endOffset)
    throw corruptObject(name, `it does not contain the offsets ${ref.baseOffset} to ${ref.endOffset - 1}`);
  if (ref.checksum !== undefined && ref.checksum >>> 0 !== checksum)
    throw corruptObject(name, 'its checksum differs from that of the uploaded object');
  return footer;
}

/** Groups consecutive blocks into ranges of at most `bytesMax`. A larger block is a range of its own. */
export function rangesOf(blocks: readonly Block[], bytesMax: number): BlockRange[] {
  const ranges: { position: number; length: number; blocks: Block[] }[] = [];
  for (const block of blocks) {
    const last = ranges.at(-1);
    if (last && last.length + block.sizeBytes <= bytesMax) {
      last.length += block.sizeBytes;
      last.blocks.push(block);
    } else ranges.push({ position: block.position, length: block.sizeBytes, blocks: [block] });
  }
  return ranges;
}

/** Returns a view of `block` within the bytes of its range, after verifying its checksum. */
export function verifiedBlock(name: string, range: BlockRange, bytes: Uint8Array, block: Block): Uint8Array {
  const start = block.position - range.position;
  const run = bytes.subarray(start, start + block.sizeBytes);
  if (run.length === block.sizeBytes && crc32c(run) === block.crc) return run;
  throw corruptObject(
    name,
    `the checksum of the offsets ${block.baseOffset} to ${block.endOffset - 1} does not match`,
  );
}

interface ReadOptions extends StoreRequestOptions {
  /** The footer, if the caller has read it already. */
  readonly footer?: SegmentFooter | undefined;
  /** Skips the batches that end before this offset. */
  readonly fromOffset?: number | undefined;
}

/** Yields the batches in verified runs, which the caller may modify. It reads up to 24 MiB ahead. */
export async function* readSegmentObject(
  store: ReadableObjectStore,
  ref: SegmentRef,
  { footer, fromOffset = 0, signal }: ReadOptions = {},
): AsyncGenerator<Uint8Array> {
  const { blocks } = footer ?? (await readFooter(store, ref, { signal }));
  const ranges = rangesOf(
    blocks.slice(firstIndex(blocks, (block) => block.endOffset > fromOffset)),
    RANGE_BYTES,
  );
  const requests: Promise<Uint8Array>[] = [];
  for (const [index, range] of ranges.entries()) {
    for (const ahead of ranges.slice(index + requests.length, index + RANGES_IN_FLIGHT)) {
      const request = store.get(ref.name, { range: ahead, signal });
      // A failure is reported when its range is reached, unless the caller stops earlier.
      request.catch(() => {});
      requests.push(request);
    }
    const bytes = await (requests.shift() as Promise<Uint8Array>);
    for (const block of range.blocks) {
      const run = verifiedBlock(ref.name, range, bytes, block);
      yield block.baseOffset < fromOffset ? skipTo(run, fromOffset) : run;
    }
  }
}

function skipTo(run: Uint8Array, offset: number): Uint8Array {
  for (let position = 0; ;) {
    const header = readBatchHeader(run, position);
    if (lastOffsetOf(header) >= offset) return run.subarray(position);
    position += header.sizeBytes;
  }
}

/** Reads the whole object, checks every batch against its checksum and the index, and returns the footer. */
export async function verifySegmentObject(
  store: ReadableObjectStore,
  ref: SegmentRef,
  { signal }: StoreRequestOptions = {},
): Promise<SegmentFooter> {
  const footer = await readFooter(store, ref, { signal });
  let [index, recordCount] = [0, 0];
  for await (const run of readSegmentObject(store, ref, { footer, signal })) {
    const { baseOffset, endOffset } = footer.blocks[index++] as Block;
    const scan = scanBatches(run, baseOffset, (header) => {
      recordCount += header.recordCount;
    });
    if (scan.consumedBytes !== run.length || scan.nextOffset !== endOffset)
      throw corruptObject(
        ref.name,
        scan.problem || `its index does not match the batches at offset ${baseOffset}`,
      );
  }
  if (recordCount !== footer.recordCount)
    throw corruptObject(ref.name, `it has ${recordCount} records instead of ${footer.recordCount}`);
  return footer;
}
