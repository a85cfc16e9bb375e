/** The producer of transactions: a shell around `transaction-core.ts`. */

import { asError } from '../../platform/as-error.ts';
import type { Cluster } from '../cluster/cluster.ts';
import type { Consumer } from '../consumer/consumer.ts';
import { ClientError, closedError } from '../errors.ts';
import type { TextOrBytes } from '../serde.ts';
import { type Abortable, atMostUntil } from '../waiting.ts';
import { type ProducerLimits, type ProducerOptions, producerSettings } from './options.ts';
import { Producer } from './producer.ts';
import type { ProducerRecord, RecordMetadata } from './record.ts';
import { type ProducerIdentity, TransactionCore, type TransactionStep } from './transaction-core.ts';
import { clusterResetError, TransactionRequests } from './transaction-requests.ts';

/** The part of a producer that may be used within `transaction`. */
export type Transaction<K = TextOrBytes, V = TextOrBytes> = Pick<
  TransactionalProducer<K, V>,
  'ready' | 'send' | 'sendMany' | 'sendOffsets'
>;

/**
 * Sends records that count together or not at all, with the positions of the consumer that they came from.
 * `client.producer({ transactionalId })` makes one, which has one transaction at a time:
 *
 *     await producer.transaction(async (tx) => {
 *       await tx.send({ topic: 'payments', value: payment });
 *       await tx.sendOffsets(consumer);
 *     });
 *
 * Errors say what to do: `TRANSACTION_FAILED` to abort, `TRANSACTION_UNFINISHED` to repeat the call, and
 * `TRANSACTION_FENCED` to start anew with another producer.
 */
export class TransactionalProducer<K = TextOrBytes, V = TextOrBytes> extends Producer<K, V> {
  readonly #cluster: Cluster;
  readonly #limits: ProducerLimits;
  readonly #transactionalId: string;
  readonly #core: TransactionCore;
  readonly #requests: TransactionRequests;
  /** Resolves once the offsets that were sent so far are stored or have failed. */
  #offsets: Promise<void> = Promise.resolve();
  /** Resolves once the latest call of `begin`, `commit` or `abort` has ended. */
  #call: Promise<void> = Promise.resolve();
  #isClosing = false;

  constructor(cluster: Cluster, options: ProducerOptions<K, V>) {
    super(cluster, options);
    const { transactionalId, limits } = producerSettings(options);
    this.#cluster = cluster;
    this.#limits = limits;
    this.#transactionalId = transactionalId ?? '';
    this.#core = new TransactionCore(this.#transactionalId);
    this.#requests = new TransactionRequests(cluster, this.#transactionalId, limits);
  }

  /**
   * Runs `run` in a transaction and commits it, then returns what `run` returned. When anything fails, also a send
   * that was not awaited, it aborts and throws the error.
   */
  async transaction<T>(run: (tx: Transaction<K, V>) => T | Promise<T>): Promise<T> {
    await this.begin();
    try {
      const result = await run(this);
      await this.commit();
      return result;
    } catch (error) {
      // If the abort has no answer, the next transaction repeats it first. The first error is the one to tell.
      if (this.#core.allows('abort')) await this.abort().catch(() => {});
      throw error;
    }
  }

  /**
   * Begins a transaction. The first one takes the place of an earlier producer with the same `transactionalId`, and
   * aborts what that left open.
   */
  async begin(): Promise<void> {
    if (this.#isClosing) throw closedError('producer');
    this.#core.begin();
    await this.#carryOut();
  }

  /**
   * Commits the transaction once all of its records are written. Fails with `TRANSACTION_FAILED` when one of them was
   * not.
   */
  async commit(): Promise<void> {
    this.#core.commit();
    await this.#carryOut();
  }

  /** Aborts the transaction. Its records that are not sent yet are given up. */
  async abort(): Promise<void> {
    this.#core.abort();
    await this.#carryOut();
  }

  override send(record: ProducerRecord<K, V>, options: Abortable = {}): Promise<RecordMetadata> {
    return this.#add(() => super.send(record, options));
  }

  override sendMany(
    records: readonly ProducerRecord<K, V>[],
    options: Abortable = {},
  ): Promise<RecordMetadata[]> {
    return this.#add(() => super.sendMany(records, options), records?.length === 0);
  }

  /**
   * Lets the transaction commit the positions of a consumer: behind every record that it has handed out so far. The
   * consumer needs a group and `autoCommit: false`. If the group has given its partitions to another member, this
   * fails, and the transaction with it.
   */
  sendOffsets(consumer: Pick<Consumer, 'consumed'>): Promise<void> {
    const before = this.#offsets;
    const sent = this.#add(async () => {
      const consumed = consumer.consumed();
      if (consumed.commits.length === 0) return;
      this.#core.add();
      // In turn, so that a repeated request cannot undo a later one.
      await before;
      await this.#requests.commitOffsets(this.#core.producer, consumed);
    }, true);
    this.#offsets = before.then(() => sent).catch(() => {});
    return sent;
  }

  /** Aborts the transaction if one is open, and closes the producer. */
  override async close(options: { readonly timeoutMs?: number } = {}): Promise<void> {
    this.#isClosing = true;
    const { runtime } = this.#cluster;
    const { timeoutMs = this.#limits.deliveryTimeoutMs } = options;
    const ended = this.#call.then(() =>
      this.#core.allows('abort') ? this.abort().catch(() => {}) : undefined,
    );
    await atMostUntil(runtime, runtime.clock.monotonicMs() + timeoutMs, ended);
    await super.close(options);
  }

  /** @internal */
  protected override onClusterReset(): void {
    const error = clusterResetError();
    this.#core.onClusterReset(error);
    this.discard(error);
    super.onClusterReset();
  }

  /** Adds something to the transaction, which fails if that does. */
  #add<T>(send: () => Promise<T>, isEmpty = false): Promise<T> {
    try {
      if (this.#isClosing) throw closedError('producer');
      this.#core.add(isEmpty);
    } catch (error) {
      const refused = Promise.reject(error);
      // Nobody has to await a send of a failed transaction, because its commit fails as well.
      if (this.#core.allows('abort')) refused.catch(() => {});
      return refused;
    }
    const sent = send();
    // This comes before `flush` resolves, so a commit cannot miss it.
    sent.catch((error: unknown) => {
      if (this.#core.fail(error)) this.discard(asError(error));
    });
    return sent;
  }

  #carryOut(): Promise<void> {
    const call = this.#takeSteps();
    this.#call = call.catch(() => {});
    return call;
  }

  async #takeSteps(): Promise<void> {
    for (let step = this.#core.next(); step !== undefined; step = this.#core.next()) {
      try {
        const producer = await this.#take(step);
        if (producer !== undefined) this.setProducerId(producer);
        this.#core.done(step, producer);
      } catch (error) {
        // The core has decided already how the call goes on.
        if (this.#core.isStale && step !== 'initialize') continue;
        const transactionalId = this.#transactionalId;
        this.#cluster.runtime.logger.warn(
          { transactionalId, step, err: error },
          'A transaction cannot go on',
        );
        throw this.#core.refused(step, error);
      }
    }
  }

  /** Returns the identity for the next transaction, if the step brings one. */
  async #take(step: TransactionStep): Promise<ProducerIdentity | undefined> {
    if (step === 'initialize') return this.#requests.initialize();
    if (step === 'abort') this.discard(new ClientError('ABORTED', 'the transaction was aborted'));
    if (step === 'flush') await this.flush();
    await this.#offsets;
    return step === 'flush' ? undefined : this.#requests.end(this.#core.producer, step === 'commit');
  }
}
