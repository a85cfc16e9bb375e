/**
 * Decides which records compaction retains, by the rules of Kafka's `Cleaner` and without I/O:
 *
 * - The newest record of each key is retained. Records of aborted transactions are removed.
 * - Tombstones and transaction markers are retained for `delete.retention.ms` after compaction first sees
 *   them, so that consumers and replicas have time to read them.
 * - Each producer's last batches are retained, even if empty, because they hold its sequence numbers.
 *
 * Compaction stays below the last stable offset, where every transaction is complete. Retained records
 * therefore need no marker and are rewritten as non-transactional.
 */

import { CLOCK_TOLERANCE_MS, PLAUSIBLE_MS_MIN } from '../../../platform/time/stored-dates.ts';
import { ATTRIBUTE, lastOffsetOf, type RecordBatchHeader } from '../../../protocol/records/record-batch.ts';
import { RecordCursor } from '../../../protocol/records/record-cursor.ts';
import type { ProducerEntry } from '../producers/producer-states.ts';
import type { AbortedTransaction } from '../producers/transactions.ts';
import { indexedBatch } from '../segments/segment-index.ts';
import type { BatchPacker } from './batch-packer.ts';
import type { CommitRuns } from './commit-runs.ts';
import type { OffsetMap } from './offset-map.ts';

export interface CompactionRules {
  readonly newest: OffsetMap;
  /** If set, only these records and aborted ones are removed, and no other rule applies. */
  readonly erases?: ((record: RecordCursor) => boolean) | undefined;
  /** Set if superseded commit markers are removed at once. */
  readonly commits?: CommitRuns | undefined;
  /**
   * The end of the offset range whose keys are in the offset map. The last record before it is always
   * retained, so a consumer that fetches from a removed offset always finds a later record. Later batches are
   * copied unchanged.
   */
  readonly endOffset: number;
  readonly nowWallMs: number;
  readonly deleteRetentionMs: number;
  /**
   * True under an erasure deadline. A last record that is a tombstone then expires too, which leaves an empty batch,
   * and a lower `deleteRetentionMs` also applies to the tombstones that have a delete horizon already.
   */
  readonly isErasing?: boolean | undefined;
  /** If true, tombstones do not expire, because they may hide a value in another partition. */
  readonly keepsTombstones?: boolean | undefined;
  /** Expired tombstones from this offset on stay, because a group has not read them. */
  readonly heldFromOffset?: number | undefined;
  /**
   * True if every replica has the records being compacted. Only then may tombstones be removed: a replica
   * that has a record but misses its tombstone would keep the record forever.
   */
  readonly isOnAllReplicas: boolean;
  readonly aborted: readonly AbortedTransaction[];
  producer(producerId: number): ProducerEntry | undefined;
}

/**
 * Adds the keys of a batch to the offset map. Returns false if the map fills up. The keys added up to then
 * can stay in the map: the batch is retained, so it is safe to remove older records with those keys.
 */
export function mapKeys(
  map: OffsetMap,
  header: RecordBatchHeader,
  batch: Uint8Array,
  aborted: AbortedBatches,
): boolean {
  if (isControl(header) || aborted.has(header)) return true;
  const cursor = new RecordCursor(batch, header);
  while (cursor.next()) {
    const { bytes, keyStart, keyEnd, offset } = cursor;
    if (cursor.hasKey && !map.put(bytes, keyStart, keyEnd, offset)) return false;
  }
  return true;
}

export class Compactor {
  readonly #rules: CompactionRules;
  readonly #aborted: AbortedBatches;
  /** The offsets of the transaction markers that were removed. */
  readonly removedMarkers = new Set<number>();
  /** The end of the last batch whose tombstones or marker have expired, or 0. */
  purgedOffset = 0;
  /** The offset after the last expired tombstone, or 0. */
  purgedTombstonesOffset = 0;
  /** The offset of the first retained tombstone. */
  firstTombstoneOffset = Number.POSITIVE_INFINITY;
  recordsRead = 0;
  recordsKept = 0;
  keylessRecords = 0;
  /** The latest delete horizon of the retained tombstones that a later pass can remove, or -1 if there are none. */
  deleteHorizonMs = -1;
  /** The earliest of those horizons. */
  firstHorizonMs = Number.POSITIVE_INFINITY;
  /**
   * Counts changes to batch contents, such as removed records. Regrouping the same records into other batches
   * does not count. The cleaner uses this to avoid replacing a segment with an equivalent copy.
   */
  changes = 0;

  constructor(rules: CompactionRules) {
    this.#rules = rules;
    this.#aborted = new AbortedBatches(rules.aborted);
  }

