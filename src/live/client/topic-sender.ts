/**
 * The small client's idempotent producer for one topic. It has one batch in flight, which keeps the order without
 * the full producer's recovery of pipelined batches. Records that arrive meanwhile share the next batches.
 */

import {
  type ClientError,
  closedError,
  DeliveryError,
  isRetriable,
  isTokenUnavailable,
} from '../../core/client/errors.ts';
import type { RecordMetadata } from '../../core/client/producer/record.ts';
import { bounded, type CallOptions } from '../../core/client/waiting.ts';
import type { Explained } from '../../core/protocol/access/denials.ts';
import { ERROR_CODE, errorFor, KafkaError } from '../../core/protocol/errors/errors.ts';
import { partitionOfKey } from '../../core/protocol/keys/murmur2.ts';
import { InitProducerId } from '../../core/protocol/messages/init-producer-id.ts';
import type { MetadataResponse } from '../../core/protocol/messages/metadata.ts';
import { Produce } from '../../core/protocol/messages/produce.ts';
import { RecordBatchBuilder, type RecordInput } from '../../core/protocol/records/record-batch-builder.ts';
import type { LiveConnection } from './connection.ts';

const BATCH_BYTES_MAX = 65_536;
const METADATA_AGE_MS_MAX = 300_000;
const ACKS_TIMEOUT_MS = 10_000;
/** After partitions were added, the leader or this client may know the new count first. */
const WRONG_PARTITION_RETRIES = 4;

interface Pending {
  readonly record: RecordInput;
  readonly deadlineMs: number;
  /** True once the record is in a batch, from which it cannot be withdrawn. */
  isBatched?: boolean;
  resolve(metadata: RecordMetadata): void;
  reject(error: Error): void;
}

interface Identity {
  readonly producerId: number;
  readonly producerEpoch: number;
  /** A restored cluster may issue the same id again, and a recreated topic does not know its sequence numbers. */
  readonly scope: string;
  /** The next sequence number of each partition. */
  readonly sequences: number[];
}

/** A batch and what its attempts have established. */
interface Delivery {
  records: Pending[];
  partition: number;
  topicId?: string;
  builder?: RecordBatchBuilder | undefined;
  maybeWritten: boolean;
}

type Topic = MetadataResponse['topics'][number];

export class TopicSender {
  /** Resolves when all records sent so far have succeeded or failed. */
  flushed: Promise<void> = Promise.resolve();
  readonly #connection: LiveConnection;
  readonly #topic: string;
  /** The records that have neither succeeded nor failed, oldest first. */
  readonly #queue = new Set<Pending>();
  #cached: { readonly topic: Topic; readonly losses: number; readonly untilMs: number } | undefined;
  #identity: Identity | undefined;

  constructor(connection: LiveConnection, topic: string) {
    this.#connection = connection;
    this.#topic = topic;
  }

  send(record: RecordInput, retryMs: number, options?: CallOptions): Promise<RecordMetadata> {
    let pending: Pending;
    const enqueue = () =>
      new Promise<RecordMetadata>((resolve, reject) => {
        pending = { record, deadlineMs: this.#nowMs() + retryMs, resolve, reject };
        this.#queue.add(pending);
        this.flushed = this.flushed.then(() =>
          this.#queue.has(pending) ? this.#deliver(pending) : undefined,
        );
      });
    return bounded(this.#connection, options, enqueue).catch((error: ClientError) => {
      // A record is still queued only if its call has timed out or was aborted.
      if (!this.#queue.delete(pending)) throw error;
      const { code, message, retriable, cause } = error;
      throw new DeliveryError(code, message, {
        topic: this.#topic,
        partition: -1,
        maybeWritten: !!pending.isBatched,
        retriable,
        cause,
      });
    });
  }

  #isAwaited({ records }: Delivery): boolean {
    return records.some((pending) => this.#queue.has(pending));
  }

  /** Delivers the oldest record, together with the later ones that fit into its batch. */
  async #deliver(first: Pending): Promise<void> {
    const delivery: Delivery = { records: [first], partition: -1, maybeWritten: false };
    let cause: KafkaError | undefined;
    let retriable = true;
    let misplacements = 0;
    for (
      let failures = 0;
      retriable && this.#isAwaited(delivery) && this.#nowMs() < first.deadlineMs;
      failures++
    ) {
      try {
        return await this.#attempt(delivery);
      } catch (error) {
        cause = error as KafkaError;
        this.#cached = undefined;
        // The leader has forgotten an idle producer. A new id is safe unless an earlier attempt may be in the log.
        const needsNewId = /^UNKNOWN_PRODUCER|^OUT_OF_ORDER/.test(cause.code);
        if (needsNewId) this.#identity = undefined;
        retriable = needsNewId ? !delivery.maybeWritten : isRetriable(cause);
        // The leader has no copy of such a batch, so its records can be partitioned again.
        if (cause.code === 'WRONG_PARTITION') {
          retriable = misplacements++ < WRONG_PARTITION_RETRIES;
          delivery.builder = undefined;
        }
        if (retriable) await this.#connection.backOff(Math.min(failures, 2));
        // A node that is cut off from the quorum would keep naming the former leader.
        if (failures % 8 === 7 && !/^UNKNOWN_TOPIC/.test(cause.code)) this.#connection.move(cause.message);
      }
    }
    // The next batch must not reuse these sequence numbers, or the leader could discard it as a duplicate.
    const { records, partition, maybeWritten } = delivery;
    if (maybeWritten) this.#identity = undefined;
    const topic = this.#topic;
    const error = new DeliveryError(
      retriable ? 'DELIVERY_TIMEOUT' : 'DELIVERY_FAILED',
      `cannot send to ${topic}: ${cause?.message ?? 'deliveryTimeoutMs has passed'}`,
      { topic, partition, maybeWritten, retriable, cause },
    );
    for (const pending of records) {
      this.#queue.delete(pending);
      pending.reject(error);
    }
  }

