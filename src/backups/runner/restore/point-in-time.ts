/**
 * Finds and counts the records that a partition had at a point in time. Pure: no I/O.
 *
 * A transaction counts if it was committed by then, whatever the timestamps of its records. All its markers carry
 * the time of the decision, so every partition reaches the same result. Other records count up to the first
 * one with a later timestamp. Whatever an earlier backup contains counts regardless of any clock.
 */

import {
  ATTRIBUTE,
  lastOffsetOf,
  type RecordBatchHeader,
  readBatchHeader,
  splitBatches,
} from '../../../core/protocol/records/record-batch.ts';
import { RecordCursor } from '../../../core/protocol/records/record-cursor.ts';
import { isErased } from '../../../core/storage/log/compaction/batch-packer.ts';
import type { AbortedTransaction } from '../../../core/storage/log/producers/transactions.ts';
import type { PartitionBackup } from '../manifest.ts';
import type { Selection, TransactionRanges } from './batch-rewriter.ts';

const NEVER = Number.POSITIVE_INFINITY;
/** The timestamps of different producers are often out of order by less than this. */
const DISORDER_MS = 60_000;

/** The records of a transaction in this partition. */
interface Transaction {
  readonly producerId: number;
  readonly firstOffset: number;
  lastOffset: number;
  /** 0 if the transaction was aborted. */
  records: number;
  oldRecords: number;
  earliestMs: number;
  hasErased?: boolean;
}

interface ScanOptions {
  readonly untilMs: number;
  readonly startOffset: number;
  /** The partition in a backup from before `untilMs`. */
  readonly settled?: Pick<PartitionBackup, 'stableOffset' | 'endOffset' | 'openTransactions'> | undefined;
  /** Retention deletes the records at the start of the log that are older than this. */
  readonly expiresBeforeMs?: number;
}

/** What a scan has found, apart from the selection. */
interface Tally {
  /** The selected committed records. */
  records: number;
  /** Those of them that retention may delete at once. */
  oldRecords: number;
  /** The lowest timestamp of the committed batches that are not selected, or Infinity if there are none. */
  earliestOmittedMs: number;
  /** The records in batches from before the time that are omitted because they follow a much later timestamp. */
  hiddenRecords: number;
  /** The offset of the last selected record, or -1. */
  lastSelectedOffset: number;
  /** True if records or markers that the earlier backup does not contain have been removed from the log. */
  isSparse: boolean;
  /** True if erased records, which the earlier backup does not supply, may be from before the time. */
  hasErased: boolean;
}

/** Receives all batches of one partition, in order. */
export class PointInTime {
  /** Complete once `end` has been called. */
  readonly tally: Tally = {
    records: 0,
    oldRecords: 0,
    earliestOmittedMs: NEVER,
    hiddenRecords: 0,
    lastSelectedOffset: -1,
    isSparse: false,
    hasErased: false,
  };
  /** True while all batches so far are older than `expiresBeforeMs`. */
  isOld: boolean;
  readonly #untilMs: number;
  readonly #startOffset: number;
  readonly #expiresBeforeMs: number;
  readonly #settled: NonNullable<ScanOptions['settled']>;
  readonly #open = new Map<number, Transaction>();
  readonly #omitted: Transaction[] = [];
  /** The omitted range that a producer's next late transaction extends, so that memory grows only with producers. */
  readonly #lastOmitted = new Map<number, Transaction>();
  #firstLateOffset: number | undefined;
  #firstLateMs = 0;
  #endOffset: number;
  #nextOffset: number;

  constructor({ untilMs, startOffset, settled, expiresBeforeMs = 0 }: ScanOptions) {
    this.#untilMs = untilMs;
    this.#startOffset = startOffset;
    this.#expiresBeforeMs = expiresBeforeMs;
    this.isOld = expiresBeforeMs > 0;
    this.#settled = settled ?? { stableOffset: 0, endOffset: 0, openTransactions: [] };
    this.#endOffset = Math.max(startOffset, this.#settled.endOffset);
    this.#nextOffset = startOffset;
  }

  /** The offset after the batches so far. */
  get nextOffset(): number {
    return this.#nextOffset;
  }

