/** Scans a whole segment file, continuing after corrupt ranges. */

import {
  RECORD_BATCH_HEADER_BYTES,
  type RecordBatchHeader,
  readBatchHeader,
} from '../../core/protocol/records/record-batch.ts';
import type { LogFiles } from '../../core/storage/log/files/log-files.ts';
import { scanBatches } from '../../core/storage/log/recovery/batch-scan.ts';
import { inspectCorruption } from '../../core/storage/log/segments/segment-scan.ts';

const CHUNK_BYTES = 2 ** 20;

export interface WalkedBatch {
  readonly header: RecordBatchHeader;
  readonly position: number;
  /** The encoded record batch, including its header. */
  readonly bytes: Uint8Array;
}

/** A byte range of the file that holds no valid batch. */
export interface InvalidRange {
  readonly position: number;
  /** The position at which the next valid batch begins, or the end of the file. */
  readonly endPosition: number;
  /** The base offset that a valid batch at `position` would have had. */
  readonly offset: number;
  readonly problem: string;
  readonly validAfter: boolean;
  readonly unwrittenSector: boolean;
  readonly isIncomplete: boolean;
  readonly isPadding: boolean;
}

/** The valid batches in one chunk of the file, and the corrupt range that follows them, if any. */
export interface WalkedChunk {
  readonly batches: readonly WalkedBatch[];
  readonly invalidRange?: InvalidRange;
}

export async function* walkSegment(
  files: LogFiles,
  baseOffset: number,
  listedBytes: number,
): AsyncGenerator<WalkedChunk> {
  let sizeBytes = listedBytes;
  let [position, offset, chunkBytes] = [0, baseOffset, CHUNK_BYTES];
  while (position < sizeBytes) {
    const wantedBytes = Math.min(chunkBytes, sizeBytes - position);
    const bytes = await files.read(baseOffset, position, wantedBytes);
    // A short read means that the running node truncated the log or removed its padding during the dump.
    if (bytes.length < wantedBytes) sizeBytes = position + bytes.length;
    const [start, batches]: [number, WalkedBatch[]] = [position, []];
    const scan = scanBatches(bytes, offset, (header, at) => {
      batches.push({ header, position: start + at, bytes: bytes.subarray(at, at + header.sizeBytes) });
    });
    position += scan.consumedBytes;
    offset = scan.nextOffset;
    if (position === sizeBytes || (scan.stop === 'more' && scan.neededBytes <= sizeBytes - position)) {
      yield { batches };
      chunkBytes = Math.max(CHUNK_BYTES, scan.neededBytes);
      continue;
    }
    const problem = scan.problem || `the file ends inside a batch, ${sizeBytes - position} bytes into it`;
    const at = { position, offset, endPosition: sizeBytes };
    const { validAt, ...found } = await inspectCorruption(files, baseOffset, at);
    const { validAfter } = found;
    const endPosition = validAfter ? validAt : sizeBytes;
    yield { batches, invalidRange: { position, endPosition, offset, problem, ...found } };
    if (!validAfter) return;
    position = endPosition;
    offset = readBatchHeader(await files.read(baseOffset, position, RECORD_BATCH_HEADER_BYTES)).baseOffset;
  }
}
