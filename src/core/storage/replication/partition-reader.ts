/**
 * Serves Fetch, ListOffsets and OffsetForLeaderEpoch for one partition. Each instance lasts for one leader
 * epoch.
 */

import { asError } from '../../platform/as-error.ts';
import { andThen, isPromise, type MaybePromise } from '../../platform/maybe-promise.ts';
import { readInt64 } from '../../protocol/bytes/bytes.ts';
import { ERROR_CODE, type ErrorName, KafkaError } from '../../protocol/errors/errors.ts';
import type { FetchRequest } from '../../protocol/messages/fetch.ts';
import type { ListOffsetsResponse } from '../../protocol/messages/list-offsets.ts';
import type { OffsetForLeaderEpochResponse } from '../../protocol/messages/offset-for-leader-epoch.ts';
import { WITH_ERASED } from '../../protocol/reading/read-requests.ts';
import { fillerMarker, isEmptyBatch, isFiller } from '../../protocol/records/filler.ts';
import { FIELD, readBatchHeader } from '../../protocol/records/record-batch.ts';
import { isErased } from '../log/compaction/batch-packer.ts';
import { restOfBatch } from '../log/compaction/rest-of-batch.ts';
import type { AbortedTransaction } from '../log/producers/transactions.ts';
import { endOfEpoch } from './divergence.ts';
import type { PartitionHost } from './host.ts';
import type { FetchedPartition } from './partition-follower-core.ts';
import type { PartitionLeaderCore } from './partition-leader-core.ts';
import type { EpochEnd, FetchedRecords, PartitionAssignment, PartitionId, ReplicaLog } from './types.ts';

export type FetchEntry = FetchRequest['topics'][number]['partitions'][number];
export type ListedOffset = ListOffsetsResponse['topics'][number]['partitions'][number];
export type EpochEndOffset = OffsetForLeaderEpochResponse['topics'][number]['partitions'][number];

/** The kind of reader, which determines the offset up to which it may read. */
export type Reader = 'follower' | 'read_uncommitted' | 'read_committed';

/** The value of a request's isolation level field that means `read_committed`. */
const READ_COMMITTED = 1;

export function consumerWith(isolationLevel: number): Reader {
  return isolationLevel === READ_COMMITTED ? 'read_committed' : 'read_uncommitted';
}

/**
 * As the `logStartOffset` of a consumer's fetch, asks for the low watermark instead of the leader's log start offset.
 * The records between the two return if the leader fails.
 */
export const LOW_WATERMARK = -2;

const NO_LEADER = { leaderId: -1, leaderEpoch: -1 } as const;
const NO_DIVERGENCE = { epoch: -1, endOffset: -1 } as const;
const NO_RECORDS: readonly Uint8Array[] = [];

const LATEST_TIMESTAMP = -1;
const EARLIEST_TIMESTAMP = -2;
/** The ListOffsets timestamp for the record with the largest timestamp (KIP-734). */
const MAX_TIMESTAMP = -3;
/** The ListOffsets timestamp for the earliest offset on the broker's local disk (KIP-405). */
const EARLIEST_LOCAL_TIMESTAMP = -4;
/** The ListOffsets timestamp for the last offset in tiered storage (KIP-1005). */
const LATEST_TIERED_TIMESTAMP = -5;
/** The ListOffsets timestamp for the first offset that is not uploaded yet (KIP-1023). */
const EARLIEST_PENDING_UPLOAD_TIMESTAMP = -6;
/** Kafka's default for `remote.list.offsets.request.timeout.ms`. */
const REMOTE_SEARCH_TIMEOUT_MS = 30_000;

/** The leader state that a reader needs. */
type Leadership = Pick<PartitionLeaderCore, 'leaderEpoch' | 'isHighWatermarkCurrent' | 'lowWatermark'>;

type Replica = PartitionId & { readonly assignment: Pick<PartitionAssignment, 'gaps'> };

export class PartitionReader {
  readonly #host: PartitionHost;
  readonly #ids: Replica;
  readonly #core: Leadership;
  readonly #log: ReplicaLog;
  #isOver = false;

  constructor(host: PartitionHost, ids: Replica, core: Leadership, log: ReplicaLog) {
    this.#host = host;
    this.#ids = ids;
    this.#core = core;
    this.#log = log;
  }

  /**
   * Marks this reader's leader epoch as over, so that timestamp lookups in progress fail with
   * `NOT_LEADER_OR_FOLLOWER`.
   */
  end(): void {
    this.#isOver = true;
  }

