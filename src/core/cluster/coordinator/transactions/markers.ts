/**
 * Tracks outstanding transaction markers and schedules the WriteTxnMarkers requests for them, without I/O.
 * This state is kept only in memory: a new coordinator finds the unfinished transactions in the image and
 * resends all of their markers.
 */

import { assert } from '../../../platform/assert.ts';
import type { RequestOf, ResponseOf } from '../../../protocol/api.ts';
import { ERROR_CODE } from '../../../protocol/errors/errors.ts';
import type { WriteTxnMarkers } from '../../../protocol/messages/write-txn-markers.ts';
import type { MetadataImage } from '../../metadata/image.ts';
import type { TransactionImage } from '../../metadata/sections/transactions.ts';
import { type PartitionKey, parseKey, toKeys, toTopics } from '../partitions.ts';
import { isPrepared, producerOf } from './transaction.ts';

export type WriteTxnMarkersRequest = RequestOf<typeof WriteTxnMarkers>;
export type WriteTxnMarkersResponse = ResponseOf<typeof WriteTxnMarkers>;

/**
 * The number of coordinator epochs reserved for each Raft term. The coordinator bumps its epoch when a
 * WriteTxnMarkers request gets no response, and must stay below the epochs of the next term's coordinator.
 */
const EPOCHS_PER_TERM = 4096;

/** The partitions led by one broker that still need a transaction's commit or abort marker. */
interface MarkerBatch {
  readonly transaction: TransactionImage;
  readonly keys: PartitionKey[];
}

/** A WriteTxnMarkers request for one broker. */
export interface MarkerRequest {
  readonly leaderId: number;
  readonly batches: readonly MarkerBatch[];
  readonly body: WriteTxnMarkersRequest;
}

interface Unfinished {
  readonly transaction: TransactionImage;
  /** The partitions that still need a marker, each with the earliest time for the next attempt. */
  readonly unwritten: Map<PartitionKey, number>;
}

export class Markers {
  /**
   * The coordinator epoch sent with transaction markers. It is bumped whenever a WriteTxnMarkers request gets
   * no response, so that a partition rejects that request if it arrives after the retry. Otherwise the late
   * marker could end the producer's next transaction, if that transaction has the same producer epoch.
   */
  #coordinatorEpoch: number;
  readonly #lastEpoch: number;
  readonly #retryIntervalMs: number;
  /** The transactions with outstanding markers, by transactional id. Invariant: all of them are prepared. */
  readonly #unfinished = new Map<string, Unfinished>();

  /** @param term The Raft term in which this coordinator is active */
  constructor(term: number, retryIntervalMs: number) {
    this.#coordinatorEpoch = term * EPOCHS_PER_TERM;
    this.#lastEpoch = this.#coordinatorEpoch + EPOCHS_PER_TERM - 1;
    this.#retryIntervalMs = retryIntervalMs;
  }

  /** The number of transactions that wait for markers. */
  get size(): number {
    return this.#unfinished.size;
  }

  /** Queues the markers of a transaction whose outcome is committed to the metadata log. */
  add(transaction: TransactionImage): void {
    assert(isPrepared(transaction), 'markers are written only for a decided transaction');
    const unwritten = new Map(Array.from(toKeys(transaction.partitions), (key) => [key, 0]));
    this.#unfinished.set(transaction.transactionalId, { transaction, unwritten });
  }

  /** Returns one request per leader for the markers that are due, and marks those markers as in flight. */
  take(image: MetadataImage, nowMs: number): MarkerRequest[] {
    const byLeader = new Map<number, MarkerBatch[]>();
    for (const { transaction, unwritten } of this.#unfinished.values()) {
      for (const [key, fromMs] of unwritten) {
        const { topicId, partition } = parseKey(key);
        const leaderId = image.partition(topicId, partition)?.leader ?? -1;
        if (fromMs > nowMs || leaderId < 0) continue;
        unwritten.set(key, Number.POSITIVE_INFINITY);
        const batches = byLeader.get(leaderId) ?? [];
        byLeader.set(leaderId, batches);
        if (batches.at(-1)?.transaction !== transaction) batches.push({ transaction, keys: [] });
        batches.at(-1)?.keys.push(key);
      }
    }
    return Array.from(byLeader, ([leaderId, batches]) => ({
      leaderId,
      batches,
      body: { markers: batches.map((each) => this.#markerOf(each, image)) },
    }));
  }

  /** Processes a response, or `undefined` for a failed request, and schedules a retry for unwritten markers. */
  onResponse(
    { batches }: MarkerRequest,
    response: WriteTxnMarkersResponse | undefined,
    image: MetadataImage,
    nowMs: number,
  ): void {
    if (!response) this.#coordinatorEpoch = Math.min(this.#coordinatorEpoch + 1, this.#lastEpoch);
    const written = new Set<string>();
    // A higher producer epoch shows that the transaction has already ended in the partition. This happens
    // after a quorum recovery from outdated metadata, and a retry could never succeed.
    for (const { producerId, topics } of response?.markers ?? [])
      for (const { name, partitions } of topics)
        for (const { partitionIndex, errorCode } of partitions)
          if (errorCode === ERROR_CODE.NONE || errorCode === ERROR_CODE.INVALID_PRODUCER_EPOCH)
            written.add(`${producerId} ${partitionIndex} ${name}`);
    for (const { transaction, keys } of batches) {
      const unfinished = this.#unfinished.get(transaction.transactionalId);
      if (unfinished?.transaction !== transaction) continue;
      for (const key of keys) {
        const { topicId, partition } = parseKey(key);
        const name = image.topics.get(topicId)?.name;
        if (written.has(`${transaction.marker?.producerId} ${partition} ${name}`))
          unfinished.unwritten.delete(key);
        else unfinished.unwritten.set(key, nowMs + this.#retryIntervalMs);
      }
    }
  }

  /**
   * Removes and returns the transactions whose markers are all written. Partitions of deleted topics need no
   * marker and are skipped.
   */
  finished(image: MetadataImage): TransactionImage[] {
    const finished: TransactionImage[] = [];
    for (const { transaction, unwritten } of this.#unfinished.values()) {
      for (const key of unwritten.keys()) if (!image.topics.has(parseKey(key).topicId)) unwritten.delete(key);
      if (unwritten.size > 0) continue;
      this.#unfinished.delete(transaction.transactionalId);
      finished.push(transaction);
    }
    return finished;
  }

  #markerOf(
    { transaction, keys }: MarkerBatch,
    image: MetadataImage,
  ): WriteTxnMarkersRequest['markers'][number] {
    const { marker, state, transactionVersion } = transaction;
    return {
      ...producerOf(marker ?? transaction),
      transactionResult: state === 'PrepareCommit',
      topics: toTopics(keys).map(({ topicId, partitions }) => ({
        name: image.topics.get(topicId)?.name ?? '',
        partitionIndexes: partitions,
      })),
      coordinatorEpoch: this.#coordinatorEpoch,
      transactionVersion,
      decidedMs: transaction.changedMs,
    };
  }
}
