/**
 * Stores which dead letters of a queue are removed. A client cannot delete from the middle of a log, so the
 * topic `dlq.<queue>.removed` holds the removed offsets. Its last committed record is the whole state, and it is
 * written in the same transaction as the redriven jobs.
 */

import type { AdminCalls } from '../../../core/client/admin/calls.ts';
import { deleteRecords } from '../../../core/client/admin/logs.ts';
import { only } from '../../../core/client/admin/retry.ts';
import { createTopic } from '../../../core/client/admin/topic-changes.ts';
import { successorOf } from '../../../core/client/admin/topics.ts';
import type { TopicDescription } from '../../../core/client/admin/types.ts';
import { lineageOf } from '../../../core/client/cluster/lineage.ts';
import { ClientError } from '../../../core/client/errors.ts';
import type { ProducerRecord, RecordMetadata } from '../../../core/client/producer/record.ts';
import { TransactionalProducer } from '../../../core/client/producer/transactional-producer.ts';
import { throwIfAborted } from '../../../core/client/waiting.ts';
import { asError } from '../../../core/platform/as-error.ts';
import { backoffMs, retry } from '../../../core/platform/time/retry.ts';
import { KafkaError } from '../../../core/protocol/errors/errors.ts';
import type { RecordData } from '../../../core/protocol/records/record-decoder.ts';
import { continuedEnd } from '../../../core/protocol/recovery/lineage.ts';
import { parseRemovals, RemovedOffsets } from '../../protocol/removed-offsets.ts';
import { queueTopicNames } from '../names.ts';
import {
  atLeader,
  findTopic,
  offsetOf,
  type PartitionRef,
  partitionsOf,
  readCommitted,
} from './partition-reads.ts';

/** The open transaction of a crashed redrive holds back the queue's newer jobs for this long. */
const TRANSACTION_TIMEOUT_MS = 15_000;
const CONFLICT_BACKOFF_MS_MIN = 50;
const CONFLICT_BACKOFF_MS_MAX = 3_000;
/** Disk space is freed by whole segments. */
const SEGMENT_BYTES = 16 * 1024 * 1024;

/** The name of the topic, which is also the transactional id that writes to it. */
export const removalTopicOf = (queue: string): string => `${queueTopicNames(queue).dead}.removed`;

/** A partition of the dead-letter topic with its removed offsets. */
export interface DeadPartition extends PartitionRef {
  readonly removed: RemovedOffsets;
}

/** The content of one transaction. */
export interface Removal {
  /** The new state of all partitions. */
  readonly partitions: readonly DeadPartition[];
  /** The number of newly removed dead letters. */
  readonly count: number;
  readonly jobs: readonly ProducerRecord<Uint8Array, Uint8Array>[];
  /** Returns the records that accompany the jobs, once their positions are known. */
  notices(written: readonly RecordMetadata[]): Promise<Removal['jobs']>;
}

type Plan = (current: readonly DeadPartition[]) => Promise<Removal>;

export class RemovalLog {
  readonly #calls: AdminCalls;
  readonly #name: string;
  readonly #dead: TopicDescription;
  #partition: PartitionRef | undefined;
  /** The offset of the newest state that was read. */
  #stateOffset = 0;

