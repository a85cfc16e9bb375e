/** Finds matching records by reading the log itself: the path for all records that no key index covers. */

import { asError } from '../../../platform/as-error.ts';
import { latin1Reader } from '../../../platform/node-bytes.ts';
import { DECOMPRESSED_BYTES_MAX, hasCodec, loadCodec } from '../../../protocol/codecs/compression.ts';
import { decompressWithin } from '../../../protocol/codecs/decompression.ts';
import { CorruptRecords } from '../../../protocol/errors/corrupt-records.ts';
import { KafkaError } from '../../../protocol/errors/errors.ts';
import {
  ATTRIBUTE,
  lastOffsetOf,
  RecordBatchError,
  type RecordBatchHeader,
  readBatchHeader,
  splitBatches,
} from '../../../protocol/records/record-batch.ts';
import { RecordCursor } from '../../../protocol/records/record-cursor.ts';
import type { KeyQuery, LookupBudget, Match } from './key-query.ts';
import type { Page } from './page.ts';
import { type TransactionalLog, Visibility } from './visibility.ts';

const READ_BYTES = 256 * 1024;
/** A backward scan gives up on a window of offsets that is larger than this, and tries a smaller one. */
const WINDOW_BYTES_MAX = 4 * READ_BYTES;
/** Most lookups of a recent key end in the first window. */
const FIRST_WINDOW_BYTES = 32 * 1024;
/** Handling a record costs at least as much as reading this many bytes. */
const RECORD_COST_BYTES = 32;

interface Batches {
  readonly records: readonly Uint8Array[];
  readonly nextOffset: number;
}

export interface ScannedLog extends TransactionalLog {
  readonly localLogStartOffset: number;
  readonly logEndOffset: number;
  readonly sizeBytes: number;
  read(offset: number, bytesMax: number, endOffset: number): Batches | Promise<Batches>;
}

/** The state of one page of a lookup in one partition. */
export interface Search {
  readonly query: KeyQuery;
  readonly budget: LookupBudget;
  readonly page: Page;
  /** See `Visibility.of`. */
  readonly skipped: Map<number, number>;
}

interface Window {
  readonly batches: readonly Uint8Array[];
  readonly fromOffset: number;
  readonly toOffset: number;
  readonly sizeBytes: number;
}

export class KeyScan {
  readonly #log: ScannedLog;
  readonly #search: Search;
  #windowOffsets: number | undefined;
  /** The work of the current step, as a negative number. Other partitions may spend the request's budget meanwhile. */
  readonly #cost = { workBytes: 0 };

  constructor(log: ScannedLog, search: Search) {
    this.#log = log;
    this.#search = search;
  }

  /** Scans one window at the start of the range, or at its end if going backward. Returns the offset reached. */
  async step(fromOffset: number, toOffset: number): Promise<number> {
    const { query, budget, page } = this.#search;
    // The read is paid for in advance, so that a waiting lookup holds no buffers.
    await budget.paceScan(READ_BYTES);
    const cost = this.#cost;
    cost.workBytes = 0;
    try {
      const window = query.isBackward
        ? await this.#readLast(fromOffset, toOffset)
        : await this.#read(fromOffset, toOffset, 0);
      let visibility: Visibility | undefined;
      for (const batch of query.isBackward ? window.batches.toReversed() : window.batches) {
        const header = readBatchHeader(batch);
        const from = Math.max(header.baseOffset, window.fromOffset);
        const to = Math.min(lastOffsetOf(header) + 1, window.toOffset);
        if ((header.attributes & ATTRIBUTE.control) !== 0 || from >= to) continue;
        const isChecked = query.isReadCommitted && (header.attributes & ATTRIBUTE.transactional) !== 0;
        if (isChecked)
          visibility ??= await Visibility.of(
            this.#log,
            window.fromOffset,
            window.toOffset,
            this.#search.skipped,
          );
        const cursor = await openBatch(batch, header, cost);
        if (page.room <= 0) return query.isBackward ? to : from;
        const stopped = readable(header, () =>
          this.#collect(cursor, from, to, isChecked ? visibility : undefined),
        );
        if (stopped !== undefined) return stopped;
        if (budget.workBytes + cost.workBytes <= 0 || page.hasAllKeys) return query.isBackward ? from : to;
      }
      return query.isBackward ? window.fromOffset : window.toOffset;
    } finally {
      budget.workBytes += cost.workBytes;
      budget.chargeScan(-cost.workBytes - READ_BYTES);
    }
  }

