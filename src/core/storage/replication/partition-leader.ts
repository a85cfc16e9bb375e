/**
 * The leader role of a partition. It appends records, waits for acknowledgements and executes the decisions
 * of `PartitionLeaderCore`. Reads are served by `partition-reader.ts`. Each instance lasts for one leader
 * epoch.
 */

import { asError } from '../../platform/as-error.ts';
import { ERROR_CODE, type ErrorName, KafkaError } from '../../protocol/errors/errors.ts';
import { InvalidRecords } from '../../protocol/errors/invalid-records.ts';
import type { DeleteRecordsResponse } from '../../protocol/messages/delete-records.ts';
import type { ProduceResponse } from '../../protocol/messages/produce.ts';
import type {
  CheckOptions,
  ProducerEntry,
  SentMarker,
  Verification,
} from '../log/producers/producer-states.ts';
import { findDivergence, mustStartOver } from './divergence.ts';
import type { PartitionHost } from './host.ts';
import type { ChangingPartition } from './isr-updater.ts';
import { KeyReader } from './key-reader.ts';
import type { FetchedPartition } from './partition-follower-core.ts';
import { PartitionLeaderCore } from './partition-leader-core.ts';
import { type FetchEntry, PartitionReader } from './partition-reader.ts';
import { appendRestored } from './restored-records.ts';
import type { PartitionAssignment, PartitionId, ReplicaLog } from './types.ts';
import type { PartitionWaiters, WaitOutcome } from './waiters.ts';

export type ProducedPartition = ProduceResponse['responses'][number]['partitionResponses'][number];
export type DeletedRecords = DeleteRecordsResponse['topics'][number]['partitions'][number];

/** The sender of a fetch. A consumer has the id -1. */
export interface Fetcher {
  readonly replicaId: number;
  readonly replicaEpoch: number;
  /** The consumer's rack if it can fetch from followers, otherwise empty. */
  readonly rackId: string;
}

/** The part of `Partition` that the leader and follower roles use. */
export interface PartitionOwner extends PartitionId {
  readonly assignment: PartitionAssignment;
  readonly waiters: PartitionWaiters;
  /** Returns the current leader as known to this broker, as a hint for error responses. */
  currentLeader(): CurrentLeader;
}

export type CurrentLeader = FetchedPartition['currentLeader'];

interface Written {
  readonly baseOffset: number;
  readonly endOffset: number;
  /**
   * The number of batches appended. It is unset for a transaction marker, so that follower fetches return the
   * marker at once instead of waiting for more batches.
   */
  readonly batches?: number;
}

const NO_LEADER = { leaderId: -1, leaderEpoch: -1 } as const;
/** The DeleteRecords offset that deletes all committed records. */
const UP_TO_HIGH_WATERMARK = -1;

export class PartitionLeader implements ChangingPartition {
  readonly topicId: string;
  readonly partition: number;
  readonly core: PartitionLeaderCore;
  readonly reader: PartitionReader;
  readonly keys: KeyReader;
  readonly #host: PartitionHost;
  readonly #owner: PartitionOwner;
  readonly #log: ReplicaLog;
  readonly #waiters: PartitionWaiters;
  #isOver = false;

  constructor(host: PartitionHost, owner: PartitionOwner, log: ReplicaLog) {
    this.topicId = owner.topicId;
    this.partition = owner.partition;
    this.#host = host;
    this.#owner = owner;
    this.#log = log;
    this.#waiters = owner.waiters;
    this.core = new PartitionLeaderCore(
      host.nodeId,
      owner.assignment,
      log,
      host.limits,
      host.clock.monotonicMs(),
      host.degradationOf,
    );
    this.reader = new PartitionReader(host, owner, this.core, log);
    this.keys = new KeyReader(host, owner, this.core, log);
  }

