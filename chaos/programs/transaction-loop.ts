/** The style that copies its input with `poll`, `producer.transaction` and `sendOffsets`. */

import type { TopicPartition, Transaction, TransactionalProducer } from '../../src/client/index.ts';
import { type AppConsumer, type AppRecord, dropsRest, type Handler, HandlerError } from './handler.ts';
import { type AppProcess, ignore } from './process.ts';
import type { TransactionStyle } from './program.ts';

export const TRANSACTION_TIMEOUT_MS = 5_000;
const POLL_MS = 400;
const RETRY_MS = 10;
/** A producer begins no transaction while an earlier callback hangs, so it is replaced after this many timeouts. */
const TIMEOUTS_MAX = 3;
/** The errors after which a producer cannot begin another transaction. */
const FATAL = [
  'TRANSACTION_FENCED',
  'TRANSACTION_UNFINISHED',
  'TRANSACTION_OUTCOME_UNKNOWN',
  'INVALID_STATE',
];
/** A plain commit would commit input without its output. */
const COMMITS = ['commit', 'commitOwn'] as const;

export class TransactionLoop {
  readonly #process: AppProcess;
  readonly #style: TransactionStyle;
  #producer: TransactionalProducer | undefined;
  #handler: Handler | undefined;
  /** The records that were polled before the next transaction. */
  #held: AppRecord[] = [];
  #timeouts = 0;
  /** The handles of the transactions that have failed, and the records that no commit has covered. */
  readonly #failed = new WeakSet<Transaction>();
  readonly #uncommitted = new Set<AppRecord>();

  constructor(process: AppProcess, style: TransactionStyle) {
    this.#process = process;
    this.#style = style;
  }

  /** Called by a rebalance listener. The client expects it to discard the records of these partitions. */
  onReleased(partitions: readonly TopicPartition[], discards: boolean): void {
    const isReleased = (record: AppRecord) =>
      partitions.some(({ partition }) => partition === record.partition);
    for (const record of discards ? this.#held.filter(isReleased) : [])
      this.#handler?.inputOf(record).skipWarnings.push(this.#process.warned('onRevoked has discarded'));
    if (discards) this.#held = this.#held.filter((record) => !isReleased(record));
    for (const record of this.#held.filter(isReleased))
      this.#handler
        ?.inputOf(record)
        .repeatWarnings.push(this.#process.warned('their output is committed twice'));
  }

  async run(consumer: AppConsumer, handler: Handler): Promise<void> {
    const { polls, pollsBefore, recovery } = this.#style;
    this.#handler = handler;
    this.#held = [];
    while (!consumer.closed) {
      for (let i = 0; pollsBefore && i < polls; i++) {
        const records = await consumer.poll(POLL_MS).catch(() => this.#process.sleep(RETRY_MS));
        this.#held.push(...(records ?? []));
      }
      let error = await this.#transact(consumer, handler);
      if (error instanceof HandlerError && pollsBefore && recovery === 'sameRecords')
        error = await this.#transact(consumer, handler, true);
      if (error instanceof HandlerError && recovery === 'keepRecords') continue;
      if (error) await this.#recover(consumer, handler, error);
      this.#held = [];
    }
  }

  /** Returns the error if the transaction has failed. */
  async #transact(consumer: AppConsumer, handler: Handler, isRepeat = false): Promise<Error | undefined> {
    const { polls, pollsBefore, startsLate, callTimeoutMs } = this.#style;
    const { client, machine, note } = this.#process;
    this.#producer ??= client.producer({
      transactionalId: machine.name,
      transactionTimeoutMs: TRANSACTION_TIMEOUT_MS,
    });
    const held = this.#held;
    let handle: Transaction | undefined;
    const body = async (tx: Transaction) => {
      handle = tx;
      if (startsLate) await this.#process.sleep(1);
      if (pollsBefore) await this.#copy(held, tx, handler, isRepeat);
      else for (let i = 0; i < polls; i++) await this.#copy(await consumer.poll(POLL_MS), tx, handler);
      await tx.sendOffsets(consumer);
    };
    try {
      await this.#producer.transaction(body, callTimeoutMs ? { timeoutMs: callTimeoutMs } : undefined);
      note('commits a transaction');
      this.#uncommitted.clear();
      return undefined;
    } catch (error) {
      if (handle) this.#failed.add(handle);
      note(`fails a transaction: ${Object(error).code ?? ''} ${Object(error).message}`);
      return error as Error;
    }
  }

  /** Removes the records from `records` that a seek makes the consumer return again. */
  async #copy(records: AppRecord[], tx: Transaction, handler: Handler, isRepeat = false): Promise<void> {
    for (const record of records) this.#uncommitted.add(record);
    if (this.#style.isParallel) {
      // A seek would return to records that other branches are sending.
      const without = [...COMMITS, 'seekBack', 'skip'] as const;
      await Promise.all(records.map((record) => handler.handle(record, { tx, without })));
      return;
    }
    for (let i = 0; i < records.length; i++) {
      const record = records[i] as AppRecord;
      const { partition } = record;
      const onSeek = () => {
        // The client cannot tell the seek of a callback that has timed out from a skip after the abort.
        for (const earlier of this.#failed.has(tx) ? this.#uncommitted : [])
          if (earlier.partition === partition)
            handler.inputOf(earlier).skipWarnings.push(this.#process.warned('is still running'));
      };
      const outcome = await handler.handle(record, { tx, without: COMMITS, onSeek });
      if (!dropsRest(outcome)) continue;
      // A seek between an abort and the next read is the documented way to skip the aborted records before it.
      for (const earlier of isRepeat ? records.slice(0, i + Number(outcome === 'skipped')) : [])
        if (earlier.partition === partition) handler.inputOf(earlier).isSkipped = true;
      for (const earlier of outcome === 'skipped' && this.#style.recovery !== 'seekToCommitted'
        ? this.#uncommitted
        : [])
        if (earlier.partition === partition && earlier.offset <= record.offset)
          handler.inputOf(earlier).skipWarnings.push(this.#process.warned('sought past its input'));
      const from = outcome === 'again' ? i-- : i + 1;
      records.push(...records.splice(from).filter((each) => each.partition !== partition));
    }
  }

  async #recover(consumer: AppConsumer, handler: Handler, error: Error): Promise<void> {
    const { recovery } = this.#style;
    // An abort undoes only the polls inside its transaction, so dropping these records skips them.
    for (const record of recovery === 'seekToCommitted' ? [] : this.#held)
      handler.inputOf(record).skipWarnings.push(this.#process.warned('are not read again after its abort'));
    const { code } = Object(error);
    const isHanging = code === 'TIMED_OUT' && ++this.#timeouts % TIMEOUTS_MAX === 0;
    if (recovery === 'newProducer' || isHanging || FATAL.includes(code)) {
      await this.#producer?.close({ timeoutMs: 1_000 }).catch(ignore);
      this.#producer = undefined;
    }
    if (recovery === 'seekToCommitted') consumer.seekToCommitted();
    await this.#process.sleep(RETRY_MS);
  }
}
