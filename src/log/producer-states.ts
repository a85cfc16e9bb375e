/**
 * The idempotent producers that one log remembers: the epoch, the last five batches and the open transaction
 * of each. Any of the five batches in flight is recognised when it is sent again, and answered with its first
 * offset (KIP-98, KIP-360).
 */

import type { Decompressor } from '../protocol/decompression.ts';
import { KafkaError } from '../protocol/errors.ts';
import { ATTRIBUTE, type RecordBatchHeader } from '../protocol/record-batch.ts';
import { readMarker, type TransactionMarker } from '../protocol/transaction-marker.ts';
import { type AbortedTransaction, UnstableTransactions } from './transactions.ts';

/** A producer may have this many batches in flight. */
const BATCHES_PER_PRODUCER = 5;
const SEQUENCE_MAX = 0x7fffffff;
const EPOCH_MAX = 0x7fff;

export interface ProducerBatch {
  readonly firstSequence: number;
  readonly lastSequence: number;
  readonly baseOffset: number;
  readonly lastOffset: number;
}

export interface ProducerEntry {
  readonly producerId: number;
  readonly epoch: number;
  /** The wall clock of the last append, for expiry. */
  readonly lastAppendMs: number;
  /** Oldest first, all of `epoch`. */
  readonly batches: readonly ProducerBatch[];
  /** The epoch of the coordinator that ended its last transaction here; -1 if none did. */
  readonly coordinatorEpoch: number;
  /** The first offset of its open transaction; -1 if none is open. */
  readonly txnStartOffset: number;
}

/** The transaction coordinator's word that a transaction is open and has this partition (KIP-890). */
export interface Verification {
  /**
   * The log's entry of the producer from before the coordinator was asked. If there is another one by now, a
   * marker may have ended the transaction meanwhile.
   */
  readonly entry: ProducerEntry | undefined;
  /** No other transaction has this epoch. A marker that ends it then fences it, and one before it does not. */
  readonly hasOwnEpoch?: boolean;
}

export interface CheckOptions {
  /** A producer that is not known here may begin at any sequence, as in Kafka. */
  readonly mayGoOn?: boolean;
  readonly verification?: Verification | undefined;
  /** The batch is only taken if the log ends here, unless it is in there already; -1: wherever the log ends. */
  readonly expectedEndOffset?: number | undefined;
  /** Decompresses the batch for validation, within the budget of its request. */
  readonly decompressor?: Decompressor | undefined;
  /** The broker's reason to reject the batch. It applies to a well-formed batch that is not in the log already. */
  readonly rejection?: KafkaError | undefined;
}

/** A marker as the coordinator sends it. */
export interface SentMarker extends TransactionMarker {
  /** From 2 on, each transaction has an epoch of its own, and the marker has the next (KIP-890). */
  readonly transactionVersion: number;
}

/** Sequences are 31 bits wide and wrap around to 0. */
export function addSequence(sequence: number, delta: number): number {
  return (sequence + delta) % (SEQUENCE_MAX + 1);
}

export class ProducerStates {
  /** In order of the last append, the longest silent first. */
  readonly #producers: Map<number, ProducerEntry>;
  readonly #producersMax: number;
  readonly #unstable: UnstableTransactions;

  constructor(producersMax: number, entries: readonly ProducerEntry[] = []) {
    this.#producersMax = producersMax;
    this.#producers = new Map(entries.map((entry) => [entry.producerId, entry]));
    this.#unstable = new UnstableTransactions(openOffsets(entries));
  }

  get size(): number {
    return this.#producers.size;
  }