  private constructor(
    calls: AdminCalls,
    name: string,
    dead: TopicDescription,
    own: TopicDescription | undefined,
  ) {
    this.#calls = calls;
    this.#name = name;
    this.#dead = dead;
    [this.#partition] = partitionsOf(own);
  }

  /** Returns undefined if the queue has no dead-letter topic. */
  static async open(calls: AdminCalls, queue: string): Promise<RemovalLog | undefined> {
    const name = removalTopicOf(queue);
    const dead = await findTopic(calls, queueTopicNames(queue).dead);
    return dead && new RemovalLog(calls, name, dead, await findTopic(calls, name));
  }

  /** Returns whether a promoted or restored copy has replaced the dead-letter topic. `update` fails from then on. */
  async isOutdated(): Promise<boolean> {
    const { name, topicId } = this.#dead;
    if (this.#calls.cluster.metadata.topic(name)?.topicId === topicId) return false;
    return (await successorOf(this.#calls, name, topicId)) !== undefined;
  }

  /** Returns the committed state, without waiting for an open transaction. */
  async read(): Promise<DeadPartition[]> {
    const own = this.#partition;
    if (own === undefined) return this.#parse(undefined);
    return this.#calls.retry(async () => this.#readBelow(own, await offsetOf(this.#calls, own, 'stable')));
  }

  /**
   * Commits the removal that `plan` derives from the current state, and returns its count. All operators share one
   * transactional id, so a later one fences an earlier one, which then plans again from the new state.
   */
  async update(plan: Plan, compression: 'none' | 'gzip' = 'none'): Promise<number> {
    const { clock, timers, random } = this.#calls.cluster.runtime;
    const own = await this.#create();
    let { deadlineMs } = this.#calls.limits();
    let seen = this.#stateOffset;
    return retry(
      timers,
      () => {
        seen = this.#stateOffset;
        return this.#attempt(own, plan, compression);
      },
      (error, failures) => {
        // Keep trying for as long as the other operator makes progress.
        if (this.#stateOffset > seen) ({ deadlineMs } = this.#calls.limits());
        if (!isConflict(error) || clock.monotonicMs() >= deadlineMs) throw error;
        return backoffMs(failures, CONFLICT_BACKOFF_MS_MIN, CONFLICT_BACKOFF_MS_MAX) * (0.5 + random.float());
      },
    );
  }

  /** Deletes the removed prefix of each partition, and the superseded states. The next call makes up for a failure. */
  async freeSpace(): Promise<void> {
    const { cluster } = this.#calls;
    if (this.#partition === undefined) return;
    try {
      const prefixes = (await this.read()).map(({ removed, ...of }) => ({ ...of, offset: removed.floor }));
      for (const before of [...prefixes, { ...this.#partition, offset: this.#stateOffset }])
        await atLeader(this.#calls, before, (_, metadata, _topicId, attempt) =>
          // Idle followers would take seconds to confirm the deletion.
          deleteRecords(cluster, before, metadata, attempt, 0).catch((error: unknown) => {
            // A backup can hold the topic for hours, so a retry would only delay the caller.
            const isHeld = error instanceof KafkaError && error.code === 'THROTTLING_QUOTA_EXCEEDED';
            throw isHeld ? new Error(error.message, { cause: error }) : error;
          }),
        );
    } catch (error) {
      cluster.warnOnce(
        `The removed dead letters of ${this.#dead.name} remain on disk: ${asError(error).message}`,
      );
    }
  }

  async #create(): Promise<PartitionRef> {
    if (this.#partition !== undefined) return this.#partition;
    const { replicas } = only(this.#dead.partitions);
    const topic = {
      name: this.#name,
      partitions: 1,
      replicationFactor: replicas.length,
      configs: {
        'cleanup.policy': 'delete',
        'retention.ms': -1,
        'retention.bytes': -1,
        'segment.bytes': SEGMENT_BYTES,
      },
      ifNotExists: true,
    };
    await createTopic(this.#calls, topic, [replicas]);
    // The id is looked up, because CreateTopics does not return it after a lost response.
    this.#partition = await this.#calls.retry(async () => {
      const [created] = partitionsOf(await findTopic(this.#calls, this.#name));
      if (created === undefined)
        throw new KafkaError('UNKNOWN_TOPIC_OR_PARTITION', `there is no topic ${this.#name}`);
      return created;
    });
    return this.#partition;
  }

  async #attempt(own: PartitionRef, plan: Plan, compression: 'none' | 'gzip'): Promise<number> {
    const calls = this.#calls;
    const producer = new TransactionalProducer(calls.cluster, {
      transactionalId: this.#name,
      compression,
      transactionTimeoutMs: TRANSACTION_TIMEOUT_MS,
      maxBlockMs: calls.timeoutMs,
      requestTimeoutMs: TRANSACTION_TIMEOUT_MS / 3,
      deliveryTimeoutMs: TRANSACTION_TIMEOUT_MS,
    });
    try {
      await producer.begin({ signal: calls.signal });
      // The plan refers to dead letters that a forced promotion may have lost.
      if ((await this.#currentId()) !== this.#dead.topicId)
        throw new KafkaError('UNKNOWN_TOPIC_ID', `the topic ${this.#dead.name} was restored or promoted`);
      const [end, current] = await calls.retry(async () => {
        const offset = await offsetOf(calls, own, 'end');
        await this.#checkStable(own, offset);
        return [offset, await this.#readBelow(own, offset)] as const;
      });
      const { partitions, count, jobs, notices } = await plan(current);
      if (count === 0) return 0;
      const value = JSON.stringify({
        version: 1,
        topicId: this.#dead.topicId,
        partitions: partitions.map(({ removed }) => removed),
      });
      // The audit log shows these.
      const headers = {
        'odradek.removal': jobs.length > 0 ? 'redrive' : 'purge',
        'odradek.removal.count': String(count),
      };
      // The conditional write also protects against a state that was read from a deposed leader.
      await producer.send({ topic: this.#name, partition: 0, value, headers, expectedEndOffset: end });
      await producer.sendMany(await notices(await producer.sendMany(jobs)));
      throwIfAborted(calls.signal);
      await producer.commit();
      // The commit marker is written asynchronously. Wait for it, so that the caller's next listing is current.
      // The transaction is committed even if the wait fails.
      await calls.retry(() => this.#checkStable(own, end + 1)).catch(() => {});
      return count;
    } finally {
      await producer.close();
    }
  }

  #currentId(): Promise<string> {
    return atLeader(this.#calls, only(partitionsOf(this.#dead)), async (_, __, topicId) => topicId);
  }

  async #checkStable(own: PartitionRef, offset: number): Promise<void> {
    if ((await offsetOf(this.#calls, own, 'stable')) < offset)
      throw new ClientError('TIMED_OUT', `another redrive or purge of ${this.#dead.name} is in progress`, {
        retriable: true,
      });
  }

  /** Searches backwards for the last committed record. It normally precedes the final marker. */
  async #readBelow(own: PartitionRef, end: number): Promise<DeadPartition[]> {
    let last: RecordData | undefined;
    for (let from = end, step = 2; last === undefined && from > 0; step *= 4) {
      from = Math.max(0, end - step);
      for await (const record of readCommitted(this.#calls, own, end, (offset) => Math.max(offset, from)))
        last = record;
    }
    // Another operator may have just replaced and deleted the state. That must not read as "nothing is removed".
    if (last === undefined && (await offsetOf(this.#calls, own, 'start')) > 0)
      throw this.#unreadable('it was deleted', true);
    this.#stateOffset = last?.offset ?? 0;
    return this.#parse(last);
  }

  async #parse(record: RecordData | undefined): Promise<DeadPartition[]> {
    const { name: topic, topicId, partitions } = this.#dead;
    let [stored, storedId]: [RemovedOffsets[], string] = [[], topicId];
    try {
      if (record !== undefined) ({ partitions: stored, topicId: storedId } = parseRemovals(record.value));
    } catch (error) {
      throw this.#unreadable(asError(error).message, false);
    }
    const currentId = storedId === topicId ? topicId : await this.#currentId();
    if (storedId !== currentId) {
      // The state holds for the dead letters that a promoted topic has from its source, and for none of a recreated one.
      const { origins } = await lineageOf(this.#calls.cluster, topic, currentId);
      stored = stored
        .slice(0, partitions.length)
        .map((removed, partition) => removed.below(continuedEnd(origins, storedId, partition) ?? 0));
    }
    // The state may cover partitions that were added after the topic was described.
    return Array.from({ length: Math.max(partitions.length, stored.length) }, (_, partition) => ({
      topic,
      topicId,
      partition,
      removed: stored[partition] ?? RemovedOffsets.NONE,
    }));
  }

  #unreadable(reason: string, retriable: boolean): ClientError {
    const message = `cannot read the last record of ${this.#name} (${reason}); delete that topic to continue, which may list removed dead letters again`;
    return new ClientError('INVALID_STATE', message, { retriable });
  }
}

const CONFLICTS: ReadonlySet<string> = new Set([
  'END_OFFSET_CHANGED',
  'INVALID_PRODUCER_EPOCH',
  'INVALID_TXN_STATE',
  'PRODUCER_FENCED',
  'TRANSACTION_ABORTABLE',
]);

/** Returns whether the transaction was aborted by another operator or by its timeout. */
function isConflict(error: unknown): boolean {
  return (
    (error instanceof KafkaError || error instanceof ClientError) &&
    (CONFLICTS.has(error.code) || isConflict(error.cause))
  );
}