  /** Adds the matches of a batch to the page. Returns the offset reached if the page is full. */
  #collect(cursor: RecordCursor, from: number, to: number, visibility?: Visibility): number | undefined {
    const { query, page } = this.#search;
    const { filter, isBackward, newestOnly } = query;
    const { bytes, header } = cursor;
    const textAt = latin1Reader(bytes);
    // Records can only be parsed forward, so a backward scan keeps the last ones for which the page has room.
    const last = new Map<string | number, { readonly key: string | undefined; readonly match: Match }>();
    let oldest: Iterator<string | number> | undefined;
    while (cursor.next()) {
      const { offset } = cursor;
      if (offset < from || offset >= to) continue;
      const key = cursor.hasKey ? textAt(cursor.keyStart, cursor.keyEnd) : undefined;
      if (filter && (key === undefined || !filter.has(key))) continue;
      if (key !== undefined && page.isReplaced(key)) continue;
      if (visibility?.isCommitted(header.producerId, offset) === false) return undefined;
      const match = { offset, timestamp: cursor.timestamp, fields: bytes.subarray(cursor.start, cursor.end) };
      if (isBackward) {
        const id = newestOnly ? (key ?? offset) : offset;
        last.delete(id);
        last.set(id, { key, match });
        if (last.size <= page.room) continue;
        oldest ??= last.keys();
        last.delete(oldest.next().value);
      } else {
        page.add(key, match);
        if (page.room <= 0) return offset + 1;
      }
    }
    for (const { key, match } of [...last.values()].reverse()) {
      page.add(key, match);
      if (page.room <= 0) return match.offset;
    }
    return undefined;
  }

  /** Reads the last batches of a range. The log can only be read forward, so their first offset is a guess. */
  async #readLast(fromOffset: number, toOffset: number): Promise<Window> {
    const { sizeBytes, logEndOffset, localLogStartOffset } = this.#log;
    const offsetsPerByte = (logEndOffset - localLogStartOffset) / Math.max(1, sizeBytes);
    this.#windowOffsets ??= Math.max(1, Math.floor(FIRST_WINDOW_BYTES * offsetsPerByte));
    for (let from = fromOffset; ;) {
      const offsets: number = Math.min(this.#windowOffsets, toOffset - from);
      let window: Window;
      try {
        window = await this.#read(toOffset - offsets, toOffset, WINDOW_BYTES_MAX);
      } catch (error) {
        // The lookup may end in the records that follow a corrupt range.
        if (!(error instanceof CorruptRecords) || error.endOffset <= from || error.endOffset >= toOffset)
          throw error;
        from = error.endOffset;
        continue;
      }
      const bytesPerOffset = Math.max(1, window.sizeBytes) / (window.toOffset - window.fromOffset);
      const isWhole = window.toOffset === toOffset;
      const offsetsMax = isWhole ? offsets * 16 : offsets / 2;
      this.#windowOffsets = Math.max(
        1,
        Math.floor(Math.min(offsetsMax, WINDOW_BYTES_MAX / 2 / bytesPerOffset)),
      );
      if (isWhole) return window;
    }
  }

  /** Reads until the range ends or more than `bytesMax` have been read. */
  async #read(fromOffset: number, toOffset: number, bytesMax: number): Promise<Window> {
    const batches: Uint8Array[] = [];
    let sizeBytes = 0;
    let offset = fromOffset;
    while (offset < toOffset && sizeBytes <= bytesMax) {
      // Only whole batches are returned, and the range may end inside one.
      const { records, nextOffset } = await this.#log.read(offset, READ_BYTES, this.#log.logEndOffset);
      if (nextOffset <= offset)
        throw new KafkaError('OFFSET_OUT_OF_RANGE', 'the log was truncated during the lookup');
      for (const batch of records.flatMap(splitBatches)) {
        this.#cost.workBytes -= batch.length;
        if (readBatchHeader(batch).baseOffset >= toOffset) continue;
        batches.push(batch);
        sizeBytes += batch.length;
      }
      offset = nextOffset;
    }
    return { batches, fromOffset, toOffset: Math.min(offset, toOffset), sizeBytes };
  }
}

/** Decompresses a batch, and charges that and the parsing of its records to the budget. */
export async function openBatch(
  batch: Uint8Array,
  header: RecordBatchHeader,
  budget: Pick<LookupBudget, 'workBytes'>,
): Promise<RecordCursor> {
  const codec = header.attributes & ATTRIBUTE.compressionMask;
  if (!hasCodec(codec)) await loadCodec(codec);
  const cursor = readable(
    header,
    () =>
      new RecordCursor(batch, header, (compression, body) => {
        const { records, costBytes } = decompressWithin(compression, body, DECOMPRESSED_BYTES_MAX);
        budget.workBytes -= costBytes;
        return records;
      }),
  );
  budget.workBytes -= header.recordCount * RECORD_COST_BYTES;
  return cursor;
}

/** Runs a parser of a batch. The batch's checksum is valid, so a failure means that its producer wrote it wrong. */
export function readable<Result>(header: RecordBatchHeader, parse: () => Result): Result {
  try {
    return parse();
  } catch (cause) {
    if (!(cause instanceof RecordBatchError)) throw cause;
    const message = `the batch at offset ${header.baseOffset} cannot be read: ${asError(cause).message}`;
    throw new KafkaError('INVALID_RECORD', message, { cause });
  }
}