  /** Returns states with other entries and the same limit. */
  replacedBy(entries: readonly ProducerEntry[]): ProducerStates {
    return new ProducerStates(this.#producersMax, entries);
  }

  /** Everything from this offset on may belong to a transaction that is not decided; Infinity if nothing does. */
  get unstableOffset(): number {
    return this.#unstable.firstOffset;
  }

  get(producerId: number): ProducerEntry | undefined {
    return this.#producers.get(producerId);
  }

  entries(): ProducerEntry[] {
    return [...this.#producers.values()];
  }

  /** Returns what is known of the batches below `offset`, and of transactions that have ended. */
  entriesBefore(offset: number): ProducerEntry[] {
    return this.entries().flatMap((entry) => {
      const batches = entry.batches.filter(({ lastOffset }) => lastOffset < offset);
      // Without any batch there is the epoch that a marker raised. It fences late batches, and the marker itself.
      if (batches.length === 0 && entry.batches.length > 0) return [];
      return [
        { ...entry, batches, txnStartOffset: entry.txnStartOffset < offset ? entry.txnStartOffset : -1 },
      ];
    });
  }

  /** Takes note that everything below the high watermark is on every in-sync replica. */
  settle(highWatermark: number): void {
    this.#unstable.settle(highWatermark);
  }

  /**
   * Validates a batch from a client. If it repeats an earlier one, returns that one. Throws
   * `INVALID_PRODUCER_EPOCH`, `UNKNOWN_PRODUCER_ID`, `OUT_OF_ORDER_SEQUENCE_NUMBER`, `INVALID_TXN_STATE` or
   * `CONCURRENT_TRANSACTIONS` if the batch must not be appended.
   */
  check(
    header: RecordBatchHeader,
    { mayGoOn = false, verification }: CheckOptions = {},
  ): ProducerBatch | undefined {
    const { producerId, producerEpoch, baseSequence } = header;
    const entry = this.#producers.get(producerId);
    const repeated = entry && repeatedBatch(entry, header);
    if (repeated !== undefined) return repeated;
    checkTransaction(header, entry, verification);
    if (entry === undefined) {
      // A producer that expired is not known either; its client then takes a new epoch, if it can (KIP-360).
      // If it could begin at any sequence, its second batch might be accepted before its first, which would
      // look as though the first had been written.
      if (baseSequence === 0 || mayGoOn) return undefined;
      throw new KafkaError(
        'UNKNOWN_PRODUCER_ID',
        `producer ${producerId} is not known here, so it begins at sequence 0, not ${baseSequence}`,
      );
    }
    const newest = producerEpoch === entry.epoch ? entry.batches.at(-1) : undefined;
    const expected = newest === undefined ? 0 : addSequence(newest.lastSequence, 1);
    if (baseSequence !== expected) {
      throw new KafkaError(
        'OUT_OF_ORDER_SEQUENCE_NUMBER',
        `producer ${producerId} (epoch ${producerEpoch}) sent sequence ${baseSequence}; expected ${expected}`,
      );
    }
    return undefined;
  }

  /**
   * Validates a marker of the transaction coordinator. Returns false if it was written before, so that there is
   * nothing to append. Throws `INVALID_PRODUCER_EPOCH` or `TRANSACTION_COORDINATOR_FENCED` if another one has
   * taken its place.
   */
  checkMarker({ producerId, producerEpoch, coordinatorEpoch, transactionVersion }: SentMarker): boolean {
    const entry = this.#producers.get(producerId);
    if (entry === undefined) return true;
    const isOpen = entry.txnStartOffset >= 0;
    const hasOwnEpoch = transactionVersion >= 2;
    // The marker of an earlier transaction must not end the next one, which has begun with its epoch (KIP-1228).
    // Only the last epoch has no successor.
    const isLate = hasOwnEpoch && isOpen && producerEpoch === entry.epoch && producerEpoch < EPOCH_MAX;
    if (producerEpoch < entry.epoch || isLate)
      throw new KafkaError(
        'INVALID_PRODUCER_EPOCH',
        `producer ${producerId} has epoch ${entry.epoch} here; the marker has ${producerEpoch}`,
      );
    if (coordinatorEpoch < entry.coordinatorEpoch)
      throw new KafkaError(
        'TRANSACTION_COORDINATOR_FENCED',
        `a coordinator of epoch ${entry.coordinatorEpoch} wrote here; the marker comes from epoch ${coordinatorEpoch}`,
      );
    // Without an epoch of its own, a transaction is told from the next by the coordinator alone. So the first
    // marker of a newer coordinator is written even if nothing is open: it fences the older one.
    const isWritten =
      !isOpen &&
      producerEpoch === entry.epoch &&
      (hasOwnEpoch || coordinatorEpoch === entry.coordinatorEpoch);
    // The new object voids each `Verification` from before the marker.
    if (isWritten) this.#producers.set(producerId, { ...entry });
    return !isWritten;
  }

  /**
   * Notes a batch that was appended, whether it came from a client, a coordinator, a leader or a scan. Returns
   * the transaction that it aborts.
   */
  update(header: RecordBatchHeader, bytes: Uint8Array, nowWallMs: number): AbortedTransaction | undefined {
    const { producerId, producerEpoch, baseOffset, attributes } = header;
    if (producerId < 0) return undefined;
    const entry = this.#producers.get(producerId);
    const { coordinatorEpoch = -1, txnStartOffset = -1 } = entry ?? {};
    const batches = entry?.epoch === producerEpoch ? entry.batches : [];
    if ((attributes & ATTRIBUTE.control) !== 0) {
      const marker = readMarker(bytes);
      if (marker === undefined) return undefined;
      this.#put({
        producerId,
        epoch: producerEpoch,
        lastAppendMs: nowWallMs,
        batches,
        coordinatorEpoch: marker.coordinatorEpoch,
        txnStartOffset: -1,
      });
      if (txnStartOffset < 0) return undefined;
      this.#unstable.end(txnStartOffset, baseOffset);
      return marker.isCommit
        ? undefined
        : { producerId, firstOffset: txnStartOffset, lastOffset: baseOffset };
    }
    const isFirst = (attributes & ATTRIBUTE.transactional) !== 0 && txnStartOffset < 0;
    if (isFirst) this.#unstable.begin(baseOffset);
    this.#put({
      producerId,
      epoch: producerEpoch,
      lastAppendMs: nowWallMs,
      batches: [...batches.slice(1 - BATCHES_PER_PRODUCER), batchOf(header)],
      coordinatorEpoch,
      txnStartOffset: isFirst ? baseOffset : txnStartOffset,
    });
    return undefined;
  }

  /** Forgets producers that have been silent since before `beforeWallMs`, unless a transaction is open. */
  expire(beforeWallMs: number): void {
    for (const { producerId, lastAppendMs, txnStartOffset } of this.#producers.values()) {
      if (lastAppendMs < beforeWallMs && txnStartOffset < 0) this.#producers.delete(producerId);
    }
  }

  #put(entry: ProducerEntry): void {
    this.#producers.delete(entry.producerId);
    this.#producers.set(entry.producerId, entry);
    if (this.#producers.size > this.#producersMax) this.#forgetFirst();
  }

  #forgetFirst(): void {
    for (const { producerId, txnStartOffset } of this.#producers.values()) {
      if (txnStartOffset >= 0) continue;
      this.#producers.delete(producerId);
      return;
    }
  }
}