  /** Adds the retained records of a batch to `packer`. */
  add(header: RecordBatchHeader, batch: Uint8Array, packer: BatchPacker): void {
    packer.enter(header);
    if (this.#rules.erases) {
      this.#erase(header, batch, packer, this.#rules.erases);
      return;
    }
    this.recordsRead += header.recordCount;
    const keptBefore = this.recordsKept;
    const endOffset = lastOffsetOf(header) + 1;
    if (endOffset === this.#rules.endOffset && this.#isWorthTrimming(header, batch))
      this.#addLastBatch(header, batch, packer);
    else if (endOffset >= this.#rules.endOffset) {
      packer.copy(batch, indexedBatch(header, batch, this.#rules.nowWallMs));
      this.recordsKept += header.recordCount;
    } else if (isControl(header)) this.#addMarker(header, batch, packer);
    else this.#addRecords(header, batch, packer);
    if (this.recordsKept - keptBefore < header.recordCount) this.changes++;
  }

  /**
   * Returns whether the last batch has superseded records or tombstones before its last record. In an idle log
   * it stays the last batch, so they would never be removed. A transactional batch is followed by its marker.
   */
  #isWorthTrimming(header: RecordBatchHeader, batch: Uint8Array): boolean {
    if ((header.attributes & (ATTRIBUTE.transactional | ATTRIBUTE.control)) !== 0) return false;
    const cursor = new RecordCursor(batch, header);
    for (let left = header.recordCount; left > (this.#rules.isErasing ? 0 : 1) && cursor.next(); left--)
      if (!cursor.hasKey || !cursor.hasValue || this.#isSuperseded(cursor)) return true;
    return false;
  }

  #addLastBatch(header: RecordBatchHeader, batch: Uint8Array, packer: BatchPacker): void {
    const cursor = new RecordCursor(batch, header);
    if (this.#rules.isErasing) {
      this.#rebuild(cursor, batch, packer, () => this.#keeps(cursor));
      return;
    }
    let left = header.recordCount;
    this.#rebuild(cursor, batch, packer, () => --left === 0 || this.#keeps(cursor));
    this.recordsKept++;
  }

  #erase(
    header: RecordBatchHeader,
    batch: Uint8Array,
    packer: BatchPacker,
    erases: (record: RecordCursor) => boolean,
  ): void {
    const isAborted = this.#aborted.has(header);
    const unwanted = new Set<number>();
    for (const cursor = new RecordCursor(batch, header); !isControl(header) && cursor.next();)
      if (isAborted || erases(cursor)) unwanted.add(cursor.offset);
    this.changes += unwanted.size;
    if (unwanted.size === 0) {
      packer.copy(batch, indexedBatch(header, batch, this.#rules.nowWallMs));
      return;
    }
    const cursor = new RecordCursor(batch, header);
    const attributes = (header.attributes & ~ATTRIBUTE.deleteHorizon) | ATTRIBUTE.erased;
    packer.rebuild(cursor, attributes, -1, () => !unwanted.has(cursor.offset));
  }

  #addRecords(header: RecordBatchHeader, batch: Uint8Array, packer: BatchPacker): void {
    const { attributes, baseOffset, producerId, producerEpoch } = header;
    const isAborted = this.#aborted.has(header);
    const horizonMs = this.#horizonOf(header);
    const cursor = new RecordCursor(batch, header);
    const keeps = () => !isAborted && this.#keeps(cursor);
    const producer = producerId < 0 ? undefined : this.#rules.producer(producerId);
    const isRemembered =
      producer?.epoch === producerEpoch && producer.batches.some((known) => known.baseOffset === baseOffset);
    if ((attributes & ATTRIBUTE.transactional) !== 0) this.changes++;
    if (!isRemembered) {
      while (cursor.next()) if (keeps()) packer.add(cursor, cursor.hasValue ? -1 : horizonMs);
      return;
    }
    this.#rebuild(cursor, batch, packer, keeps);
  }

  /** Rewrites a batch with its offset range and its producer's sequence numbers. */
  #rebuild(cursor: RecordCursor, batch: Uint8Array, packer: BatchPacker, keeps: () => boolean): void {
    const { header } = cursor;
    const plain = header.attributes & (ATTRIBUTE.compressionMask | ATTRIBUTE.logAppendTime);
    packer.rebuild(cursor, plain, hasTombstone(header, batch) ? this.#horizonOf(header) : -1, keeps);
  }

  #isSuperseded({ bytes, keyStart, keyEnd, offset }: RecordCursor): boolean {
    return this.#rules.newest.get(bytes, keyStart, keyEnd) > offset;
  }

  #keeps(cursor: RecordCursor): boolean {
    if (!cursor.hasKey) {
      this.keylessRecords++;
      return false;
    }
    const { header } = cursor;
    if (this.#isSuperseded(cursor)) return false;
    if (!cursor.hasValue) {
      const { keepsTombstones, heldFromOffset = Number.POSITIVE_INFINITY } = this.#rules;
      if (!keepsTombstones && cursor.offset < heldFromOffset && this.#expires(header)) {
        this.purgedTombstonesOffset = cursor.offset + 1;
        return false;
      }
      this.firstTombstoneOffset = Math.min(this.firstTombstoneOffset, cursor.offset);
      const horizonMs = this.#horizonOf(header);
      if (!hasHorizon(header) || horizonMs !== header.baseTimestamp) this.changes++;
      this.deleteHorizonMs = Math.max(this.deleteHorizonMs, horizonMs);
      this.firstHorizonMs = Math.min(this.firstHorizonMs, horizonMs);
    }
    this.recordsKept++;
    return true;
  }

  #addMarker(header: RecordBatchHeader, batch: Uint8Array, packer: BatchPacker): void {
    const { producerId, producerEpoch, baseOffset, attributes } = header;
    const producer = this.#rules.producer(producerId);
    const holdsProducerEpoch = producer?.epoch === producerEpoch && producer.batches.length === 0;
    if (this.#rules.commits?.isSuperseded(header) || (!holdsProducerEpoch && this.#expires(header))) {
      this.removedMarkers.add(baseOffset);
      return;
    }
    this.recordsKept += header.recordCount;
    if (holdsProducerEpoch || hasHorizon(header)) {
      packer.copy(batch, indexedBatch(header, batch, this.#rules.nowWallMs));
      return;
    }
    this.changes++;
    packer.rebuild(new RecordCursor(batch, header), attributes, this.#horizonOf(header), () => true);
  }

  /**
   * Returns the time after which a batch's tombstones may be removed. It is set when compaction first sees
   * them.
   */
  #horizonOf(header: RecordBatchHeader): number {
    const { nowWallMs, deleteRetentionMs, isErasing } = this.#rules;
    if (!hasHorizon(header)) return nowWallMs + deleteRetentionMs;
    const latestMs = nowWallMs + deleteRetentionMs;
    if (isErasing) return Math.min(header.baseTimestamp, latestMs);
    return isHorizonTooDistant(header.baseTimestamp, nowWallMs, deleteRetentionMs)
      ? latestMs
      : header.baseTimestamp;
  }

  /** Returns whether a batch's tombstones or marker go, and notes that in `purgedOffset`. */
  #expires(header: RecordBatchHeader): boolean {
    if (!this.#isPastDeleteHorizon(header)) return false;
    this.purgedOffset = lastOffsetOf(header) + 1;
    return true;
  }

  #isPastDeleteHorizon(header: RecordBatchHeader): boolean {
    const { isOnAllReplicas, nowWallMs } = this.#rules;
    return isOnAllReplicas && hasHorizon(header) && nowWallMs >= header.baseTimestamp;
  }
}

/** Identifies the batches of aborted transactions. Batches must be checked in offset order. */
export class AbortedBatches {
  /** Aborted transactions by producer id, in offset order. */
  readonly #transactions = new Map<number, AbortedTransaction[]>();

  constructor(aborted: readonly AbortedTransaction[]) {
    for (const transaction of aborted) {
      const ofProducer = this.#transactions.get(transaction.producerId);
      if (ofProducer === undefined) this.#transactions.set(transaction.producerId, [transaction]);
      else ofProducer.push(transaction);
    }
  }

  has({ attributes, producerId, baseOffset }: RecordBatchHeader): boolean {
    if ((attributes & ATTRIBUTE.transactional) === 0) return false;
    const transactions = this.#transactions.get(producerId);
    while (transactions?.[0] !== undefined && transactions[0].lastOffset < baseOffset) transactions.shift();
    return (transactions?.[0]?.firstOffset ?? Number.POSITIVE_INFINITY) <= baseOffset;
  }
}

export function isControl({ attributes }: RecordBatchHeader): boolean {
  return (attributes & ATTRIBUTE.control) !== 0;
}

function hasHorizon({ attributes }: RecordBatchHeader): boolean {
  return (attributes & ATTRIBUTE.deleteHorizon) !== 0;
}

function hasTombstone(header: RecordBatchHeader, batch: Uint8Array): boolean {
  const cursor = new RecordCursor(batch, header);
  while (cursor.next()) if (!cursor.hasValue) return true;
  return false;
}

/** Such a delete horizon comes from a clock that was ahead, or from a longer `delete.retention.ms`. */
export function isHorizonTooDistant(
  horizonMs: number,
  nowWallMs: number,
  deleteRetentionMs: number,
): boolean {
  return nowWallMs >= PLAUSIBLE_MS_MIN && horizonMs > nowWallMs + deleteRetentionMs + CLOCK_TOLERANCE_MS;
}
