/**
 * A transactional producer inside a node (KIP-98, with an epoch per transaction as in KIP-890). It uses the
 * connections between nodes, so it needs no credentials of its own, and neither ACLs nor quotas apply.
 */

import type { MetadataImage, TopicImage } from '../../core/cluster/metadata/image.ts';
import type { LeaderClient } from '../../core/cluster/metadata/leader-client.ts';
import type { Clock, Timers } from '../../core/platform/ports.ts';
import { registerTwin } from '../../core/platform/process/twin-classes.ts';
import { isTimeGuessed, TIME_NOT_AGREED } from '../../core/platform/time/agreed-time.ts';
import { NODE_TRANSACTION_PREFIX } from '../../core/protocol/access/access.ts';
import type { Api } from '../../core/protocol/api.ts';
import { ERROR_CODE, type ErrorName, errorFor, KafkaError } from '../../core/protocol/errors/errors.ts';
import { AddPartitionsToTxn } from '../../core/protocol/messages/add-partitions-to-txn.ts';
import { EndTxn } from '../../core/protocol/messages/end-txn.ts';
import { InitProducerId } from '../../core/protocol/messages/init-producer-id.ts';
import { isWritable, notWritable, type OutgoingRecord, route, transactionalBatches } from './routing.ts';

/** An open transaction holds up `read_committed` consumers, so an abandoned one must expire soon. */
const TRANSACTION_TIMEOUT_MS = 15_000;
const RETRY_FOR_MS = 5_000;

/** The errors with which a partition rejects the records, as opposed to the transaction. */
const REJECTIONS: ReadonlySet<ErrorName> = new Set<ErrorName>([
  'INVALID_RECORD',
  'INVALID_TIMESTAMP',
  'INVALID_TOPIC_EXCEPTION',
  'MESSAGE_TOO_LARGE',
  'POLICY_VIOLATION',
]);

export interface WriterHost {
  readonly clock: Clock;
  readonly timers: Timers;
  readonly leaders: LeaderClient;
  image(): MetadataImage;
  /** Sends a request to the transaction coordinator, without retrying. */
  sendToCoordinator<Request, Response>(api: Api<Request, Response>, request: Request): Promise<Response>;
}

/** The producer of an open transaction. */
export interface TransactionProducer {
  readonly transactionalId: string;
  readonly producerId: number;
  readonly producerEpoch: number;
}

type OnWritten = (records: readonly OutgoingRecord[], topicId: string, baseOffset: number) => void;

/** An open transaction. Await each call before making the next. */
export interface NodeTransaction {
  readonly producer: TransactionProducer;
  /**
   * Writes records with `acks=all`, in order within each partition.
   * @param onWritten Called for each batch, with the offset of its first record
   * @throws UndeliverableRecords
   */
  send(records: readonly OutgoingRecord[], onWritten?: OnWritten): Promise<void>;
  /** Adds partitions, by topic name. Only a partition that is not written through `send` requires this. */
  include(partitions: ReadonlyMap<string, ReadonlySet<number>>): Promise<void>;
}

/** Some records cannot be written. A new transaction without them may succeed. */
export class UndeliverableRecords extends KafkaError {
  /** The objects that were passed to `send`. */
  readonly records: readonly OutgoingRecord[];

  constructor({ code, message }: KafkaError, records: readonly OutgoingRecord[]) {
    super(code, message);
    this.records = records;
  }
}
registerTwin('UndeliverableRecords', UndeliverableRecords);

interface PartitionWrite {
  readonly topic: TopicImage;
  readonly partition: number;
  readonly records: OutgoingRecord[];
}

export class TransactionalWriter {
  readonly #host: WriterHost;
  readonly #transactionalId: string;
  /** Undefined before the first transaction, and after one whose end was not confirmed. */
  #producer: TransactionProducer | undefined;
  #last: Promise<unknown> = Promise.resolve();
  #queued = 0;
  #turn = 0;
  #isClosed = false;

  /** A writer fences all earlier writers with the same name, on any node. */
  constructor(host: WriterHost, name: string) {
    this.#host = host;
    this.#transactionalId = NODE_TRANSACTION_PREFIX + name;
  }

