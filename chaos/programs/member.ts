/** The application of one process: a supervisor, and the loop of its style. */

import type { RebalanceListener, RunOptions, TopicPartition } from '../../src/client/index.ts';
import { string } from '../../src/core/client/serde.ts';
import {
  type AppConsumer,
  type AppRecord,
  type Call,
  dropsRest,
  Handler,
  type Stage,
  TOPICS,
} from './handler.ts';
import { type AppProcess, ignore, NEVER } from './process.ts';
import type { MemberPlan, RunStyle } from './program.ts';
import { TRANSACTION_TIMEOUT_MS, TransactionLoop } from './transaction-loop.ts';

export const GROUP = 'g';
const RESTART_MS = 100;
const LISTENER_WAIT_MS = 700;
/** Short limits, so that hangs and freezes cause rebalances within a program. */
const LIMITS = { autoCommitIntervalMs: 200, sessionTimeoutMs: 6_000, maxPollIntervalMs: 6_500 };

export class Member {
  readonly process: AppProcess;
  readonly #stage: Stage;
  readonly #plan: MemberPlan;
  #consumer!: AppConsumer;
  #handler!: Handler;
  #transactions: TransactionLoop | undefined;
  /** The records of the last `poll` that are not processed yet. */
  #held: AppRecord[] = [];
  #isClosing = false;
  /** The callbacks of the listener that have thrown or hung. Each does so once. */
  readonly #failed = new Set<string>();

  constructor(stage: Stage, process: AppProcess, plan: MemberPlan) {
    this.#stage = stage;
    this.process = process;
    this.#plan = plan;
    if (plan.style.kind === 'transaction') this.#transactions = new TransactionLoop(process, plan.style);
    this.#open();
    void this.#supervise();
  }

  /** Shuts down as on SIGTERM. */
  async close(): Promise<void> {
    this.#isClosing = true;
    this.process.note('closes');
    await this.process.client.close().catch(ignore);
  }