  /**
   * Reads the records for a fetch that `admitFetch` has validated. Returns synchronously if the records are
   * still in memory.
   */
  read(entry: FetchEntry, reader: Reader, bytesMax: number): FetchedPartition | Promise<FetchedPartition> {
    return this.#readFrom(entry.fetchOffset, entry, reader, bytesMax);
  }

  /** A consumer's read continues after a result that is only filler. A marker stands in for filler at the end. */
  #readFrom(
    fetchOffset: number,
    entry: FetchEntry,
    reader: Reader,
    bytesMax: number,
  ): FetchedPartition | Promise<FetchedPartition> {
    const endOffset = this.#endFor(reader);
    const response = (found: FetchedRecords): FetchedPartition | Promise<FetchedPartition> => {
      if (reader === 'follower')
        return this.#withPurgedOffset(
          this.#responseFor(reader, entry, fetchOffset, beginningAt(fetchOffset, found)),
        );
      if (!isSkipped(found, entry, endOffset)) return this.#responseFor(reader, entry, fetchOffset, found);
      if (found.nextOffset < endOffset) return this.#readFrom(found.nextOffset, entry, reader, bytesMax);
      const records = [fillerMarker(endOffset - 1, this.#log.epochAt(endOffset - 1))];
      return this.#responseFor(reader, entry, fetchOffset, { records, nextOffset: endOffset });
    };
    if (fetchOffset >= endOffset || bytesMax <= 0)
      return response({ records: NO_RECORDS, nextOffset: fetchOffset });
    if (reader === 'follower') this.#log.writeDeferred();
    // Retention or DeleteRecords may have moved the log start past the follower's offset since the fetch was
    // validated. The follower must then restart its log at the new log start.
    if (reader === 'follower' && fetchOffset < this.#log.localLogStartOffset) return this.startOver(entry);
    return this.#read(fetchOffset, bytesMax, endOffset, response);
  }

  #withPurgedOffset(response: MaybePromise<FetchedPartition>): MaybePromise<FetchedPartition> {
    const { purgedOffset } = this.#log;
    return purgedOffset ? andThen(response, (fetched) => ({ ...fetched, purgedOffset })) : response;
  }

  /**
   * Followers may read records that are not committed yet; consumers never do, and those with `read_committed`
   * stop before the first open transaction.
   */
  #endFor(reader: Reader): number {
    if (reader === 'follower') return this.#log.logEndOffset;
    return reader === 'read_committed' ? this.#log.lastStableOffset : this.#log.highWatermark;
  }

  #read(
    offset: number,
    bytesMax: number,
    endOffset: number,
    response: (found: FetchedRecords) => FetchedPartition | Promise<FetchedPartition>,
  ): FetchedPartition | Promise<FetchedPartition> {
    try {
      const read = this.#log.read(offset, bytesMax, endOffset);
      const result = read instanceof Promise ? read.then(response) : response(read);
      if (!(result instanceof Promise)) return result;
      return result.catch((error: unknown) => this.#readFailed(error));
    } catch (error) {
      return this.#readFailed(error);
    }
  }

  /** Builds the fetch response, including the aborted transactions for a `read_committed` consumer. */
  #responseFor(
    reader: Reader,
    { fetchOffset, logStartOffset }: FetchEntry,
    readOffset: number,
    { records, nextOffset }: FetchedRecords,
  ): FetchedPartition | Promise<FetchedPartition> {
    const fetched = this.#fetched(ERROR_CODE.NONE, records);
    if (logStartOffset === LOW_WATERMARK) fetched.logStartOffset = this.#core.lowWatermark;
    const { gaps } = this.#ids.assignment;
    if (gaps?.some(({ endOffset }) => endOffset > fetchOffset) && reader !== 'follower') fetched.gaps = gaps;
    if (reader !== 'read_committed') return fetched;
    const response = (aborted: readonly AbortedTransaction[]): FetchedPartition => {
      const abortedTransactions = aborted.map(({ producerId, firstOffset }) => ({ producerId, firstOffset }));
      return { ...fetched, abortedTransactions };
    };
    const aborted = records.length > 0 ? this.#log.abortedBetween(readOffset, nextOffset) : [];
    return aborted instanceof Promise ? aborted.then(response) : response(aborted);
  }

  /**
   * Builds the response that makes a follower restart at the local log start, with the preceding epoch
   * and the producer states. After DeleteRecords the log may start in the middle of a batch. The follower
   * then restarts at that batch's base offset and receives the whole batch.
   */
  startOver({ fetchOffset, lastFetchedEpoch }: FetchEntry): FetchedPartition | Promise<FetchedPartition> {
    const { localLogStartOffset: logStartOffset, logEndOffset } = this.#log;
    return this.#read(logStartOffset, 1, logEndOffset, ({ records }) => {
      const [first] = records;
      const offset = first ? readBatchHeader(first).baseOffset : logStartOffset;
      const epoch = this.#log.epochAt(offset - 1);
      if (offset < logStartOffset && fetchOffset === offset && lastFetchedEpoch === epoch)
        return this.#fetched(ERROR_CODE.NONE, records);
      // A follower copies only the local log. It reads older records from tiered storage if it becomes leader.
      const rejection =
        offset > this.#log.logStartOffset
          ? {
              ...this.reject('OFFSET_MOVED_TO_TIERED_STORAGE'),
              remoteEpochs: this.#log.epochs.filter(({ startOffset }) => startOffset < offset),
            }
          : { ...this.reject('OFFSET_OUT_OF_RANGE'), logStartOffset: offset };
      return {
        ...rejection,
        snapshotId: { endOffset: offset, epoch },
        producerSnapshot: this.#log.producerSnapshot(),
      };
    });
  }

  /** Builds a response with the epoch at which the fetcher's log diverges. */
  diverging(from: EpochEnd): FetchedPartition {
    return this.#fetched(ERROR_CODE.NONE, NO_RECORDS, from);
  }

  /** Builds a response that redirects a consumer to its preferred read replica (KIP-392). */
  redirect(preferredReadReplica: number): FetchedPartition {
    return { ...this.#fetched(ERROR_CODE.NONE, NO_RECORDS), preferredReadReplica };
  }

  reject(code: ErrorName): FetchedPartition {
    return this.#fetched(ERROR_CODE[code], NO_RECORDS);
  }

  /** Returns the log's current offsets, as a fetch response reports them. */
  offsets(): Pick<FetchedPartition, 'highWatermark' | 'lastStableOffset' | 'logStartOffset'> {
    const { highWatermark, lastStableOffset, logStartOffset } = this.#log;
    return { highWatermark, lastStableOffset, logStartOffset };
  }

  /** Serves ListOffsets. `timeoutMs` limits a search of tiered storage, and 0 selects the default (KIP-1075). */
  listOffset(timestamp: number, reader: Reader, timeoutMs = 0): MaybePromise<ListedOffset> {
    const listed = this.#listOffset(timestamp, reader);
    if (!this.#log.config.tiering || !isPromise(listed)) return listed;
    const { timers } = this.#host;
    return new Promise((resolve, reject) => {
      const timer = timers.set(timeoutMs > 0 ? timeoutMs : REMOTE_SEARCH_TIMEOUT_MS, () =>
        resolve(this.#listed('REQUEST_TIMED_OUT', -1, -1, -1)),
      );
      void listed.then(resolve, reject).finally(() => timers.clear(timer));
    });
  }

  #listOffset(timestamp: number, reader: Reader): MaybePromise<ListedOffset> {
    const log = this.#log;
    const boundary = tierBoundary(log, timestamp);
    if (boundary !== undefined)
      return this.#listed('NONE', boundary, -1, boundary < 0 ? -1 : log.epochAt(boundary));
    if (timestamp === LATEST_TIMESTAMP) {
      // A new leader's high watermark may be lower than an offset that the previous leader returned. Fail
      // with a retriable error until it catches up, so that clients never see the latest offset go backwards
      // (KIP-207).
      if (!this.#core.isHighWatermarkCurrent) return this.#listed('OFFSET_NOT_AVAILABLE', -1, -1, -1);
      // Return the epoch of the last record, not the current leader epoch. Consumers later validate it with
      // OffsetForLeaderEpoch, which does not know epochs without records.
      const endOffset = this.#endFor(reader);
      return this.#listed('NONE', endOffset, -1, log.epochAt(endOffset - 1));
    }
    if (timestamp < 0 && timestamp !== MAX_TIMESTAMP) return this.#listed('INVALID_REQUEST', -1, -1, -1);
    return this.#search(timestamp, reader);
  }

  async #search(timestamp: number, reader: Reader): Promise<ListedOffset> {
    const log = this.#log;
    try {
      const found = await (timestamp === MAX_TIMESTAMP
        ? log.offsetOfLargestTimestamp(this.#endFor(reader))
        : log.offsetForTimestamp(timestamp));
      if (this.#isOver) return this.#listed('NOT_LEADER_OR_FOLLOWER', -1, -1, -1);
      if (found && found.offset < this.#endFor(reader)) {
        return this.#listed('NONE', found.offset, found.timestamp, found.leaderEpoch);
      }
      if (!this.#core.isHighWatermarkCurrent) return this.#listed('OFFSET_NOT_AVAILABLE', -1, -1, -1);
      return this.#listed('NONE', -1, -1, -1);
    } catch (error) {
      if (!(error instanceof KafkaError)) throw error;
      return this.#listed(error.code, -1, -1, -1);
    }
  }

  /**
   * Serves OffsetForLeaderEpoch by returning the offset at which `leaderEpoch` ends. An epoch newer than any
   * in this log means that records were lost or that this broker is no longer the leader, so the broker
   * checks with the controller before responding.
   */
  epochEnd(leaderEpoch: number): EpochEndOffset | Promise<EpochEndOffset> {
    const { partition } = this.#ids;
    const response = (code: ErrorName, { epoch, endOffset }: EpochEnd): EpochEndOffset => {
      return { errorCode: ERROR_CODE[code], partition, leaderEpoch: epoch, endOffset };
    };
    if (leaderEpoch <= this.#log.latestEpoch)
      return response('NONE', this.#log.endOffsetForEpoch(leaderEpoch));
    const lacking = response('NONE', endOfEpoch(this.#log, leaderEpoch));
    return this.unlessReplaced(lacking, response('NOT_LEADER_OR_FOLLOWER', NO_DIVERGENCE));
  }

  /**
   * Chooses the response for a client that has read records that this log lacks. If the controller confirms
   * that this broker is still the leader, the records are lost and `lacking` is returned. Otherwise they may
   * have come from a newer leader, and the retriable `rejection` is returned.
   */
  async unlessReplaced<Response>(lacking: Response, rejection: Response): Promise<Response> {
    return (await this.#host.isLeader(this.#ids, this.#core.leaderEpoch)) ? lacking : rejection;
  }

  #fetched(
    errorCode: number,
    records: readonly Uint8Array[],
    divergingEpoch: EpochEnd = NO_DIVERGENCE,
  ): FetchedPartition {
    return {
      partitionIndex: this.#ids.partition,
      errorCode,
      highWatermark: this.#log.highWatermark,
      lastStableOffset: this.#log.lastStableOffset,
      logStartOffset: this.#log.logStartOffset,
      divergingEpoch,
      currentLeader: NO_LEADER,
      preferredReadReplica: -1,
      records,
    };
  }

  #readFailed(error: unknown): FetchedPartition {
    if (error instanceof KafkaError) return this.reject(error.code);
    return this.#host.crash(asError(error));
  }

  #listed(code: ErrorName, offset: number, timestamp: number, leaderEpoch: number): ListedOffset {
    const { gaps } = this.#ids.assignment;
    return {
      ...(gaps && { gaps }),
      partitionIndex: this.#ids.partition,
      errorCode: ERROR_CODE[code],
      timestamp,
      offset,
      leaderEpoch,
    };
  }
}

/** Returns the start or end of a tier that a special timestamp requests, or -1 if that tier does not exist. */
function tierBoundary(log: ReplicaLog, timestamp: number): number | undefined {
  const { remote } = log.tiers;
  switch (timestamp) {
    case EARLIEST_TIMESTAMP:
      return log.logStartOffset;
    case EARLIEST_LOCAL_TIMESTAMP:
      return log.localLogStartOffset;
    case LATEST_TIERED_TIMESTAMP:
      return remote && remote.endOffset > remote.startOffset ? remote.endOffset - 1 : -1;
    case EARLIEST_PENDING_UPLOAD_TIMESTAMP:
      return remote ? Math.max(remote.endOffset, log.logStartOffset) : -1;
    default:
      return undefined;
  }
}

/**
 * Trims the first batch to start at `offset`. Compaction merges batches, so a follower's fetch offset can
 * fall inside one, but a follower only accepts a batch that starts exactly at its log end.
 */
function beginningAt(offset: number, found: FetchedRecords): FetchedRecords {
  const first = found.records[0];
  if (first === undefined || readInt64(first, FIELD.baseOffset) >= offset) return found;
  return { ...found, records: [restOfBatch(first, offset), ...found.records.slice(1)] };
}

/** Returns whether these batches hold nothing for a consumer. A mirror copies markers, erased batches and the end. */
function isSkipped({ records, nextOffset }: FetchedRecords, entry: FetchEntry, endOffset: number): boolean {
  if (records.length === 0) return false;
  // Filler at the end that has its own marker needs no other.
  if (entry.logStartOffset !== WITH_ERASED)
    return records.every(nextOffset < endOffset ? isFiller : isEmptyBatch);
  return (
    nextOffset < endOffset &&
    records.every((batch) => isEmptyBatch(batch) && !isErased(readBatchHeader(batch)))
  );
}
