/**
 * Reads ahead for a client that lists delayed jobs page after page. With mixed due times, the jobs of each page are
 * spread over the whole log, so one pass collects those of many pages. A node does that for one list at a time.
 */

import type { Timer, Timers } from '../../core/platform/ports.ts';
import { type DelayLog, visitRecords } from './delay-log.ts';
import { DelayRecord } from './delay-record.ts';
import { compareDue, type DuePosition, type DueTable } from './due-table.ts';
import { areClose, collect, type Slice } from './read-ahead.ts';

/** A pass collects this many times the jobs that were listed before, which bounds the waste if the client stops. */
const AHEAD_FACTOR = 16;
/** A pass may keep this much for each record that the node's limit allows. The index needs about eight times that. */
const BYTES_PER_ALLOWED_RECORD = 7;
const BYTES = { min: 16 * 2 ** 20, max: 64 * 2 ** 20 };
/** Bounds the number of jobs in a pass if they are small. */
const JOB_BYTES_MIN = 256;
const IDLE_MS = 5_000;

interface Listing {
  readonly log: DelayLog;
  /** The position after which the client's next page begins. */
  readonly next: DuePosition;
  readonly listed: number;
  readonly slice: Slice | undefined;
}

export class ListAhead {
  readonly #timers: Timers;
  readonly #bytesMax: number;
  #listing: Listing | undefined;
  #expiry: Timer | undefined;

  constructor(timers: Timers, delayedRecordsMax: number) {
    this.#timers = timers;
    this.#bytesMax = Math.min(Math.max(BYTES.min, BYTES_PER_ALLOWED_RECORD * delayedRecordsMax), BYTES.max);
  }

  /** Returns a page's records by offset. The index has selected them, so a copy is never stale. */
  async read(
    log: DelayLog,
    after: DuePosition,
    { offsets, more }: ReturnType<DueTable['page']>,
  ): Promise<Map<number, DelayRecord>> {
    const known = this.#listing;
    const continued = known?.log === log && compareDue(known.next, after) === 0 ? known : undefined;
    // A first page, which the console polls, must not displace a long list.
    if (!continued && known?.slice) return await log.read(offsets);
    const sorted = Float64Array.from(offsets).sort();
    const slice =
      continued && (areClose(sorted) ? continued.slice : sliceFor(continued, more, this.#bytesMax));
    this.clear();
    const listing = more && { log, next: more, listed: (continued?.listed ?? 0) + offsets.length, slice };
    this.#listing = listing;
    const records = new Map<number, DelayRecord>();
    const batch = await slice?.batch;
    if (listing && this.#listing === listing) this.#expiry = this.#timers.set(IDLE_MS, () => this.clear());
    if (batch)
      visitRecords(batch, sorted, 0, (cursor) => records.set(cursor.offset, new DelayRecord(cursor)));
    return new Map([...records, ...(await log.read(offsets.filter((offset) => !records.has(offset))))]);
  }

  clear(): void {
    if (this.#expiry) this.#timers.clear(this.#expiry);
    this.#expiry = undefined;
    this.#listing = undefined;
  }
}

/** Returns the slice for a page that ends at `pageEnd`. The last page is not worth a new one. */
function sliceFor(
  { log, next: after, listed, slice }: Listing,
  pageEnd: DuePosition | undefined,
  bytesMax: number,
): Slice | undefined {
  if (!pageEnd || (slice && compareDue(pageEnd, slice.last) <= 0)) return slice;
  const count = Math.min(AHEAD_FACTOR * listed, Math.floor(bytesMax / JOB_BYTES_MIN));
  const { offsets, more } = log.index.tables.job.page(after, { count, bytes: bytesMax });
  // After a failure, the page reads its records itself and reports the error.
  const batch = collect(log, Float64Array.from(offsets).sort(), bytesMax).catch(() => undefined);
  return { after, last: more ?? { dueMs: Infinity, offset: Infinity }, batch };
}
