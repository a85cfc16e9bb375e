/** Sends rejected records to the dead-letter topic, exactly once. */

import type { Consumer, Odradek, ProducerRecord, TransactionalProducer } from '../../client/node.ts';
import { lineageOf } from '../../core/client/cluster/lineage.ts';
import { ensureTopic } from '../../core/client/ensure-topic.ts';
import { hasCode, sendFitted } from '../../core/client/fitted-send.ts';
import { DEAD_LETTERS_PREFIX } from '../../core/client/sink-commits.ts';
import { nodeRandom } from '../../core/platform/crypto/random.ts';
import type { Logger, Meter } from '../../core/platform/ports.ts';
import { withErrorFitted } from '../../core/protocol/topics/dead-letter-size.ts';
import { REASON_HEADER, shortened } from '../runtime/records.ts';
import { SINK_METRICS } from './metrics.ts';
import type { RejectedRecord, SinkPartition } from './store.ts';

/**
 * The timeout for closing the dead-letter producer. A timeout loses nothing: if a transaction has not
 * committed, neither has its source offset, so the rejected records are read again.
 */
const CLOSE_MS = 5_000;
/**
 * `max.message.bytes` of a new dead-letter topic. It equals the default request size limit, so records of any
 * topic fit.
 */
const MESSAGE_BYTES_MAX = 104_857_600;
/** Produce errors that a retry of the same record cannot fix. */
const REJECTIONS: readonly unknown[] = [
  'MESSAGE_TOO_LARGE',
  'RECORD_LIST_TOO_LARGE',
  'INVALID_RECORD',
  'INVALID_TIMESTAMP',
];

/**
 * The forms in which a record can be sent to the dead-letter topic: complete, without its original timestamp,
 * or as only a reference to the source record. If the topic rejects one form even with a
 * shortened reason, the sink tries the next.
 */
const FORMS = ['whole', 'without-timestamp', 'reference'] as const;
type Form = (typeof FORMS)[number];

interface Ports {
  readonly client: Odradek;
  readonly logger: Logger;
  readonly meter: Meter;
}

type BytesConsumer = Consumer<Uint8Array, Uint8Array>;
type TextOrBytes = string | Uint8Array;

export class DeadLetters {
  readonly #ports: Ports;
  readonly #consumer: BytesConsumer;
  readonly #topic: string;
  /**
   * The transactional id of the dead-letter producer, chosen at random once per process. It need not survive
   * a restart, because the consumer group fences zombies (KIP-447). A replacement producer within the process
   * reuses the id, which makes the coordinator complete or abort the transaction that its predecessor left
   * unfinished.
   */
  readonly #transactionalId: string;
  #producer: Promise<TransactionalProducer<TextOrBytes, TextOrBytes>> | undefined;
  /** Serializes transactions, because a producer can have only one open. */
  #last: Promise<unknown> = Promise.resolve();

  constructor(ports: Ports, consumer: BytesConsumer, topic: string) {
    this.#ports = ports;
    this.#consumer = consumer;
    this.#topic = topic;
    this.#transactionalId = `${topic}-${Buffer.from(nodeRandom.bytes(8)).toString('hex')}`;
  }

  /** Produces the dead letters and commits the offset `next`, with `metadata`, in one transaction. */
  send(
    partition: SinkPartition,
    rejected: readonly RejectedRecord[],
    next: number,
    metadata: string,
  ): Promise<void> {
    const sent = this.#last.then(() => this.#send(partition, rejected, next, metadata));
    this.#last = sent.catch(() => {});
    return sent;
  }

  /** True if the topic may have lost letters in the restore or promotion at this time. */
  async mayHaveLost(restoredMs: number): Promise<boolean> {
    const { client } = this.#ports;
    const topic = (await client.admin().listTopics()).find(({ name }) => name === this.#topic);
    if (!topic) return true;
    return (await lineageOf(client.internalCluster(), topic.name, topic.topicId)).restoredMs >= restoredMs;
  }

  async #send(
    partition: SinkPartition,
    rejected: readonly RejectedRecord[],
    next: number,
    metadata: string,
  ): Promise<void> {
    for (const form of FORMS) {
      try {
        const send = (bytesMax = Number.POSITIVE_INFINITY) =>
          this.#transact(
            partition,
            rejected,
            (record) => this.#letter(record, form, bytesMax),
            next,
            metadata,
          );
        await (rejected.length === 1 ? sendFitted(this.#ports.client.admin(), this.#topic, send) : send());
        if (form === 'reference') this.#reportOmitted(rejected);
        return;
      } catch (error) {
        if (!hasCode(error, REJECTIONS) || form === 'reference') throw error;
      }
      if (rejected.length === 1) continue;
      // The dead-letter topic rejected the batch, but the error does not identify the record. Send each half
      // separately to isolate it, so that only that record has to be sent without its timestamp or content.
      const later = rejected.slice(rejected.length >> 1);
      await this.#send(
        partition,
        rejected.slice(0, -later.length),
        later[0]?.source.offset ?? next,
        metadata,
      );
      return this.#send(partition, later, next, metadata);
    }
  }

