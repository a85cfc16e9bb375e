/**
 * Tracks the idempotent producers of one log: each producer's epoch, last five batches and open transaction.
 * A retry of any of these batches is detected as a duplicate and returns the original offset (KIP-98,
 * KIP-360).
 */

import { isTimeGuessed } from '../../../platform/time/agreed-time.ts';
import { asStored } from '../../../platform/time/stored-dates.ts';
import type { Decompressor } from '../../../protocol/codecs/decompression.ts';
import { KafkaError } from '../../../protocol/errors/errors.ts';
import { END_USER_IDS_START } from '../../../protocol/records/producer-id-ranges.ts';
import { ATTRIBUTE, type RecordBatchHeader } from '../../../protocol/records/record-batch.ts';
import { readMarker, type TransactionMarker } from '../../../protocol/records/transaction-marker.ts';
import type { ProducerKind, ProducerLimiter } from './producer-limits.ts';
import { ProducerTable } from './producer-table.ts';
import { type AbortedTransaction, UnstableTransactions } from './transactions.ts';

/**
 * The number of recent batches remembered per producer to detect retries. It equals the most batches that an
 * idempotent producer may have in flight.
 */
const BATCHES_PER_PRODUCER = 5;
/** An older batch is taken to be part of a backlog, so its state is historic (see `ProducerTable`). */
const BACKLOG_AGE_MS = 600_000;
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
  /** The wall-clock time of the last append, used to expire idle producers. */
  readonly lastAppendMs: number;
  /** The producer's most recent batches in `epoch`, oldest first. */
  readonly batches: readonly ProducerBatch[];
  /** The coordinator epoch of the producer's last transaction marker in this log, or -1. */
  readonly coordinatorEpoch: number;
  /** The first offset of the producer's open transaction, or -1. */
  readonly txnStartOffset: number;
}

/** The coordinator's confirmation that a transaction is open and includes this partition (KIP-890). */
export interface Verification {
  /**
   * The producer's state object when the broker began verifying the transaction with the coordinator. If the
   * log holds a different object at append time, a marker may have ended the transaction in between, and the
   * batch is rejected.
   */
  readonly entry: ProducerEntry | undefined;
  /**
   * True if the producer bumps its epoch for every transaction. A batch that arrives after its transaction
   * ended is then rejected for its old epoch, so there is no need to check whether `entry` has changed.
   */
  readonly hasOwnEpoch?: boolean;
}

export interface CheckOptions {
  /** If true, an unknown producer may start at any sequence number, as in Kafka. */
  readonly allowAnySequence?: boolean;
  /** Replaces `UNKNOWN_PRODUCER_ID`, if an earlier batch of the producer has been rejected and will be retried. */
  readonly earlierRejection?: KafkaError | undefined;
  /** The writer's name if it is an end user, who may use only a part of the room for producer states. */
  readonly endUser?: string | undefined;
  /** The id under which the producer's earlier batches may be stored. Its state is read, and never changed. */
  readonly formerProducerId?: number | undefined;
  readonly verification?: Verification | undefined;
  /** Rejects the batch unless the log ends at this offset or the batch is a duplicate. -1 disables the check. */
  readonly expectedEndOffset?: number | undefined;
  /**
   * Decompresses the batch so that its records can be validated. It enforces the decompression limit that all
   * batches of one produce request share.
   */
  readonly decompressor?: Decompressor | undefined;
  /**
   * An error from the broker's own checks, which the log throws instead of appending the batch. A retry of a
   * batch that is already in the log still succeeds, and a malformed batch gets its own error.
   */
  readonly rejection?: KafkaError | undefined;
  /** The timestamp for `LogAppendTime`, if the caller has based decisions on it. It defaults to the current time. */
  readonly appendTimeMs?: number;
}

/** A transaction marker (commit or abort) as the transaction coordinator sends it. */
export interface SentMarker extends TransactionMarker {
  /**
   * From version 2, each transaction has its own producer epoch and its marker carries the next epoch
   * (KIP-890).
   */
  readonly transactionVersion: number;
  /** The marker's timestamp. If it is negative or absent, the leader uses its own clock. */
  readonly decidedMs?: number;
}

/** Adds `delta` to a producer sequence number. Sequence numbers are 31 bits wide and wrap around to 0. */
export function addSequence(sequence: number, delta: number): number {
  return (sequence + delta) % (SEQUENCE_MAX + 1);
}

const kindOf = (producerId: number): ProducerKind =>
  producerId < END_USER_IDS_START ? 'services' : 'endUsers';