  /** Adds batches, whose codecs must be loaded. */
  add(batches: Uint8Array, aborted: TransactionRanges): void {
    for (const batch of splitBatches(batches)) {
      const header = readBatchHeader(batch);
      const { attributes, producerId, baseOffset, maxTimestamp, recordCount } = header;
      const endOffset = lastOffsetOf(header) + 1;
      if (endOffset <= this.#nextOffset) continue;
      if (recordCount < endOffset - baseOffset && endOffset > this.#settled.endOffset)
        this.tally.isSparse = true;
      if ((attributes & ATTRIBUTE.control) !== 0) this.#decide(producerId, maxTimestamp, baseOffset);
      else if ((attributes & ATTRIBUTE.transactional) === 0) this.#addPlain(batch, header);
      else this.#addTransactional(batch, header, aborted.has(header));
      this.#nextOffset = endOffset;
    }
  }

  /** Adds a segment without reading it. All its records must be committed, and none may be old. */
  addCounted(endOffset: number, records: number): void {
    this.tally.records += records;
    this.#nextOffset = endOffset;
  }

  /** Returns the result. `commitTimes` has, by producer id, the commits whose markers the backup may lack. */
  end(commitTimes: ReadonlyMap<number, number>): Selection {
    for (const { producerId } of this.#open.values())
      this.#decide(producerId, commitTimes.get(producerId) ?? NEVER, undefined);
    const endOffset = this.#endOffset;
    const omitted: AbortedTransaction[] = this.#omitted.filter(({ firstOffset }) => firstOffset < endOffset);
    return {
      startOffset: this.#startOffset,
      endOffset,
      plainEndOffset: this.#firstLateOffset ?? endOffset,
      omitted,
    };
  }

  #addPlain(batch: Uint8Array, header: RecordBatchHeader): void {
    const { maxTimestamp, recordCount } = header;
    // The list of removed dead letters names the offsets of an erased batch, so new records must not reuse them.
    if (recordCount === 0 && !(isErased(header) && this.#firstLateOffset === undefined)) return;
    if (this.#firstLateOffset !== undefined) {
      this.tally.earliestOmittedMs = Math.min(this.tally.earliestOmittedMs, maxTimestamp);
      if (maxTimestamp <= this.#untilMs && this.#firstLateMs > this.#untilMs + DISORDER_MS)
        this.tally.hiddenRecords += recordCount;
      return;
    }
    if (maxTimestamp > this.#untilMs)
      this.#firstLateOffset = this.#firstLateIn(new RecordCursor(batch, header));
    const endOffset = this.#firstLateOffset ?? lastOffsetOf(header) + 1;
    const records = this.#count(batch, header, endOffset);
    if (isErased(header) && endOffset > this.#settled.stableOffset)
      this.tally.hasErased ||= records < endOffset - Math.max(header.baseOffset, this.#nextOffset);
    const oldRecords = this.#oldOf(records, Math.min(maxTimestamp, this.#untilMs));
    this.#select({ records, oldRecords, lastOffset: endOffset - 1 }, endOffset);
  }

  #addTransactional(batch: Uint8Array, header: RecordBatchHeader, isAborted: boolean): void {
    const { producerId, baseOffset: firstOffset, maxTimestamp } = header;
    const lastOffset = lastOffsetOf(header);
    const records = isAborted ? 0 : this.#count(batch, header, lastOffset + 1);
    const oldRecords = this.#oldOf(records, maxTimestamp);
    if (lastOffset < this.#settled.stableOffset) {
      this.#select({ records, oldRecords, lastOffset }, lastOffset + 1);
      return;
    }
    const empty = { producerId, firstOffset, lastOffset, records: 0, oldRecords: 0, earliestMs: NEVER };
    const transaction: Transaction = this.#open.get(producerId) ?? empty;
    this.#open.set(producerId, transaction);
    transaction.lastOffset = lastOffset;
    transaction.records += records;
    transaction.hasErased ||= !isAborted && isErased(header);
    transaction.oldRecords += oldRecords;
    if (records > 0) transaction.earliestMs = Math.min(transaction.earliestMs, maxTimestamp);
  }

  /** Counts the records of a batch that no earlier batch has covered, up to `endOffset`. */
  #count(batch: Uint8Array, header: RecordBatchHeader, endOffset: number): number {
    if (header.baseOffset >= this.#nextOffset && lastOffsetOf(header) < endOffset) return header.recordCount;
    let records = 0;
    for (const cursor = new RecordCursor(batch, header); cursor.next();)
      if (cursor.offset >= this.#nextOffset && cursor.offset < endOffset) records++;
    return records;
  }

  #oldOf(records: number, timestamp: number): number {
    if (records > 0 && !(timestamp > 0 && timestamp < this.#expiresBeforeMs)) this.isOld = false;
    return this.isOld ? records : 0;
  }

  #firstLateIn(cursor: RecordCursor): number | undefined {
    const fromOffset = Math.max(this.#nextOffset, this.#settled.endOffset);
    while (cursor.next()) {
      if (cursor.offset < fromOffset || cursor.timestamp <= this.#untilMs) continue;
      this.tally.earliestOmittedMs = Math.min(this.tally.earliestOmittedMs, cursor.timestamp);
      this.#firstLateMs = cursor.timestamp;
      return cursor.offset;
    }
    return undefined;
  }

  #select(selected: Pick<Transaction, 'records' | 'oldRecords' | 'lastOffset'>, endOffset: number): void {
    const { tally } = this;
    tally.records += selected.records;
    tally.oldRecords += selected.oldRecords;
    if (selected.records > 0)
      tally.lastSelectedOffset = Math.max(tally.lastSelectedOffset, selected.lastOffset);
    this.#endOffset = Math.max(this.#endOffset, endOffset);
  }

  #decide(producerId: number, decidedMs: number, markerOffset: number | undefined): void {
    const transaction = this.#open.get(producerId);
    if (!transaction) return;
    this.#open.delete(producerId);
    const lastOffset = markerOffset ?? transaction.lastOffset;
    if (decidedMs <= this.#untilMs || this.#isSettled(transaction, markerOffset ?? NEVER)) {
      this.#select(transaction, lastOffset + 1);
      if (transaction.hasErased) this.tally.hasErased = true;
      this.#lastOmitted.delete(producerId);
      return;
    }
    this.tally.earliestOmittedMs = Math.min(this.tally.earliestOmittedMs, transaction.earliestMs);
    const range = this.#lastOmitted.get(producerId) ?? transaction;
    range.lastOffset = lastOffset;
    if (range !== transaction) return;
    this.#omitted.push(range);
    this.#lastOmitted.set(producerId, range);
  }

  /** True if the transaction was decided at the time of the earlier backup. */
  #isSettled({ producerId, firstOffset }: Transaction, markerOffset: number): boolean {
    const { endOffset, openTransactions } = this.#settled;
    if (markerOffset < endOffset) return true;
    return (
      firstOffset < endOffset &&
      openTransactions.some((each) => each.producerId === producerId && each.isCommitted)
    );
  }
}
