/**
 * Reads jobs before they are due. Jobs that fall due together can be spread over the whole log, so that each
 * move would have to read all of it. Instead, one pass in the background collects the jobs of several seconds.
 */

import { stampBatch } from '../../core/protocol/records/record-batch.ts';
import { RecordBatchBuilder } from '../../core/protocol/records/record-batch-builder.ts';
import type { DelayEntry } from './delay-index.ts';
import { type DelayLog, visitRecords } from './delay-log.ts';
import { DelayRecord, IMMEDIATE } from './delay-record.ts';
import { compareDue, type DuePosition } from './due-table.ts';

/** Fewer jobs than this can be read quickly enough when they are due. */
const JOBS_MIN = 10_000;
/** One slice is being delivered while the next is read. */
const SLICES_MAX = 2;
const SLICE_MS = 5_000;
const SLICE_JOBS_MAX = 30_000;
const SLICE_BYTES_MAX = 4 * 2 ** 20;
/** The length, timestamp and offset of a record, which its size in the index does not include. */
const RECORD_FRAMING_BYTES = 16;
const OFFSET_DELTA_MAX = 2 ** 31 - 1;

/** The jobs of a range of due times, as far as they were known when the slice was read. */
export interface Slice {
  readonly after: DuePosition;
  readonly last: DuePosition;
  /** Copies of the records. One batch needs a fraction of the memory of decoded records. */
  readonly batch: Promise<Uint8Array | undefined> | undefined;
}

export class ReadAhead {
  readonly #log: DelayLog;
  #slices: Slice[] = [];

  constructor(log: DelayLog) {
    this.#log = log;
  }

  /** Drops the slices that are used up and starts to read another, given the next job to be moved, if any. */
  advance(next: DuePosition | undefined, nowMs: number): void {
    if (next?.dueMs === IMMEDIATE) return;
    // An empty slice is kept until its time is over, so that it is not planned again at every tick.
    this.#slices = this.#slices.filter(
      ({ last }) => last.dueMs > nowMs || (next && compareDue(next, last) <= 0),
    );
    const jobs = this.#log.index.tables.job;
    if (!next || next.dueMs > nowMs + SLICE_MS || jobs.size < JOBS_MIN || this.#slices.length === SLICES_MAX)
      return;
    const after = this.#slices.at(-1)?.last ?? { dueMs: next.dueMs, offset: next.offset - 1 };
    const untilMs = Math.max(after.dueMs, nowMs) + SLICE_MS;
    const { offsets, more } = jobs.page(after, { count: SLICE_JOBS_MAX, bytes: SLICE_BYTES_MAX, untilMs });
    const sorted = Float64Array.from(offsets).sort();
    // After a failure, the move reads the records itself and reports the error.
    const batch = areClose(sorted)
      ? undefined
      : collect(this.#log, sorted, SLICE_BYTES_MAX).catch(() => undefined);
    this.#slices.push({ after, last: more ?? { dueMs: untilMs, offset: Infinity }, batch });
  }

  /** Returns the records of the entries by offset. A copy is never stale, because a replacement has a new offset. */
  async read(entries: readonly DelayEntry[], nowMs: number): Promise<Map<number, DelayRecord>> {
    const timed = entries.filter(({ kind, dueMs }) => kind === 'job' && dueMs !== IMMEDIATE);
    if (timed.length > 0) this.advance(timed[0], nowMs);
    const records = new Map<number, DelayRecord>();
    for (const { after, last, batch } of this.#slices) {
      const within = timed.filter((entry) => compareDue(entry, after) > 0 && compareDue(entry, last) <= 0);
      const bytes = within.length > 0 && (await batch);
      if (!bytes) continue;
      const offsets = Float64Array.from(within, ({ offset }) => offset).sort();
      visitRecords(bytes, offsets, 0, (cursor) => records.set(cursor.offset, new DelayRecord(cursor)));
    }
    const missing = entries.map(({ offset }) => offset).filter((offset) => !records.has(offset));
    for (const [offset, record] of await this.#log.read(missing)) records.set(offset, record);
    return records;
  }
}

/** Records at ascending offsets that lie close together are cheap to read when they are needed. */
export const areClose = (offsets: Float64Array): boolean =>
  (offsets.at(-1) ?? 0) - (offsets[0] ?? 0) <= 2 * offsets.length;

/** Copies the records at ascending offsets into one batch. */
export async function collect(
  log: DelayLog,
  offsets: Float64Array,
  bytesMax: number,
): Promise<Uint8Array | undefined> {
  const baseOffset = offsets[0] ?? 0;
  const span = (offsets.at(-1) ?? 0) - baseOffset;
  if (span > OFFSET_DELTA_MAX) return undefined;
  const sizeBytesMax = bytesMax + RECORD_FRAMING_BYTES * offsets.length;
  const builder = new RecordBatchBuilder({ sizeBytesMax, sizeBytesHint: 256 * offsets.length });
  await log.scan(offsets, (cursor) => builder.tryAppend(new DelayRecord(cursor), cursor.offset - baseOffset));
  if (builder.count === 0) return undefined;
  const batch = builder.build();
  stampBatch(batch, 0, baseOffset, 0);
  return batch;
}