const noDates = () => ({
  earliestMs: Number.POSITIVE_INFINITY,
  latestMs: Number.NEGATIVE_INFINITY,
  /** True if a date counts from another time than its own, see `StoredDates`. */
  hasDoubtful: false,
});

export class ProducerStates {
  /** Each kind has its own limit, so key-scoped writers cannot take the room of services. */
  readonly #tables = {
    services: new ProducerTable<ProducerEntry>(),
    endUsers: new ProducerTable<ProducerEntry>(),
  };
  readonly #limiter: ProducerLimiter;
  readonly #unstable: UnstableTransactions;
  /** Bounds the `lastAppendMs` of all states, so that `expire` visits them only if one can be due. */
  #dates = noDates();

  constructor(limiter: ProducerLimiter, entries: readonly ProducerEntry[] = []) {
    this.#limiter = limiter;
    for (const entry of entries) this.#put(entry, true);
    this.#unstable = new UnstableTransactions(openOffsets(entries));
  }

  get size(): number {
    return this.#tables.services.size + this.#tables.endUsers.size;
  }

  /** Returns a new instance with the given entries and the same limits. */
  replacedBy(entries: readonly ProducerEntry[]): ProducerStates {
    const states = new ProducerStates(this.#limiter, entries);
    states.#tables.services.hasDropped ||= this.#tables.services.hasDropped;
    states.#tables.endUsers.hasDropped ||= this.#tables.endUsers.hasDropped;
    return states;
  }

  table(kind: ProducerKind): ProducerTable {
    return this.#tables[kind];
  }

  /**
   * The first offset of the oldest transaction that is open or whose marker is not yet committed, or
   * Infinity.
   */
  get unstableOffset(): number {
    return this.#unstable.firstOffset;
  }

  get(producerId: number): ProducerEntry | undefined {
    return this.#tableOf(producerId).get(producerId);
  }

  entries(): ProducerEntry[] {
    return [...this.#tables.services.entries(), ...this.#tables.endUsers.entries()];
  }

  /** Returns the producer states, omitting the batches and open transactions at or after `offset`. */
  entriesBefore(offset: number): ProducerEntry[] {
    return this.entries().flatMap((entry) => {
      const batches = entry.batches.filter(({ lastOffset }) => lastOffset < offset);
      // Omit a producer whose batches are all at or after `offset`, but keep one that had no batches to begin
      // with. Its entry holds the epoch set by a transaction marker, which is needed to reject late batches
      // and detect repeated markers.
      if (batches.length === 0 && entry.batches.length > 0) return [];
      return [
        { ...entry, batches, txnStartOffset: entry.txnStartOffset < offset ? entry.txnStartOffset : -1 },
      ];
    });
  }

  /** Completes the transactions whose markers are below the high watermark. */
  settle(highWatermark: number): void {
    this.#unstable.settle(highWatermark);
  }

  /** Returns a retriable error if the producer is new to this log, and the node has no room for its state. */
  rejectionOf(producerId: number, endUser: string | undefined): KafkaError | undefined {
    if (producerId < 0 || this.get(producerId)) return undefined;
    return this.#limiter.pools[kindOf(producerId)].rejectionOf(
      this.#tableOf(producerId),
      producerId,
      endUser,
    );
  }

  /** Counts the state of a producer that has just written to this leader as live, whatever its timestamps are. */
  markLive(producerId: number): void {
    if (this.#tableOf(producerId).markLive(producerId))
      this.#limiter.pools[kindOf(producerId)].onLive(producerId);
  }

  /**
   * Validates a produced batch. If it is a duplicate, returns the original batch. Throws
   * `INVALID_PRODUCER_EPOCH`, `UNKNOWN_PRODUCER_ID`, `OUT_OF_ORDER_SEQUENCE_NUMBER`, `INVALID_TXN_STATE` or
   * `CONCURRENT_TRANSACTIONS` if the batch must not be appended.
   */
  check(
    header: RecordBatchHeader,
    { allowAnySequence = false, formerProducerId, verification }: CheckOptions = {},
  ): ProducerBatch | undefined {
    const { producerId, producerEpoch, baseSequence } = header;
    const entry = this.get(producerId);
    const repeated = entry && repeatedBatch(entry, header);
    if (repeated !== undefined) return repeated;
    checkTransaction(header, entry, verification);
    const former = formerProducerId === undefined ? undefined : this.get(formerProducerId);
    if (former?.epoch === producerEpoch) {
      const earlier = repeatedBatch(former, header);
      const last = former.batches.at(-1);
      const isNext = !entry && last && baseSequence === addSequence(last.lastSequence, 1);
      if (earlier || isNext) return earlier;
    }
    if (entry === undefined) {
      // An unknown producer must start at sequence 0. Otherwise its second batch could be accepted although
      // its first was lost, and the producer would assume that both were written. A producer whose state has
      // expired recovers from this error by bumping its epoch (KIP-360).
      if (baseSequence === 0 || allowAnySequence) return undefined;
      throw new KafkaError(
        'UNKNOWN_PRODUCER_ID',
        `producer ${producerId} is unknown to this partition and must start at sequence 0, not ${baseSequence}`,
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
   * Validates a transaction marker. Returns false for a duplicate, which need not be appended. Throws
   * `INVALID_PRODUCER_EPOCH` or `TRANSACTION_COORDINATOR_FENCED` if the producer or the coordinator has been
   * fenced.
   */
  checkMarker({ producerId, producerEpoch, coordinatorEpoch, transactionVersion }: SentMarker): boolean {
    const entry = this.get(producerId);
    if (entry === undefined) return true;
    const isOpen = entry.txnStartOffset >= 0;
    const hasOwnEpoch = transactionVersion >= 2;
    // From transaction version 2, a marker carries the bumped epoch that the producer's next transaction
    // uses. If a transaction is already open in that epoch, the marker is a late duplicate and must not end
    // it (KIP-1228). The maximum epoch is exempt, because it cannot be bumped.
    const isLate = hasOwnEpoch && isOpen && producerEpoch === entry.epoch && producerEpoch < EPOCH_MAX;
    if (producerEpoch < entry.epoch || isLate)
      throw new KafkaError(
        'INVALID_PRODUCER_EPOCH',
        `the marker has epoch ${producerEpoch}, but producer ${producerId} is already at epoch ${entry.epoch}`,
      );
    if (coordinatorEpoch < entry.coordinatorEpoch)
      throw new KafkaError(
        'TRANSACTION_COORDINATOR_FENCED',
        `the marker has coordinator epoch ${coordinatorEpoch}, but the partition has seen epoch ${entry.coordinatorEpoch}`,
      );
    // A marker is a duplicate if no transaction is open and the producer epoch is unchanged. Before
    // transaction version 2, the coordinator epoch must match too: transactions share a producer epoch, so a
    // new coordinator's marker must be written to stop the old coordinator from ending a later transaction.
    const isWritten =
      !isOpen &&
      producerEpoch === entry.epoch &&
      (hasOwnEpoch || coordinatorEpoch === entry.coordinatorEpoch);
    // A duplicate marker is not appended, but it must still invalidate transaction verifications that are in
    // progress. They compare the producer's entry by identity, so replace the entry with a copy.
    if (isWritten) this.#tableOf(producerId).replace({ ...entry });
    return !isWritten;
  }

  /**
   * Updates the producer state for a batch that was appended, replicated or recovered. If the batch is an
   * abort marker, returns the aborted transaction.
   */
  update(header: RecordBatchHeader, bytes: Uint8Array, nowWallMs: number): AbortedTransaction | undefined {
    const { producerId, producerEpoch, baseOffset, attributes } = header;
    if (producerId < 0) return undefined;
    const entry = this.get(producerId);
    const { coordinatorEpoch = -1, txnStartOffset = -1 } = entry ?? {};
    const batches = entry?.epoch === producerEpoch ? entry.batches : [];
    // The timestamp decides only whether the state counts against new producers, never how long it stays.
    const isHistoric = header.maxTimestamp < nowWallMs - BACKLOG_AGE_MS;
    // A snapshot keeps the date, and the next process cannot know that it was a guess that may have been behind.
    const datedMs = isTimeGuessed(this.#limiter.clock) ? Math.max(nowWallMs, header.maxTimestamp) : nowWallMs;
    if ((attributes & ATTRIBUTE.control) !== 0) {
      const marker = readMarker(bytes);
      if (marker === undefined) return undefined;
      this.#put(
        {
          producerId,
          epoch: producerEpoch,
          lastAppendMs: datedMs,
          batches,
          coordinatorEpoch: marker.coordinatorEpoch,
          txnStartOffset: -1,
        },
        isHistoric,
      );
      if (txnStartOffset < 0) return undefined;
      this.#unstable.end(txnStartOffset, baseOffset);
      return marker.isCommit
        ? undefined
        : { producerId, firstOffset: txnStartOffset, lastOffset: baseOffset };
    }
    const isFirst = (attributes & ATTRIBUTE.transactional) !== 0 && txnStartOffset < 0;
    if (isFirst) this.#unstable.begin(baseOffset);
    this.#put(
      {
        producerId,
        epoch: producerEpoch,
        // An open transaction never expires, but a later date would delay the check for a hanging one.
        lastAppendMs: (attributes & ATTRIBUTE.transactional) === 0 ? datedMs : nowWallMs,
        batches: withNewest(batches, batchOf(header)),
        coordinatorEpoch,
        txnStartOffset: isFirst ? baseOffset : txnStartOffset,
      },
      isHistoric,
    );
    return undefined;
  }

  /** Removes the producers that have not appended since `beforeWallMs` and have no open transaction. */
  expire(beforeWallMs: number, dateOf = asStored): void {
    const { earliestMs, latestMs, hasDoubtful } = this.#dates;
    const isTrusted = (dateMs: number) => dateOf({}, dateMs) === dateMs;
    if (
      this.size === 0 ||
      (!hasDoubtful && earliestMs >= beforeWallMs && isTrusted(earliestMs) && isTrusted(latestMs))
    )
      return;
    this.#dates = noDates();
    for (const producers of Object.values(this.#tables))
      producers.deleteIf((entry) => {
        const sinceMs = dateOf(entry, entry.lastAppendMs);
        if (sinceMs < beforeWallMs && entry.txnStartOffset < 0) return true;
        this.#noteDate(entry.lastAppendMs);
        if (sinceMs !== entry.lastAppendMs) this.#dates.hasDoubtful = true;
        return false;
      });
  }

  #noteDate(dateMs: number): void {
    if (dateMs < this.#dates.earliestMs) this.#dates.earliestMs = dateMs;
    if (dateMs > this.#dates.latestMs) this.#dates.latestMs = dateMs;
  }

  #tableOf(producerId: number): ProducerTable<ProducerEntry> {
    return this.#tables[kindOf(producerId)];
  }

  #put(entry: ProducerEntry, isHistoric: boolean): void {
    const pool = this.#limiter.pools[kindOf(entry.producerId)];
    const table = this.#tableOf(entry.producerId);
    this.#noteDate(entry.lastAppendMs);
    if (!table.put(entry, pool.nowS, isHistoric)) return;
    if (!isHistoric) pool.onLive(entry.producerId);
    pool.onAdded(table);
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

function withNewest(batches: readonly ProducerBatch[], newest: ProducerBatch): ProducerBatch[] {
  const kept = Math.min(batches.length, BATCHES_PER_PRODUCER - 1);
  const next = new Array<ProducerBatch>(kept + 1);
  for (let i = 0; i < kept; i++) next[i] = batches[batches.length - kept + i] as ProducerBatch;
  next[kept] = newest;
  return next;
}

/** Returns the producer's earlier batch with the same sequence numbers, if there is one. */
function repeatedBatch(entry: ProducerEntry, header: RecordBatchHeader): ProducerBatch | undefined {
  if (header.producerEpoch !== entry.epoch) return undefined;
  const { firstSequence, lastSequence } = batchOf(header);
  return entry.batches.find(
    (batch) => batch.firstSequence === firstSequence && batch.lastSequence === lastSequence,
  );
}

/**
 * Checks a batch against its producer's transaction state. A transactional batch must continue the open
 * transaction or start one that the coordinator has verified. Otherwise it would cause a hanging transaction
 * (KIP-890).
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
      `the batch has epoch ${producerEpoch}, but producer ${producerId} is already at epoch ${entry.epoch}`,
    );
  }
  const isTransactional = (attributes & ATTRIBUTE.transactional) !== 0;
  const isOpen = entry !== undefined && entry.txnStartOffset >= 0;
  if (isOpen && !isTransactional)
    throw new KafkaError(
      'INVALID_TXN_STATE',
      `producer ${producerId} sent a non-transactional batch during an open transaction`,
    );
  if (isOpen && producerEpoch > entry.epoch)
    throw new KafkaError(
      'CONCURRENT_TRANSACTIONS',
      `the transaction of producer ${producerId} with epoch ${entry.epoch} is still open on this partition`,
    );
  if (!isTransactional || isOpen) return;
  if (verification === undefined)
    throw new KafkaError(
      'INVALID_TXN_STATE',
      `producer ${producerId} (epoch ${producerEpoch}) has no open transaction on this partition`,
    );
  // If the producer's state changed during verification, a marker may have ended the transaction.
  // `NOT_ENOUGH_REPLICAS` is used because clients retry it, and the retry is verified with the coordinator
  // again.
  if (!verification.hasOwnEpoch && verification.entry !== entry)
    throw new KafkaError(
      'NOT_ENOUGH_REPLICAS',
      `a transaction of producer ${producerId} ended while this batch was being verified with the coordinator`,
    );
}
