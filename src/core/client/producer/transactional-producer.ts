/** The transactional producer, which performs the I/O for the state machine in `transaction-core.ts`. */

import { asError } from '../../platform/as-error.ts';
import { type CloseOptions, closeWithin, warnUnconfirmed } from '../close-limit.ts';
import type { Cluster } from '../cluster/cluster.ts';
import type { Consumed } from '../consumer/offset-committer.ts';
import type { PartitionOffset } from '../consumer/options.ts';
import { ClientError, closedError } from '../errors.ts';
import type { TextOrBytes } from '../serde.ts';
import {
  type Abortable,
  abortable,
  atMostUntil,
  bounded,
  type CallOptions,
  untilAborted,
} from '../waiting.ts';
import type { Delivery } from './accumulator.ts';
import { type ProducerLimits, type ProducerOptions, producerSettings } from './options.ts';
import { Producer, type SendOptions } from './producer.ts';
import type { ProducerRecord, RecordMetadata } from './record.ts';
import { type ProducerIdentity, TransactionCore, type TransactionStep } from './transaction-core.ts';
import { TransactionInputs } from './transaction-inputs.ts';
import { clusterResetError, TransactionRequests } from './transaction-requests.ts';

/** The producer methods available to the callback of `transaction`. They fail with `INVALID_STATE` once it has ended. */
export type Transaction<K = TextOrBytes, V = TextOrBytes> = Pick<
  TransactionalProducer<K, V>,
  'ready' | 'send' | 'sendMany' | 'sendOffsets' | 'acknowledge'
>;

/** A `Consumer`, as the argument of `sendOffsets`. */
export interface OffsetSource {
  /** @internal */
  consumed(offsets?: readonly PartitionOffset[], transaction?: TransactionInputs): Consumed;
}

const IN_DOUBT = ['TRANSACTION_UNFINISHED', 'TRANSACTION_OUTCOME_UNKNOWN'];

/** @internal Identifies an open transaction in requests. */
export interface OpenTransaction extends ProducerIdentity {
  readonly transactionalId: string;
}

/** @internal A job or share record that a transaction acknowledges. */
export interface TransactionParticipant {
  /** Sends the acknowledgement, just before the commit. A rejection fails the transaction. */
  prepare(transaction: OpenTransaction): Promise<void>;
  /** Called once, with an error unless the transaction is known to have committed. */
  onEnd(error?: Error): void;
}

/** @internal The method of a job or share record that returns its `TransactionParticipant`. */
export const ENLIST: unique symbol = Symbol('enlist');

/**
 * A producer that writes records and consumer offsets atomically, for exactly-once processing. Create one
 * with `client.producer({ transactionalId })`. It runs one transaction at a time.
 *
 * ```ts
 * await producer.transaction(async (tx) => {
 *   await tx.send({ topic: 'payments', value: payment });
 *   await tx.sendOffsets(consumer);
 * });
 * ```
 *
 * An abort undoes the polls of its transaction, so the consumer returns those records again. The option `transaction`
 * of `consumer.run` also handles the errors for you.
 *
 * After `TRANSACTION_FAILED`, abort the transaction. After `TRANSACTION_UNFINISHED`, repeat the call. After
 * `TRANSACTION_FENCED`, create a new producer. After `TRANSACTION_OUTCOME_UNKNOWN`, call `abort`, and find out
 * whether the transaction committed before you repeat it.
 */
export class TransactionalProducer<K = TextOrBytes, V = TextOrBytes> extends Producer<K, V> {
  /** @internal False for the producers of streams and workers, whose input is processed again after an abort. */
  warnsOfAbort = false;
  readonly #cluster: Cluster;
  readonly #limits: ProducerLimits;
  readonly #transactionalId: string;
  readonly #core: TransactionCore;
  readonly #requests: TransactionRequests;
  readonly #inputs: TransactionInputs;
  /** The time (monotonic) at which the current transaction began. */
  #begunAtMs = 0;
  /** Resolves once the offsets and acknowledgements that were sent so far are stored or have failed. */
  #offsets: Promise<void> = Promise.resolve();
  /** Resolves once the latest call of `begin`, `commit` or `abort` has ended. */
  #call: Promise<void> = Promise.resolve();
  readonly #participants: TransactionParticipant[] = [];
  /** Set until a failed `transaction` has aborted and its callback has returned, which must not write to the next one. */
  #unwinding: Promise<void> | undefined;
  #closing: Promise<void> | undefined;

