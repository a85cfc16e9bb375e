/** Streams record batches into a segment object. */

import { crc32c } from '../../../protocol/bytes/crc32c.ts';
import { hasCodec, loadCodec } from '../../../protocol/codecs/compression.ts';
import {
  compressionOf,
  lastOffsetOf,
  RecordBatchError,
  type RecordBatchHeader,
  verifyBatch,
} from '../../../protocol/records/record-batch.ts';
import type { ObjectStore, StoreRequestOptions } from '../../object-store/object-store.ts';
import { largestTimestamp } from '../segments/segment-index.ts';
import {
  type Block,
  decodeFooter,
  encodeFooter,
  footerOf,
  readTrailer,
  type SegmentFooter,
  type SegmentState,
} from './footer.ts';
import type { SegmentRef } from './reader.ts';

/** Small enough for cheap random reads, and large enough that 1 GiB needs an index of about 160 kB. */
const BLOCK_BYTES = 256 * 1024;

/** A segment object that has been stored. */
export interface WrittenSegment
  extends SegmentRef,
    Pick<SegmentFooter, 'dataBytes' | 'maxTimestamp' | 'recordCount'> {
  readonly checksum: number;
}

interface WriteOptions extends StoreRequestOptions {
  /** The size at which a block ends. */
  readonly blockBytes?: number | undefined;
}

/**
 * Uploads `runs`, each of which is one or more whole batches. There must be at least one batch, and offsets
 * must be contiguous. `stateOf` is called after the last run.
 *
 * @throws RecordBatchError if a batch is invalid. Nothing is stored then.
 */
export async function writeSegmentObject(
  store: ObjectStore,
  name: string,
  runs: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
  stateOf: (range: { baseOffset: number; endOffset: number }) => SegmentState | Promise<SegmentState>,
  { signal, blockBytes = BLOCK_BYTES }: WriteOptions = {},
): Promise<WrittenSegment> {
  let written: WrittenSegment | undefined;
  async function* body(): AsyncGenerator<Uint8Array> {
    const index = new BlockIndexer(blockBytes);
    for await (const run of runs) {
      for (let position = 0; position < run.length;) {
        const header = verifyBatch(run, position);
        const batch = run.subarray(position, position + header.sizeBytes);
        // Without a max timestamp in the header, the index needs the timestamps of the records.
        if (header.maxTimestamp < 0 && !hasCodec(compressionOf(batch)))
          await loadCodec(compressionOf(batch)).catch(() => {});
        index.add(header, batch);
        position += batch.length;
      }
      yield run;
    }
    const { blocks, recordCount } = index;
    const { baseOffset, endOffset } = footerOf(blocks, recordCount, { aborted: [], epochs: [] });
    const tail = encodeFooter(footerOf(blocks, recordCount, await stateOf({ baseOffset, endOffset })));
    // The object may become the only copy, so an unreadable footer must fail the upload.
    const { dataBytes, maxTimestamp } = decodeFooter(name, tail);
    const { checksum } = readTrailer(name, tail);
    const sizeBytes = dataBytes + tail.length;
    written = { name, sizeBytes, baseOffset, endOffset, checksum, dataBytes, maxTimestamp, recordCount };
    yield tail;
  }
  await store.put(name, body(), { signal });
  if (!written) throw new Error(`the store completed ${name} without reading all of it`);
  return written;
}

/** Groups batches into blocks. */
class BlockIndexer {
  readonly blocks: { -readonly [Field in keyof Block]: Block[Field] }[] = [];
  recordCount = 0;
  readonly #blockBytes: number;

  constructor(blockBytes: number) {
    this.#blockBytes = blockBytes;
  }

  add(header: RecordBatchHeader, batch: Uint8Array): void {
    const { baseOffset } = header;
    let block = this.blocks.at(-1);
    if (block && block.endOffset !== baseOffset)
      throw new RecordBatchError(
        'corrupt',
        `found a batch at offset ${baseOffset}, expected offset ${block.endOffset}`,
      );
    if (!block || block.sizeBytes >= this.#blockBytes) {
      const position = block ? block.position + block.sizeBytes : 0;
      block = { baseOffset, endOffset: baseOffset, position, sizeBytes: 0, maxTimestamp: -1, crc: 0 };
      this.blocks.push(block);
    }
    block.endOffset = lastOffsetOf(header) + 1;
    block.sizeBytes += batch.length;
    block.maxTimestamp = Math.max(block.maxTimestamp, largestTimestamp(header, batch, header.baseTimestamp));
    block.crc = crc32c(batch, 0, batch.length, block.crc);
    this.recordCount += header.recordCount;
  }
}