  /** True while no transaction can begin, because the previous one needs a marker in an offline partition. */
  get isStuck(): boolean {
    const image = this.#host.image();
    const unfinished = image.openTransactions.get(this.#transactionalId)?.partitions ?? [];
    return unfinished.some(({ topicId, partitions }) => {
      const topic = image.topics.get(topicId);
      return topic !== undefined && partitions.some((partition) => !isWritable(topic, partition));
    });
  }

  /**
   * Runs `body` in a transaction, after earlier calls have finished. If `body` throws, the transaction is
   * aborted. If the commit throws, the outcome is unknown.
   */
  transact<T>(body: (transaction: NodeTransaction) => Promise<T>): Promise<T> {
    return this.#enqueue(async () => {
      const producer = this.#producer ?? (await this.#initialize());
      const sequences = new Map<string, number>();
      let result: T;
      try {
        result = await body({
          producer,
          send: (records, onWritten) => this.#send(producer, sequences, records, onWritten),
          include: (partitions) => this.#include(producer, partitions),
        });
      } catch (error) {
        // If the abort fails too, the next initialization or the timeout aborts the transaction.
        await this.#end(producer, false).catch(() => {});
        throw error;
      }
      await this.#end(producer, true);
      return result;
    });
  }

  /** Aborts a transaction that another writer, or a failed commit, left open. Call it periodically. */
  recover(): void {
    const open = this.#host.image().openTransactions.get(this.#transactionalId);
    if (this.#queued > 0 || open?.state !== 'Ongoing') return;
    const own = this.#producer;
    // The local metadata may not yet show the end of this writer's last transaction.
    if (own?.producerId === open.producerId && own.producerEpoch > open.producerEpoch) return;
    this.#enqueue(() => this.#initialize()).catch(() => {});
  }

  /** Stops retrying and rejects further transactions. */
  close(): void {
    this.#isClosed = true;
  }

  #enqueue<T>(task: () => Promise<T>): Promise<T> {
    this.#queued++;
    const done = this.#last
      .then(() => {
        if (this.#isClosed) throw new KafkaError('NOT_LEADER_OR_FOLLOWER', 'the writer is closed');
        return task();
      })
      .finally(() => this.#queued--);
    this.#last = done.catch(() => {});
    return done;
  }

  #initialize(): Promise<TransactionProducer> {
    return this.#nextEpoch(InitProducerId, {
      transactionalId: this.#transactionalId,
      transactionTimeoutMs: TRANSACTION_TIMEOUT_MS,
      producerId: -1,
      producerEpoch: -1,
    });
  }

  #end(producer: TransactionProducer, committed: boolean): Promise<unknown> {
    return this.#nextEpoch(EndTxn, { ...producer, committed });
  }

  /** Sends a request whose response has the producer id and epoch for the next transaction. */
  #nextEpoch<Request, Response extends { errorCode: number; producerId: number; producerEpoch: number }>(
    api: Api<Request, Response>,
    request: NoInfer<Request>,
  ): Promise<TransactionProducer> {
    this.#producer = undefined;
    return this.#retry(async () => {
      const { errorCode, producerId, producerEpoch } = await this.#host.sendToCoordinator(api, request);
      check(errorCode);
      this.#producer = { transactionalId: this.#transactionalId, producerId, producerEpoch };
      return this.#producer;
    });
  }

  #include(producer: TransactionProducer, added: ReadonlyMap<string, ReadonlySet<number>>): Promise<void> {
    const topics = Array.from(added, ([name, partitions]) => ({ name, partitions: [...partitions] }));
    const request = { transactions: [{ ...producer, verifyOnly: false, topics }] };
    return this.#retry(async () => {
      const response = await this.#host.sendToCoordinator(AddPartitionsToTxn, request);
      check(response.errorCode ?? ERROR_CODE.NONE);
      for (const { resultsByPartition } of response.resultsByTransaction[0]?.topicResults ?? [])
        for (const { partitionErrorCode } of resultsByPartition) check(partitionErrorCode);
    });
  }

  async #send(
    producer: TransactionProducer,
    sequences: Map<string, number>,
    records: readonly OutgoingRecord[],
    onWritten: OnWritten | undefined,
  ): Promise<void> {
    const image = this.#host.image();
    const writes = new Map<string, PartitionWrite>();
    for (const record of records) {
      const partition = route(image, record, this.#turn++);
      if (typeof partition !== 'number')
        throw new UndeliverableRecords(
          partition,
          records.filter((each) => typeof route(image, each, 0) !== 'number'),
        );
      const topic = image.topicByName(record.topic) as TopicImage;
      const key = `${topic.id} ${partition}`;
      const write = writes.get(key);
      if (write) write.records.push(record);
      else writes.set(key, { topic, partition, records: [record] });
    }
    if (isTimeGuessed(this.#host.clock)) throw new KafkaError('NOT_ENOUGH_REPLICAS', TIME_NOT_AGREED);
    const written = Array.from(writes, async ([key, write]) => {
      const baseSequence = sequences.get(key) ?? 0;
      sequences.set(key, baseSequence + write.records.length);
      const timestamp = Math.floor(this.#host.clock.wallMs());
      for (const batch of transactionalBatches(
        write.records,
        write.topic,
        { ...producer, baseSequence },
        timestamp,
      )) {
        const baseOffset = await this.#retry(() => this.#produce(write, batch.bytes, batch.records));
        onWritten?.(batch.records, write.topic.id, baseOffset);
      }
    });
    // Wait for all partitions, so that no write is still being retried when the transaction ends.
    for (const outcome of await Promise.allSettled(written))
      if (outcome.status === 'rejected') throw outcome.reason;
  }

  async #produce(
    write: PartitionWrite,
    batch: Uint8Array,
    records: readonly OutgoingRecord[],
  ): Promise<number> {
    const { topic, partition } = write;
    const current = this.#host.image().topics.get(topic.id);
    // Waiting for the partition would hold up the transaction's other partitions.
    if (!current || !isWritable(current, partition))
      throw new UndeliverableRecords(notWritable(`${topic.name}-${partition}`), write.records);
    const result = await this.#host.leaders.produce(topic.id, partition, batch, this.#transactionalId);
    if (result.errorCode === ERROR_CODE.NONE) return result.baseOffset;
    const error = errorFor(result.errorCode, result.errorMessage);
    if (error.code === 'KAFKA_STORAGE_ERROR') throw new UndeliverableRecords(error, write.records);
    if (!REJECTIONS.has(error.code)) throw error;
    const named = result.recordErrors?.flatMap(({ batchIndex }) => records[batchIndex] ?? []) ?? [];
    throw new UndeliverableRecords(error, named.length > 0 ? named : records);
  }

  #retry<T>(attempt: () => Promise<T>): Promise<T> {
    return this.#host.leaders.retry(attempt, {
      forMs: RETRY_FOR_MS,
      isFinal: (error) => this.#isClosed || error instanceof UndeliverableRecords,
    });
  }
}

function check(errorCode: number): void {
  if (errorCode !== ERROR_CODE.NONE) throw errorFor(errorCode);
}