  #reportOmitted(rejected: readonly RejectedRecord[]): void {
    for (const { topic, partition, offset } of rejected.map(({ source }) => source)) {
      this.#ports.meter.counter(SINK_METRICS.omitted, topic).add();
      this.#ports.logger.warn(
        { topic, partition, offset, deadLetterTopic: this.#topic },
        'The dead-letter topic rejected the record, so its dead letter only names it; check max.message.bytes',
      );
    }
  }

  async #transact(
    partition: SinkPartition,
    rejected: readonly RejectedRecord[],
    letterOf: (record: RejectedRecord) => ProducerRecord<TextOrBytes, TextOrBytes>,
    next: number,
    metadata: string,
  ): Promise<void> {
    this.#producer ??= this.#open();
    try {
      const producer = await this.#producer;
      await producer.transaction(async (tx) => {
        // An earlier attempt may have committed its transaction even though the response was lost. Check the
        // group's committed offset, so that the dead letters are not sent twice.
        const [committed] = await this.#consumer.committed([partition]);
        if (committed && committed.offset >= next) return;
        // A rejected batch is split in half, so an earlier attempt may have committed only part of it. Send
        // only the records from the committed offset onward.
        const unsent = rejected.filter(({ source }) => source.offset >= (committed?.offset ?? 0));
        await tx.sendMany(unsent.map(letterOf));
        const consumed = this.#consumer.consumed();
        const commits = consumed.commits
          .filter(
            (commit) => commit.topicId === partition.topicId && commit.partition === partition.partition,
          )
          .map((commit) => ({ ...commit, offset: next, leaderEpoch: -1, metadata }));
        await tx.sendOffsets({ consumed: () => ({ ...consumed, commits }) });
      });
    } catch (error) {
      await this.close();
      throw error;
    }
  }

  async close(): Promise<void> {
    const producer = this.#producer;
    this.#producer = undefined;
    await producer?.then((opened) => opened.close({ timeoutMs: CLOSE_MS })).catch(() => {});
  }

  async #open(): Promise<TransactionalProducer<TextOrBytes, TextOrBytes>> {
    const { client } = this.#ports;
    const configs = { 'cleanup.policy': 'delete', 'max.message.bytes': MESSAGE_BYTES_MAX };
    await ensureTopic(client, this.#topic, 'toWrite', configs);
    return client.producer({ transactionalId: this.#transactionalId });
  }

  /** Builds a dead letter with the same headers as Kafka Connect's, so that existing tools can read it. */
  #letter({ source, reason }: RejectedRecord, form: Form, bytesMax: number) {
    const { key, value, timestamp, topic, partition, offset } = source;
    const context = {
      topic,
      partition: String(partition),
      offset: String(offset),
      'exception.message': shortened(reason),
    };
    const headers = Object.entries(context).map(([name, text]) => ({
      key: `__connect.errors.${name}`,
      value: Buffer.from(text),
    }));
    if (form === 'reference') {
      const location = Buffer.from(`${topic}-${partition} at offset ${offset}`);
      const omitted = { key: '__connect.errors.omitted', value: Buffer.from('true') };
      const reference = {
        topic: this.#topic,
        key: location,
        value: location,
        headers: [...headers, omitted],
      };
      return withErrorFitted(reference, bytesMax, [REASON_HEADER]);
    }
    const copy = { topic: this.#topic, key, value, headers: [...source.headers, ...headers] };
    const letter = withErrorFitted(copy, bytesMax, [REASON_HEADER]);
    return form === 'whole' && timestamp >= 0 ? { ...letter, timestamp } : letter;
  }
}

/**
 * Returns the offset metadata to commit with dead letters. Some destinations store their own resume offset
 * (`position`), which dead letters do not advance, so resuming there would send them again. The metadata
 * therefore records `position`. If it is still the same when the partition is next assigned, the sink resumes
 * at the group's offset instead.
 */
export const markOf = (position: number | undefined): string | null =>
  position === undefined ? null : DEAD_LETTERS_PREFIX + position;
