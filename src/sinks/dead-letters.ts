/** Records that can never be stored go to a topic of their own, each of them once. */

import type { Consumer, Odradek, TransactionalProducer } from '../client/node.ts';
import { nodeRandom } from '../platform/crypto/random.ts';
import type { Logger, Meter } from '../platform/ports.ts';
import { SINK_METRICS } from './metrics.ts';
import type { RejectedRecord, SinkPartition } from './store.ts';

/** What it has not sent by then is sent again. */
const CLOSE_MS = 5_000;
/** A reason may quote a value of any size. */
const REASON_LENGTH_MAX = 1_000;
/** For a topic that the sink creates: the default limit of a request, so that it takes what any other topic took. */
const MESSAGE_BYTES_MAX = 104_857_600;
/** Errors with which a topic rejects a record, however often it is sent. */
const REJECTIONS: readonly unknown[] = [
  'MESSAGE_TOO_LARGE',
  'RECORD_LIST_TOO_LARGE',
  'INVALID_RECORD',
  'INVALID_TIMESTAMP',
];

/** How much of its record a dead letter has. Each form is tried if the topic rejects the one before. */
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
   * The group tells whether this member may still commit, so the name need not outlive the process (KIP-447). While that lives, the
   * same name ends a transaction whose outcome is not known.
   */
  readonly #transactionalId: string;
  #producer: Promise<TransactionalProducer<TextOrBytes, TextOrBytes>> | undefined;
  /** Resolves once the transaction before this one has ended: a producer has one at a time. */
  #last: Promise<unknown> = Promise.resolve();

  constructor(ports: Ports, consumer: BytesConsumer, topic: string) {
    this.#ports = ports;
    this.#consumer = consumer;
    this.#topic = topic;
    this.#transactionalId = `${topic}-${Buffer.from(nodeRandom.bytes(8)).toString('hex')}`;
  }

  /**
   * Sends the records and commits the offset behind them in one transaction, so that each gets there once. The `mark` goes with
   * that offset.
   */
  send(
    partition: SinkPartition,
    rejected: readonly RejectedRecord[],
    next: number,
    mark: string | null,
  ): Promise<void> {
    const sent = this.#last.then(() => this.#send(partition, rejected, next, mark));
    this.#last = sent.catch(() => {});
    return sent;
  }

  async #send(
    partition: SinkPartition,
    rejected: readonly RejectedRecord[],
    next: number,
    mark: string | null,
  ): Promise<void> {
    for (const form of FORMS) {
      try {
        await this.#transact(partition, rejected, form, next, mark);
        if (form === 'reference') this.#reportOmitted(rejected);
        return;
      } catch (error) {
        if (!isRejection(error) || form === 'reference') throw error;
      }
      if (rejected.length === 1) continue;
      // Only the record at fault may lose anything, so each half gets its own transaction.
      const later = rejected.slice(rejected.length >> 1);
      await this.#send(partition, rejected.slice(0, -later.length), later[0]?.source.offset ?? next, mark);
      return this.#send(partition, later, next, mark);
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
    form: Form,
    next: number,
    mark: string | null,
  ): Promise<void> {
    this.#producer ??= this.#open();
    try {
      const producer = await this.#producer;
      await producer.transaction(async (tx) => {
        // An attempt without an answer may have succeeded.
        const [committed] = await this.#consumer.committed([partition]);
        if (committed && committed.offset >= next) return;
        // It may also have sent the first half.
        const unsent = rejected.filter(({ source }) => source.offset >= (committed?.offset ?? 0));
        await tx.sendMany(unsent.map((record) => this.#letter(record, form)));
        const consumed = this.#consumer.consumed();
        const commits = consumed.commits
          .filter(
            (commit) => commit.topicId === partition.topicId && commit.partition === partition.partition,
          )
          .map((commit) => ({ ...commit, offset: next, leaderEpoch: -1, metadata: mark }));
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
    const configs = { 'max.message.bytes': MESSAGE_BYTES_MAX };
    await client.admin().createTopic({ name: this.#topic, configs, ifNotExists: true });
    return client.producer({ transactionalId: this.#transactionalId });
  }

  /** The headers are those of Kafka Connect's dead letters, which tools know. */
  #letter({ source, reason }: RejectedRecord, form: Form) {
    const { key, value, timestamp, topic, partition, offset } = source;
    const told = {
      topic,
      partition: String(partition),
      offset: String(offset),
      'exception.message': shortened(reason),
    };
    const headers = Object.entries(told).map(([name, text]) => ({
      key: `__connect.errors.${name}`,
      value: Buffer.from(text),
    }));
    if (form === 'reference') {
      const place = `${topic}-${partition} at offset ${offset}`;
      const omitted = { key: '__connect.errors.omitted', value: Buffer.from('true') };
      return { topic: this.#topic, key: place, value: place, headers: [...headers, omitted] };
    }
    const letter = { topic: this.#topic, key, value, headers: [...source.headers, ...headers] };
    return form === 'whole' && timestamp >= 0 ? { ...letter, timestamp } : letter;
  }
}

export const shortened = (reason: string): string =>
  reason.length > REASON_LENGTH_MAX ? `${reason.slice(0, REASON_LENGTH_MAX)}...` : reason;

const isRejection = (error: unknown): boolean =>
  error instanceof Error &&
  (('code' in error && REJECTIONS.includes(error.code)) || isRejection(error.cause));

/**
 * A store that keeps its own position knows nothing of the records that were rejected since. So the offset of the group that
 * follows them has this mark, and counts for as long as the store is still where it was.
 */
export const markOf = (position: number | undefined): string | null =>
  position === undefined ? null : `dead letters since ${position}`;