  /**
   * Applies the latest state of `PartitionLeaderCore`: advances the high watermark, completes waiting
   * requests and queues ISR changes.
   */
  afterStep(): void {
    const { core } = this;
    // An AlterPartition response may arrive after this leader epoch has ended, and must then not affect the
    // log.
    if (this.#isOver) return;
    if (core.highWatermark > this.#log.highWatermark) {
      this.#log.setHighWatermark(core.highWatermark);
      this.#waiters.committed();
    }
    this.#waiters.commits.reach(core.acknowledgedOffset);
    if (this.#waiters.deletions.size > 0) this.#waiters.deletions.reach(core.lowWatermark);
    if (core.hasDueProposal(this.#host.clock.monotonicMs())) this.#host.isrChangeDue(this);
  }

  /**
   * Ends the leader role and flushes any deferred writes. AlterPartition responses that arrive later no
   * longer advance the log's high watermark.
   */
  end(): void {
    this.#isOver = true;
    this.reader.end();
    this.keys.end();
    this.#log.writeDeferred();
  }

  /** Applies new metadata within the same leader epoch. */
  update(assignment: PartitionAssignment): void {
    // With `acks=all`, the leader defers its disk write until a follower fetches the batch. Flush now,
    // because this update may remove the last follower from the ISR, and that fetch may never come.
    this.#log.writeDeferred();
    this.core.update(assignment, this.#host.clock.monotonicMs());
    this.afterStep();
  }

  onSynced(): void {
    this.#waiters.writes.reach(this.#log.syncedOffset);
    if (this.core.onSynced(this.#host.clock.monotonicMs())) this.afterStep();
  }

  tick(nowMs: number): void {
    // Flush the batches whose disk write is waiting for a follower's fetch, in case the followers have
    // stopped fetching.
    this.#log.writeDeferred();
    this.core.tick(nowMs);
    for (const brokerId of this.core.findLagging(nowMs)) this.#host.onLagging(brokerId, nowMs);
    this.afterStep();
  }

  /** Appends records and waits as `acks` requires. Errors are returned as error codes, never thrown. */
  produce(
    records: readonly Uint8Array[],
    acks: number,
    timeoutMs: number,
    options: CheckOptions,
  ): ProducedPartition | Promise<ProducedPartition> {
    // As a rejection of the log, it still lets the retry of a stored batch succeed.
    const rejection = this.#host.frozenError(this.topicId);
    const checks = rejection ? { ...options, rejection } : options;
    return this.#append(acks, timeoutMs, (nowWallMs) => {
      let baseOffset = -1;
      let endOffset = -1;
      // With `acks=all`, defer the leader's disk write until a follower fetches the batch. The producer
      // cannot be acknowledged before that fetch anyway, and the batches that arrive in the meantime share
      // one fsync.
      const flush = acks === -1 && this.core.isr.size > 1 ? 'deferred' : 'next';
      for (const run of records) {
        const appended = this.#log.appendAsLeader(run, this.core.leaderEpoch, nowWallMs, checks, flush);
        if (baseOffset < 0) baseOffset = appended.baseOffset;
        endOffset = appended.lastOffset + 1;
      }
      return { baseOffset, endOffset, batches: records.length };
    });
  }

  /** Appends batches from a backup and waits for the in-sync replicas. `baseOffset` is where the next must start. */
  restore(records: readonly Uint8Array[], timeoutMs: number): ProducedPartition | Promise<ProducedPartition> {
    return this.#append(-1, timeoutMs, () => {
      const endOffset = appendRestored(this.#log, records, this.core.leaderEpoch);
      return { baseOffset: endOffset, endOffset };
    });
  }

  /** Writes a transaction marker and waits until every in-sync replica has it. */
  writeMarker(marker: SentMarker, timeoutMs: number): ProducedPartition | Promise<ProducedPartition> {
    return this.#append(-1, timeoutMs, (nowWallMs) => ({
      baseOffset: -1,
      endOffset: this.#log.appendMarker(marker, this.core.leaderEpoch, nowWallMs),
    }));
  }

  /**
   * Returns a `Verification` if the coordinator must verify a transactional batch before it is appended, or
   * undefined if the log's producer state is enough.
   */
  unverified(producerId: number, producerEpoch: number): Verification | undefined {
    const entry = this.#log.producer(producerId);
    const isKnown =
      entry !== undefined &&
      (entry.epoch > producerEpoch || (entry.epoch === producerEpoch && entry.txnStartOffset >= 0));
    return isKnown ? undefined : { entry };
  }

  describeProducers(): readonly ProducerEntry[] {
    return this.#log.producers();
  }

  #append(
    acks: number,
    timeoutMs: number,
    write: (nowWallMs: number) => Written,
  ): ProducedPartition | Promise<ProducedPartition> {
    const { core } = this;
    const { limits, clock } = this.#host;
    if (acks === -1 && (!core.hasEnoughReplicas || core.isShortOfSpace)) {
      // Clients retry both errors, and many show only the code.
      const code = core.isShortOfSpace ? 'KAFKA_STORAGE_ERROR' : 'NOT_ENOUGH_REPLICAS';
      return this.#reject(code, core.describeShortage());
    }
    if (this.#waiters.produceCount >= limits.pendingProducesMax) {
      const message = `${limits.pendingProducesMax} produce requests are already waiting for this partition; retry later`;
      return this.#reject('REQUEST_TIMED_OUT', message);
    }
    const nowWallMs = clock.wallMs();
    let written: Written;
    try {
      written = write(nowWallMs);
    } catch (error) {
      if (error instanceof InvalidRecords) return this.#rejectRecords(error);
      if (error instanceof KafkaError) return this.#reject(error.code, this.#explain(error));
      return this.#host.crash(asError(error));
    }
    const { baseOffset, endOffset, batches } = written;
    this.#waiters.wakeFollowers(batches);
    const isAppendTime = this.#log.config.timestampType === 'LogAppendTime';
    const produced = this.#response('NONE', null, baseOffset, isAppendTime ? nowWallMs : -1);
    // A producer with `acks=0` does not wait for responses. To apply backpressure when the disk falls behind,
    // hold the request, which pauses reading from the connection.
    if (acks === 0) return this.#log.isBehind ? this.#untilWritten(produced, endOffset, timeoutMs) : produced;
    return this.#acknowledge(produced, endOffset, acks, Math.min(timeoutMs, limits.produceTimeoutMsMax));
  }

