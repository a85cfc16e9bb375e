/**
 * Decides which records of a compacted log stay: the newest of each key. Pure; the rules are those of Kafka's
 * `Cleaner`. Records of aborted transactions go. A deletion (a record without a value) stays for
 * `delete.retention.ms` after it was first found here, so that readers and replicas learn of it; a
 * transaction's marker likewise. The last batches of each producer stay, empty if need be, because the log
 * knows the producer's sequence numbers by them.
 *
 * Everything here is below the last stable offset, so each transaction is decided: what stays of it needs no
 * marker any more, and becomes plain.
 */

import { ATTRIBUTE, lastOffsetOf, type RecordBatchHeader } from '../../protocol/record-batch.ts';
import { RecordCursor } from '../../protocol/record-cursor.ts';
import type { ProducerEntry } from '../producer-states.ts';
import { indexedBatch } from '../segment-index.ts';
import type { AbortedTransaction } from '../transactions.ts';
import type { BatchPacker } from './batch-packer.ts';
import type { OffsetMap } from './offset-map.ts';

export interface CompactionRules {
  readonly newest: OffsetMap;
  /**
   * Where the map ends. The batch that ends here stays as it is, and what follows: so there is always a record
   * behind a gap.
   */
  readonly endOffset: number;
  readonly nowWallMs: number;
  readonly deleteRetentionMs: number;
  /**
   * Every replica has these records. One that lacks a deletion, but has the record that it deletes, would keep
   * that record forever.
   */
  readonly isOnAllReplicas: boolean;
  readonly aborted: readonly AbortedTransaction[];
  producer(producerId: number): ProducerEntry | undefined;
}

/**
 * Notes the keys of a batch. Returns false if the map has no room for all of them. Those that it took do no harm: the
 * records are there, and stay.
 */
export function noteKeys(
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
  /** The offsets of the markers that are gone. */
  readonly forgottenMarkers = new Set<number>();
  recordsRead = 0;
  recordsKept = 0;
  keylessRecords = 0;
  /** Batches that say something else now, apart from how they are packed. */
  changes = 0;

  constructor(rules: CompactionRules) {
    this.#rules = rules;
    this.#aborted = new AbortedBatches(rules.aborted);
  }

  /** Passes on to `packer` what stays of a batch. */
  add(header: RecordBatchHeader, batch: Uint8Array, packer: BatchPacker): void {
    packer.enter(header);
    this.recordsRead += header.recordCount;
    const keptBefore = this.recordsKept;
    if (lastOffsetOf(header) + 1 >= this.#rules.endOffset) {
      packer.copy(batch, indexedBatch(header, batch, this.#rules.nowWallMs));
      this.recordsKept += header.recordCount;
    } else if (isControl(header)) this.#addMarker(header, batch, packer);
    else this.#addRecords(header, batch, packer);
    if (this.recordsKept - keptBefore < header.recordCount) this.changes++;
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
    const plain = attributes & (ATTRIBUTE.compressionMask | ATTRIBUTE.logAppendTime);
    packer.rebuild(cursor, plain, hasDeletion(header, batch) ? horizonMs : -1, keeps);
  }

  #keeps(cursor: RecordCursor): boolean {
    if (!cursor.hasKey) {
      this.keylessRecords++;
      return false;
    }
    const { bytes, keyStart, keyEnd, offset, header } = cursor;
    if (this.#rules.newest.get(bytes, keyStart, keyEnd) > offset) return false;
    if (!cursor.hasValue) {
      if (this.#isForgotten(header)) return false;
      if (!hasHorizon(header)) this.changes++;
    }
    this.recordsKept++;
    return true;
  }

  #addMarker(header: RecordBatchHeader, batch: Uint8Array, packer: BatchPacker): void {
    const { producerId, producerEpoch, baseOffset, attributes } = header;
    const producer = this.#rules.producer(producerId);
    const isLastWord = producer?.epoch === producerEpoch && producer.batches.length === 0;
    if (!isLastWord && this.#isForgotten(header)) {
      this.forgottenMarkers.add(baseOffset);
      return;
    }
    this.recordsKept += header.recordCount;
    if (isLastWord || hasHorizon(header)) {
      packer.copy(batch, indexedBatch(header, batch, this.#rules.nowWallMs));
      return;
    }
    this.changes++;
    packer.rebuild(new RecordCursor(batch, header), attributes, this.#horizonOf(header), () => true);
  }

  /** The time from which the deletions of a batch may go. It is set when they are first found. */
  #horizonOf(header: RecordBatchHeader): number {
    return hasHorizon(header) ? header.baseTimestamp : this.#rules.nowWallMs + this.#rules.deleteRetentionMs;
  }

  #isForgotten(header: RecordBatchHeader): boolean {
    const { isOnAllReplicas, nowWallMs } = this.#rules;
    return isOnAllReplicas && hasHorizon(header) && nowWallMs >= header.baseTimestamp;
  }
}

/** Tells the batches of aborted transactions, in the order of their offsets. */
export class AbortedBatches {
  /** Of each producer, in order. */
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

function isControl({ attributes }: RecordBatchHeader): boolean {
  return (attributes & ATTRIBUTE.control) !== 0;
}

function hasHorizon({ attributes }: RecordBatchHeader): boolean {
  return (attributes & ATTRIBUTE.deleteHorizon) !== 0;
}

function hasDeletion(header: RecordBatchHeader, batch: Uint8Array): boolean {
  const cursor = new RecordCursor(batch, header);
  while (cursor.next()) if (!cursor.hasValue) return true;
  return false;
}