function openOffsets(entries: readonly ProducerEntry[]): number[] {
  return entries.map(({ txnStartOffset }) => txnStartOffset).filter((offset) => offset >= 0);
}

/** The first offset of the oldest open transaction; Infinity if none is open. */
export function openOffsetOf(entries: readonly ProducerEntry[]): number {
  return openOffsets(entries).reduce((least, offset) => Math.min(least, offset), Number.POSITIVE_INFINITY);
}

function batchOf({ baseSequence, baseOffset, lastOffsetDelta }: RecordBatchHeader): ProducerBatch {
  return {
    firstSequence: baseSequence,
    lastSequence: addSequence(baseSequence, lastOffsetDelta),
    baseOffset,
    lastOffset: baseOffset + lastOffsetDelta,
  };
}

/** The batch that the producer sent before with the same sequences, if it did. */
function repeatedBatch(entry: ProducerEntry, header: RecordBatchHeader): ProducerBatch | undefined {
  if (header.producerEpoch !== entry.epoch) return undefined;
  const { firstSequence, lastSequence } = batchOf(header);
  return entry.batches.find(
    (batch) => batch.firstSequence === firstSequence && batch.lastSequence === lastSequence,
  );
}

/**
 * Checks that a batch fits the state of its producer's transaction. A transactional one belongs to the open
 * transaction, or begins one that the coordinator knows of: otherwise nobody would ever end it (KIP-890).
 */
function checkTransaction(
  header: RecordBatchHeader,
  entry: ProducerEntry | undefined,
  verification: Verification | undefined,
): void {
  const { producerId, producerEpoch, attributes } = header;
  if (entry !== undefined && producerEpoch < entry.epoch) {
    throw new KafkaError(
      'INVALID_PRODUCER_EPOCH',
      `producer ${producerId} has epoch ${entry.epoch} here; the batch has the older epoch ${producerEpoch}`,
    );
  }
  const isTransactional = (attributes & ATTRIBUTE.transactional) !== 0;
  const isOpen = entry !== undefined && entry.txnStartOffset >= 0;
  if (isOpen && !isTransactional)
    throw new KafkaError('INVALID_TXN_STATE', `producer ${producerId} has an open transaction here`);
  if (isOpen && producerEpoch > entry.epoch)
    throw new KafkaError(
      'CONCURRENT_TRANSACTIONS',
      `the transaction of producer ${producerId} with epoch ${entry.epoch} is not ended here yet`,
    );
  if (!isTransactional || isOpen) return;
  if (verification === undefined)
    throw new KafkaError(
      'INVALID_TXN_STATE',
      `producer ${producerId} (epoch ${producerEpoch}) has no open transaction here`,
    );
  // The producer sends the batch again for this error, and the coordinator is asked anew.
  if (!verification.hasOwnEpoch && verification.entry !== entry)
    throw new KafkaError(
      'NOT_ENOUGH_REPLICAS',
      `a transaction of producer ${producerId} ended while the coordinator was asked about this batch`,
    );
}