  /** @internal Use `client.producer()`. */
  constructor(cluster: Cluster, options: ProducerOptions<K, V>) {
    super(cluster, options);
    const { transactionalId, limits } = producerSettings(options);
    this.#cluster = cluster;
    this.#limits = limits;
    this.#transactionalId = transactionalId ?? '';
    this.#inputs = new TransactionInputs(cluster);
    const { clock } = cluster.runtime.realTime;
    this.#core = new TransactionCore(this.#transactionalId, () =>
      clock.monotonicMs() - this.#begunAtMs >= limits.transactionTimeoutMs
        ? `the transaction was open for longer than ${limits.transactionTimeoutMs} ms (transactionTimeoutMs)`
        : undefined,
    );
    this.#requests = new TransactionRequests(cluster, this.#transactionalId, limits);
  }

  /**
   * Calls `run` in a new transaction, commits, and returns the result of `run`. If `run` throws or any send
   * fails, even one that was not awaited, it aborts the transaction and throws. It also throws the errors of
   * `begin` and `commit`. If `timeoutMs` or `signal` ends the call during `run`, the transaction is aborted, and the
   * next one begins once `run` has returned.
   */
  transaction<T>(run: (tx: Transaction<K, V>) => T | Promise<T>, options?: CallOptions): Promise<T> {
    return this.#limited(options, async (signal) => {
      await this.begin({ signal });
      const handle = new TransactionHandle(this);
      const running = (async () => this.#inputs.call(() => run(handle.tx)))();
      try {
        const result = await abortable(running, signal).finally(() => handle.end());
        await this.commit({ signal });
        return result;
      } catch (error) {
        if (signal?.aborted) this.#inputs.onInterrupted(running);
        // Throw the original error even if the abort fails. The next transaction repeats an unconfirmed abort.
        this.#unwinding = Promise.allSettled([running, this.#core.allows('abort') && this.abort()]).then(
          () => {
            this.#unwinding = undefined;
            // The callback may have read more input since the abort.
            const isReplaced = signal?.aborted && this.#inputs.onOutlived();
            if (!isReplaced && !this.#core.allows('commit')) this.#onAborted();
          },
        );
        await untilAborted(this.#unwinding, signal);
        throw this.#core.explain(error);
      }
    });
  }

  /**
   * Begins a transaction (Kafka: `initTransactions` and `beginTransaction`). The first call fences any
   * previous producer with the same `transactionalId` and aborts its open transaction.
   *
   * @throws ClientError `INVALID_STATE` if a transaction is in progress, `TRANSACTION_FENCED` or `CLOSED`
   */
  begin(options?: CallOptions): Promise<void> {
    return this.#limited(options, async (signal) => {
      if (this.#unwinding)
        await abortable(this.#unwinding, signal).catch((error: unknown) => {
          // The application may have read the input before it began.
          this.#onAborted();
          throw error;
        });
      if (this.#closing) throw closedError('producer');
      const isRepeated = !this.#core.allows('begin') && !this.#core.isFenced;
      try {
        this.#core.begin();
        this.#inputs.onBegin();
        await this.#execute(signal);
      } catch (error) {
        // The application may have read the input before it began.
        if (!isRepeated) this.#onAborted();
        throw error;
      }
      this.#begunAtMs = this.#cluster.runtime.realTime.clock.monotonicMs();
    });
  }

  /**
   * Flushes the transaction's records and commits it (Kafka: `commitTransaction`). `timeoutMs` and `signal` end the
   * call with `TRANSACTION_FAILED` during the flush, and with `TRANSACTION_UNFINISHED` after it.
   *
   * @throws ClientError `TRANSACTION_FAILED` if a send failed, `TRANSACTION_UNFINISHED` if the outcome is
   * unknown after `maxBlockMs`, `TRANSACTION_OUTCOME_UNKNOWN` if the cluster was recovered, restored or replaced
   * before it confirmed the commit, `TRANSACTION_FENCED`, or `INVALID_STATE` if no transaction is open
   */
  commit(options?: CallOptions): Promise<void> {
    return this.#limited(options, async (signal) => {
      if (this.#core.allows('send')) this.#prepareParticipants();
      this.#core.commit();
      const participants = this.#participants.splice(0);
      try {
        await this.#execute(signal);
      } catch (error) {
        for (const each of participants) each.onEnd(asError(error));
        if (IN_DOUBT.includes(Object(error).code)) this.#inputs.onEnd('unknown');
        if (!this.#core.allows('commit')) this.#onAborted();
        throw error;
      }
      this.#inputs.onEnd('committed');
      for (const each of participants) each.onEnd();
    });
  }

  /**
   * Aborts the transaction and fails its pending records (Kafka: `abortTransaction`).
   *
   * @throws ClientError `TRANSACTION_UNFINISHED` if the outcome is unknown after `maxBlockMs`, `timeoutMs` or `signal`,
   * `TRANSACTION_FENCED`, or `INVALID_STATE` if no transaction is open
   */
  abort(options?: CallOptions): Promise<void> {
    return this.#limited(options, async (signal) => {
      if (this.#core.isFenced || this.#core.allows('abort')) this.#onAborted();
      this.#core.abort();
      this.#dropParticipants(new ClientError('ABORTED', 'the transaction was aborted'));
      await this.#execute(signal);
    });
  }

  /**
   * Sends a record in the open transaction, with the results and errors of `Producer.send`. A failed send
   * also fails the transaction. Rejects with `INVALID_STATE` if no transaction is open.
   */
  override send(record: ProducerRecord<K, V>, options: SendOptions = {}): Promise<RecordMetadata> {
    return this.#add(() => super.send(record, options));
  }

  /**
   * Sends several records in the open transaction, with the results and errors of `Producer.sendMany`. Any
   * failed record also fails the transaction. Rejects with `INVALID_STATE` if no transaction is open.
   */
  override sendMany(
    records: readonly ProducerRecord<K, V>[],
    options: SendOptions = {},
  ): Promise<RecordMetadata[]> {
    return this.#add(() => super.sendMany(records, options), records?.length === 0);
  }

  /** @internal Sends a record without a promise. The caller must flush, and not commit if `delivery` has failed. */
  write(record: ProducerRecord<K, V>, timestamp: number, delivery: Delivery): void {
    this.#core.add();
    this.accept(record, timestamp, delivery, 0);
  }

  /**
   * Adds the consumer's current positions to the transaction, so that they are committed with it (Kafka:
   * `sendOffsetsToTransaction`). If the consumer has lost its partitions to another member, the call and the
   * transaction fail. Pass `offsets` to commit those instead, for example after processing part of a poll.
   *
   * @throws ClientError `INVALID_STATE` unless the consumer has a `group` and `autoCommit: false`, or if one of
   * `offsets` is invalid or belongs to a partition that is not assigned
   */
  sendOffsets(
    consumer: OffsetSource,
    offsets?: readonly PartitionOffset[],
    options?: CallOptions,
  ): Promise<void> {
    const before = this.#offsets;
    const send = async ({ signal }: Abortable) => {
      const consumed = consumer.consumed(offsets, this.#inputs);
      if (consumed.commits.length === 0) return;
      this.#core.add();
      // Send offset commits one at a time, so that a retry cannot overwrite a later commit.
      await before;
      await this.#requests.commitOffsets(this.#core.producer, consumed, signal);
    };
    const sent = this.#add(() => bounded(this.#cluster, options, send), true);
    this.#offsets = before.then(() => sent).catch(() => {});
    return sent;
  }

  /**
   * Acknowledges a job, or accepts a share consumer's record, if and only if the transaction commits. The commit
   * fails if the lock has been lost by then.
   *
   * @throws ClientError `LOCK_LOST`, or `INVALID_STATE` if it is already acknowledged or no transaction is open
   */
  acknowledge(jobOrRecord: PartitionOffset): void {
    const enlist = (jobOrRecord as { [ENLIST]?: () => TransactionParticipant } | undefined)?.[ENLIST];
    if (enlist === undefined)
      throw new ClientError('INVALID_STATE', 'acknowledge: pass the job or share record itself, not a copy');
    this.#core.add(true);
    this.#participants.push(enlist.call(jobOrRecord));
  }

  #onAborted(): void {
    this.#inputs.onEnd(this.#core.isFenced ? 'fenced' : 'aborted');
  }

  #prepareParticipants(): void {
    if (this.#participants.length === 0) return;
    const { producerId, producerEpoch } = this.#core.producer;
    const transaction = { transactionalId: this.#transactionalId, producerId, producerEpoch };
    if (this.#closing) throw closedError('producer');
    const prepared = this.#participants.map((each) => this.#add(() => each.prepare(transaction)));
    this.#offsets = Promise.allSettled([this.#offsets, ...prepared]).then(() => {});
  }

  #dropParticipants(error: Error): void {
    for (const each of this.#participants.splice(0)) each.onEnd(error);
  }

  /** Aborts the transaction if one is open, and closes the producer. Repeated calls return the same promise. */
  override close(options: CloseOptions = {}): Promise<void> {
    this.#closing ??= closeWithin(this.#cluster, options, (signal) =>
      this.#abortAndClose({ ...options, signal }),
    );
    return this.#closing;
  }

  async #abortAndClose(options: CloseOptions): Promise<void> {
    const { runtime } = this.#cluster;
    const { timeoutMs = this.#limits.deliveryTimeoutMs, signal } = options;
    const deadlineMs = runtime.clock.monotonicMs() + timeoutMs;
    const ended = this.#call.then(() => {
      if (!this.#core.allows('abort')) return undefined;
      if (this.warnsOfAbort) this.#cluster.warnOnce('producer: closing aborts the open transaction');
      return this.abort().catch(() => {});
    });
    await atMostUntil(runtime, deadlineMs, ended, signal);
    if (this.warnsOfAbort && this.#core.isUnfinished) {
      const transactionalId = this.#transactionalId;
      warnUnconfirmed(
        this.#cluster,
        { transactionalId },
        `the outcome of the transaction of ${transactionalId}`,
      );
    }
    await super.close({ timeoutMs: Math.max(0, deadlineMs - runtime.clock.monotonicMs()), signal });
  }

  /** @internal */
  protected override onClusterReset(): void {
    const error = clusterResetError();
    this.#core.onClusterReset(error);
    this.discard(error);
    super.onClusterReset();
  }

  /** Runs a send or offset commit within the transaction, and fails the transaction if it fails. */
  #add<T>(send: () => Promise<T>, isEmpty = false): Promise<T> {
    try {
      if (this.#closing) throw closedError('producer');
      this.#core.add(isEmpty);
    } catch (error) {
      const rejected = Promise.reject(error);
      // Avoid an unhandled rejection: the application need not await this send, because `commit` reports the
      // failure.
      if (this.#core.allows('abort')) rejected.catch(() => {});
      return rejected;
    }
    const sent = send();
    // Fail the transaction if this send fails. `commit` first waits for `flush`, and this handler runs before
    // `flush` resolves, so a transaction with a failed send is never committed.
    sent.catch((error: unknown) => {
      if (!this.#core.fail(error)) return;
      if (this.#core.isFenced) this.#onAborted();
      this.discard(asError(error));
      this.#dropParticipants(asError(error));
    });
    return sent;
  }

  /** Like `bounded`, but `work` ends at once by itself, with an error that gives the state of the transaction. */
  async #limited<T>(
    options: CallOptions | undefined,
    work: (signal?: AbortSignal) => Promise<T>,
  ): Promise<T> {
    let call: Promise<T> | undefined;
    try {
      return await bounded(this.#cluster, options, ({ signal }) => (call = work(signal)));
    } catch (error) {
      if (!call) throw error;
      return await call.catch((own) => Promise.reject(own?.code === 'ABORTED' ? error : own));
    }
  }

  #execute(signal: AbortSignal | undefined): Promise<void> {
    const call = this.#runSteps(signal);
    this.#call = call.catch(() => {});
    return call;
  }

  async #runSteps(signal: AbortSignal | undefined): Promise<void> {
    for (let step = this.#core.next(); step !== undefined; step = this.#core.next()) {
      try {
        const producer = await abortable(this.#runStep(step, signal), signal);
        if (producer !== undefined) this.setProducerId(producer);
        this.#core.done(step, producer);
      } catch (thrown) {
        const error = signal?.reason ?? thrown;
        if (signal?.aborted) this.#core.unconfirmed(step);
        // Only the limit of the call interrupts a flush. No commit was requested, so the transaction can be aborted.
        if (step === 'flush') {
          if (this.#core.fail(error)) this.discard(asError(error));
          continue;
        }
        // The cluster was restored or replaced during this step. Ignore the error, because the transaction
        // state machine has already handled the reset.
        if (this.#core.isStale && step !== 'initialize') continue;
        const transactionalId = this.#transactionalId;
        this.#cluster.runtime.logger.warn({ transactionalId, step, err: error }, 'A transaction step failed');
        throw this.#core.rejected(step, error);
      }
    }
  }

  /** Executes one transaction step. Returns the new producer id and epoch if the coordinator issued them. */
  async #runStep(
    step: TransactionStep,
    signal: AbortSignal | undefined,
  ): Promise<ProducerIdentity | undefined> {
    if (step === 'initialize') return this.#requests.initialize(signal);
    if (step === 'abort') this.discard(new ClientError('ABORTED', 'the transaction was aborted'));
    if (step === 'flush') await this.flush();
    await this.#offsets;
    if (step === 'flush') return undefined;
    return this.#requests.end(this.#core.producer, step === 'commit', signal, () =>
      this.#core.unconfirmed(step),
    );
  }
}

/** The `tx` of one callback. It ends with that callback, so that a late call cannot join the next transaction. */
class TransactionHandle<K, V> {
  readonly tx: Transaction<K, V>;
  #isOpen = true;

  constructor(producer: Transaction<K, V>) {
    const ended = () =>
      new ClientError('INVALID_STATE', 'the transaction has ended; await every call inside its callback');
    const whileOpen = <T>(call: () => Promise<T>) => (this.#isOpen ? call() : Promise.reject(ended()));
    this.tx = {
      ready: (...args) => whileOpen(() => producer.ready(...args)),
      send: (...args) => whileOpen(() => producer.send(...args)),
      sendMany: (...args) => whileOpen(() => producer.sendMany(...args)),
      sendOffsets: (...args) => whileOpen(() => producer.sendOffsets(...args)),
      acknowledge: (job) => {
        if (!this.#isOpen) throw ended();
        producer.acknowledge(job);
      },
    };
  }

  end(): void {
    this.#isOpen = false;
  }
}