  #open(): void {
    const { style, pollRecordsMax, autoCommit } = this.#plan;
    this.#consumer = this.process.client.consumer({
      ...LIMITS,
      group: GROUP,
      key: string,
      value: string,
      autoOffsetReset: 'earliest',
      pollRecordsMax,
      autoCommit: style.kind === 'poll' || (autoCommit && style.kind !== 'transaction'),
    });
    this.#handler = new Handler(this.#stage, this.process, this.#plan, this.#consumer);
    this.#subscribe();
  }

  #subscribe(): void {
    this.#consumer.subscribe(TOPICS.input, this.#listener());
  }

  async #supervise(): Promise<void> {
    const { restart } = this.#plan;
    const { note, sleep } = this.process;
    for (;;) {
      await this.#loop().catch((error) => note(`fails: ${error.code ?? ''} ${error.message}`));
      await sleep(RESTART_MS);
      if (this.#isClosing) return;
      const isReplaced = restart === 'replace' || this.#consumer.closed;
      if (!isReplaced && restart === 'reuse') continue;
      note(isReplaced ? 'replaces its consumer' : 'subscribes again');
      await (isReplaced ? this.#consumer.close() : this.#consumer.unsubscribe()).catch(ignore);
      if (this.#isClosing) return;
      this.#held = [];
      if (isReplaced || this.#consumer.closed) this.#open();
      else this.#subscribe();
    }
  }

  #loop(): Promise<void> {
    const { style } = this.#plan;
    if (this.#transactions) return this.#transactions.run(this.#consumer, this.#handler);
    if (style.kind === 'run') return this.#run(style);
    return style.kind === 'poll' ? this.#poll() : this.#forAwait();
  }

  #run({
    concurrency,
    orderBy,
    attempts,
    backoffMs,
    hasDeadLetters,
    batch,
    hasOwnId,
  }: RunStyle): Promise<void> {
    const handler = this.#handler;
    const transaction = {
      transactionTimeoutMs: TRANSACTION_TIMEOUT_MS,
      ...(hasOwnId && { transactionalId: this.process.machine.name }),
    };
    const options: RunOptions = {
      concurrency,
      ...(attempts !== undefined && { attempts }),
      ...(backoffMs !== undefined && { backoff: { type: 'fixed', delayMs: backoffMs } }),
      ...(hasDeadLetters && { deadLetterTopic: TOPICS.dead }),
      ...(this.#stage.isTransactional && { transaction }),
    };
    this.#stage.onLoading();
    if (!batch)
      return this.#consumer.run((record, call) => handler.handle(record, call), { ...options, orderBy });
    return this.#consumer.run(
      async (records, context) => {
        // A batch with a transaction cannot finish in parts.
        const finishEvery = this.#stage.isTransactional ? 0 : batch.finishEvery;
        const call: Call = { ...context, finishAll: () => context.finish(records) };
        for (const [i, record] of records.entries()) {
          if (dropsRest(await handler.handle(record, call))) return;
          if ((i + 1) % finishEvery === 0) context.finish(records.slice(i + 1 - finishEvery, i + 1));
        }
      },
      { ...options, batch: { size: batch.size, waitMs: batch.waitMs } },
    );
  }

  async #forAwait(): Promise<void> {
    const handler = this.#handler;
    for await (const record of this.#consumer) {
      try {
        if ((await handler.handle(record)) === 'break') break;
      } catch (error) {
        // An iterator cannot tell `break` from `throw`, so the next loop over the same assignment skips the record.
        if (this.#plan.restart === 'reuse')
          handler.inputOf(record).skipWarnings.push(this.process.warned('even if the body threw'));
        throw error;
      }
    }
  }

  async #poll(): Promise<void> {
    const consumer = this.#consumer;
    const handler = this.#handler;
    // As in Kafka's Java client, closing commits the whole last poll.
    const warned = this.process.warned('closing commits all records of the last poll');
    const isHeld = (record: AppRecord, list: AppRecord[]) => () => list.includes(record) && warned();
    for (;;) {
      // After a failure, the supervisor either continues with the records that are left or closes.
      if (this.#held.length === 0) {
        this.#held = await consumer.poll();
        for (const record of this.#held)
          handler.inputOf(record).skipWarnings.push(isHeld(record, this.#held));
      }
      const held = this.#held;
      for (let [record] = held; record; [record] = held) {
        if (consumer.closed) return;
        const outcome = await handler.handle(record, { without: ['commit'] });
        const { partition } = record;
        held.shift();
        if (dropsRest(outcome))
          held.splice(0, held.length, ...held.filter((each) => each.partition !== partition));
      }
    }
  }

  #listener(): RebalanceListener {
    const { listener } = this.#plan;
    if (!listener) return {};
    const consumer = this.#consumer;
    const perform = async (name: string, act: string, partitions: readonly TopicPartition[]) => {
      this.process.note(`${name} ${partitions.map(({ partition }) => partition)}: ${act}`);
      if (name !== 'onAssigned') this.#transactions?.onReleased(partitions, listener.discards);
      if (act === 'seekToCommitted') consumer.seekToCommitted(partitions);
      if (act === 'wait') await this.process.sleep(LISTENER_WAIT_MS);
      // A plain commit beside `sendOffsets` would commit input without its output.
      if (act === 'commit' && !this.#transactions) await consumer.commitSync();
      if (this.#stage.isCalm || this.#failed.has(name)) return;
      this.#failed.add(name);
      if (act === 'throw') throw new Error(`${name} fails`);
      if (act === 'hang') await NEVER;
    };
    return {
      onAssigned: (partitions) => perform('onAssigned', listener.onAssigned, partitions),
      onRevoked: (partitions) => perform('onRevoked', listener.onRevoked, partitions),
      onLost: (partitions) => perform('onLost', listener.onRevoked, partitions),
    };
  }
}