  /**
   * Checks that the fetcher's log is a prefix of this one, and records a follower's progress. Returns
   * undefined if records should be read, and otherwise the response, such as an error or a diverging epoch. A
   * response with a producer snapshot can be large, so it is returned as a function that the caller invokes
   * only if there is room.
   */
  admitFetch(
    entry: FetchEntry,
    fetcher: Fetcher,
  ):
    | FetchedPartition
    | Promise<FetchedPartition>
    | (() => FetchedPartition | Promise<FetchedPartition>)
    | undefined {
    const { core, reader } = this;
    const isFollower = fetcher.replicaId >= 0;
    // Consumers may omit the leader epoch, but a follower must send the current one, because its fetch offset
    // counts toward this epoch's high watermark.
    if (isFollower && entry.currentLeaderEpoch !== core.leaderEpoch)
      return reader.reject('UNKNOWN_LEADER_EPOCH');
    const diverging = findDivergence(this.#log, entry.fetchOffset, entry.lastFetchedEpoch);
    const { logStartOffset, logEndOffset } = this.#log;
    if (diverging || entry.fetchOffset > logEndOffset) {
      const lacking = diverging ? reader.diverging(diverging) : reader.reject('OFFSET_OUT_OF_RANGE');
      if (!isFollower) return reader.unlessReplaced(lacking, reader.reject('NOT_LEADER_OR_FOLLOWER'));
      // A follower decides by this whether its log may replace this one. A new leader's high watermark lags, so all
      // records that it has inherited count as committed (KIP-207).
      return diverging
        ? { ...lacking, highWatermark: Math.max(lacking.highWatermark, core.epochStartOffset) }
        : lacking;
    }
    if (isFollower && mustStartOver(this.#log, entry.fetchOffset, entry.lastFetchedEpoch))
      return () => reader.startOver(entry);
    if (entry.fetchOffset < logStartOffset) return reader.reject('OFFSET_OUT_OF_RANGE');
    if (!isFollower) return this.#redirectToRack(entry.fetchOffset, fetcher.rackId);
    const follower = {
      brokerId: fetcher.replicaId,
      brokerEpoch: fetcher.replicaEpoch,
      fetchOffset: entry.fetchOffset,
      logStartOffset: entry.logStartOffset,
    };
    const result = core.onFollowerFetch(follower, this.#host.clock.monotonicMs());
    if (result === 'notAReplica') return reader.reject('NOT_LEADER_OR_FOLLOWER');
    if (result === 'staleBrokerEpoch') return reader.reject('STALE_BROKER_EPOCH');
    this.afterStep();
    return undefined;
  }

  /** Redirects a consumer to a follower in its rack, unless the leader is in that rack too (KIP-392). */
  #redirectToRack(fetchOffset: number, rackId: string): FetchedPartition | undefined {
    const { nodeId, rackOf } = this.#host;
    if (rackId === '' || rackOf(nodeId) === rackId) return undefined;
    const nearer = this.core.holdersOf(fetchOffset).find((brokerId) => rackOf(brokerId) === rackId);
    return nearer === undefined ? undefined : this.reader.redirect(nearer);
  }

  /**
   * Advances the log start to `offset` and waits until all in-sync replicas have done so, so that the records
   * cannot reappear after a failover.
   */
  async deleteRecords(offset: number, timeoutMs: number): Promise<DeletedRecords> {
    const { core, partition: partitionIndex } = this;
    const response = (code: ErrorName, lowWatermark = -1): DeletedRecords => {
      return { partitionIndex, lowWatermark, errorCode: ERROR_CODE[code] };
    };
    const startOffset = offset === UP_TO_HIGH_WATERMARK ? this.#log.highWatermark : offset;
    if (startOffset < 0) return response('OFFSET_OUT_OF_RANGE');
    try {
      await this.#log.advanceLogStartOffset(startOffset);
    } catch (error) {
      if (error instanceof KafkaError) return response(error.code);
      return this.#host.crash(asError(error));
    }
    if (this.#isOver) return response('NOT_LEADER_OR_FOLLOWER');
    const { topicId } = this;
    this.#host.logger.info({ topicId, partition: partitionIndex, startOffset }, 'Deleted records on request');
    if (core.lowWatermark < startOffset) {
      const waitMs = Math.min(timeoutMs, this.#host.limits.produceTimeoutMsMax);
      const outcome = await this.#waiters.deletions.wait(startOffset, waitMs);
      if (outcome === 'abandoned') return response('NOT_LEADER_OR_FOLLOWER');
      if (outcome === 'timedOut') return response('REQUEST_TIMED_OUT', core.lowWatermark);
    }
    return response('NONE', core.lowWatermark);
  }

  #acknowledge(
    produced: ProducedPartition,
    endOffset: number,
    acks: number,
    timeoutMs: number,
  ): ProducedPartition | Promise<ProducedPartition> {
    const isAll = acks === -1;
    if (!isAll) this.keys.leaderAckedOffset = Math.max(this.keys.leaderAckedOffset, endOffset);
    // Respond immediately if the records already satisfy `acks`. This happens when a producer retries a batch
    // that was appended earlier.
    const reached = isAll ? this.core.acknowledgedOffset : this.#log.syncedOffset;
    if (reached >= endOffset) return produced;
    const { events } = this.#host;
    const startedAt = events.meter.now();
    const queue = isAll ? this.#waiters.commits : this.#waiters.writes;
    return new Promise((resolve) =>
      queue.add(endOffset, timeoutMs, (outcome) => {
        events.produceWait.observe(events.meter.now() - startedAt);
        // A wait is abandoned in the middle of a role change, and the response must name the new leader.
        resolve(
          outcome === 'reached'
            ? produced
            : Promise.resolve().then(() => this.#unacknowledged(outcome, isAll, timeoutMs)),
        );
      }),
    );
  }

  #unacknowledged(outcome: WaitOutcome, isAll: boolean, timeoutMs: number): ProducedPartition {
    if (outcome === 'abandoned') return this.#reject('NOT_LEADER_OR_FOLLOWER');
    if (isAll && !this.core.hasEnoughReplicas)
      return this.#reject('NOT_ENOUGH_REPLICAS_AFTER_APPEND', this.core.describeShortage());
    const where = isAll ? 'every in-sync replica' : `the disk of broker ${this.#host.nodeId}`;
    return this.#reject('REQUEST_TIMED_OUT', `the records did not reach ${where} within ${timeoutMs} ms`);
  }

  async #untilWritten(
    produced: ProducedPartition,
    endOffset: number,
    timeoutMs: number,
  ): Promise<ProducedPartition> {
    await this.#waiters.writes.wait(endOffset, Math.min(timeoutMs, this.#host.limits.produceTimeoutMsMax));
    return produced;
  }

  /** Adds the broker id to a storage error, so that the client can identify the disk. */
  #explain({ code, message }: KafkaError): string {
    return code === 'KAFKA_STORAGE_ERROR' ? `broker ${this.#host.nodeId}: ${message}` : message;
  }

  #reject(code: ErrorName, message: string | null = null): ProducedPartition {
    return this.#response(code, message, -1, -1);
  }

  #rejectRecords({ code, message, indexes, faults }: InvalidRecords): ProducedPartition {
    const recordErrors = indexes.map((batchIndex, at) => ({
      batchIndex,
      batchIndexErrorMessage: faults[at] ?? null,
    }));
    return { ...this.#reject(code, message), recordErrors };
  }

  #response(
    code: ErrorName,
    errorMessage: string | null,
    baseOffset: number,
    timeMs: number,
  ): ProducedPartition {
    return {
      index: this.partition,
      errorCode: ERROR_CODE[code],
      baseOffset,
      logAppendTimeMs: timeMs,
      logStartOffset: this.#log.logStartOffset,
      errorMessage,
      currentLeader: code === 'NONE' ? NO_LEADER : this.#owner.currentLeader(),
    };
  }
}