  async #attempt(delivery: Delivery): Promise<void> {
    const { topicId, partitions } = await this.#metadata();
    const { producerId, producerEpoch, sequences } = await this.#identify(topicId);
    if (!this.#isAwaited(delivery)) throw closedError('send');
    // A recreated topic has no copy of the batch, and may have other partitions.
    if (!delivery.builder || delivery.topicId !== topicId)
      delivery.builder = this.#fill(delivery, partitions.length);
    delivery.topicId = topicId;
    const { partition, records } = delivery;
    const nodeId = partitions[partition]?.leaderId ?? -1;
    const url = this.#connection.urlOf(nodeId);
    if (url === undefined) throw new KafkaError('LEADER_NOT_AVAILABLE');
    const baseSequence = sequences[partition] ?? 0;
    const batch = delivery.builder.build({ producerId, producerEpoch, baseSequence });
    const topicData = [{ topicId, partitionData: [{ index: partition, records: [batch] }] }];
    const request = { transactionalId: null, acks: -1, timeoutMs: ACKS_TIMEOUT_MS, topicData };
    const options = { nodeId, isAbandoned: () => !this.#isAwaited(delivery) };
    const response = await this.#connection.call(Produce, request, url, options).catch((error) => {
      // A request is not sent before its connection is authenticated.
      delivery.maybeWritten ||= !isTokenUnavailable(error) && error.code !== 'SASL_AUTHENTICATION_FAILED';
      throw error;
    });
    const result = response.responses[0]?.partitionResponses[0];
    if (result?.errorCode !== ERROR_CODE.NONE) {
      const error = errorFor(result?.errorCode ?? -1, result?.errorMessage);
      // A leader may return a retriable or unknown error after it has appended the batch.
      delivery.maybeWritten ||= error.retriable || error.errorCode < 0;
      throw error;
    }
    sequences[partition] = (baseSequence + records.length) % 2 ** 31;
    const { baseOffset } = result;
    for (const [i, pending] of records.entries()) {
      this.#queue.delete(pending);
      const { record, resolve, reject } = pending;
      const timestamp = result.logAppendTimeMs < 0 ? record.timestamp : result.logAppendTimeMs;
      const metadata = { topic: this.#topic, partition, timestamp };
      const skipped = result.skippedRecords?.find(({ batchIndex }) => batchIndex === i);
      if (skipped?.errorCode) reject(errorFor(skipped.errorCode, skipped.errorMessage));
      else if (skipped) resolve({ ...metadata, offset: -1, ignored: true });
      else resolve({ ...metadata, offset: baseOffset < 0 ? -1 : baseOffset + i });
    }
  }

  /** Puts the queued records that belong to the partition of the oldest one into a batch. */
  #fill(delivery: Delivery, partitionCount: number): RecordBatchBuilder {
    const builder = new RecordBatchBuilder({ sizeBytesMax: BATCH_BYTES_MAX });
    const keyless = Math.floor(this.#connection.runtime.random.float() * partitionCount);
    delivery.records = [];
    delivery.partition = -1;
    for (const pending of this.#queue) {
      const { key } = pending.record;
      const partition = key === null ? keyless : partitionOfKey(key, partitionCount);
      if (delivery.partition < 0) delivery.partition = partition;
      if (partition !== delivery.partition) continue;
      if (!builder.tryAppend(pending.record)) break;
      pending.isBatched = true;
      delivery.records.push(pending);
    }
    return builder;
  }

  async #metadata(): Promise<Topic> {
    const connection = this.#connection;
    if (this.#cached?.losses !== connection.losses || this.#nowMs() > this.#cached.untilMs) {
      const [topic] = (await connection.metadata(this.#topic)).topics;
      if (topic?.errorCode !== ERROR_CODE.NONE)
        throw errorFor(topic?.errorCode ?? -1, (topic as Explained | undefined)?.toWrite);
      this.#cached = { topic, losses: connection.losses, untilMs: this.#nowMs() + METADATA_AGE_MS_MAX };
    }
    return this.#cached.topic;
  }

  async #identify(topicId: string): Promise<Identity> {
    const scope = topicId + this.#connection.history.resets;
    if (this.#identity?.scope !== scope) {
      const request = { transactionalId: null, transactionTimeoutMs: 0, producerId: -1, producerEpoch: -1 };
      const response = await this.#connection.call(InitProducerId, request);
      if (response.errorCode !== ERROR_CODE.NONE) throw errorFor(response.errorCode);
      this.#identity = { ...response, scope, sequences: [] };
    }
    return this.#identity;
  }

  #nowMs(): number {
    return this.#connection.runtime.clock.monotonicMs();
  }
}
