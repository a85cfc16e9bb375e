import { stampBatch } from '../../../../src/core/protocol/records/record-batch.ts';
import type { SegmentState } from '../../../../src/core/storage/log/segment-object/footer.ts';
import {
  type WrittenSegment,
  writeSegmentObject,
} from '../../../../src/core/storage/log/segment-object/writer.ts';
import type { ObjectStore } from '../../../../src/core/storage/object-store/object-store.ts';
import { batch } from '../log/support.ts';

/** Builds contiguous batches of two records, one batch for each timestamp. */
export function batchesAt(baseOffset: number, timestamps: readonly number[]): Uint8Array[] {
  return timestamps.map((timestamp, index) => {
    const bytes = batch(['a', 'b'], { timestamp });
    stampBatch(bytes, 0, baseOffset + 2 * index, 3);
    return bytes;
  });
}

/** Stores a segment object with two batches in each block. */
export function storeSegment(
  store: ObjectStore,
  name: string,
  batches: Uint8Array[],
  state: Partial<SegmentState> = {},
): Promise<WrittenSegment> {
  return writeSegmentObject(store, name, batches, () => ({ aborted: [], epochs: [], ...state }), {
    blockBytes: 100,
  });
}
