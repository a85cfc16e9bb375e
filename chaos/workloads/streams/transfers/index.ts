/**
 * Consistent views. A stand-in for the PostgreSQL source writes transfers between accounts, while instances are added,
 * killed, paused and restarted. Every value that is ever committed to an output must be one that the database had.
 */

import { string } from '../../../../src/client/index.ts';
import { SourceProgress } from '../../../../src/connectors/sources/progress.ts';
import { PROGRESS_CONFIGS, progressTopicOf } from '../../../../src/core/protocol/reading/progress.ts';
import { InvariantViolation } from '../../../invariants/violation.ts';
import { ActionLoop } from '../../action-loop.ts';
import type { ClientMachine } from '../../client-machine.ts';
import { readFinalLogs } from '../../live/subscriptions/final-logs.ts';
import { persist } from '../../queues/queue-run.ts';
import type { Workload, WorkloadContext, WorkloadKind } from '../../workload.ts';
import { type Application, AppMachine } from '../app-machine.ts';
import { Bank, type Change, defineTotals, TABLES, TOTALS } from './bank.ts';

const PARTITIONS = 2;
const INSTANCES_MAX = 3;
const DISTURB_MS = 2_500;
const CHECK_MS = 500;
const IDLE_WATERMARK_MS = 1_000;
const CATCH_UP_MS_MAX = 90_000;
const SNAPSHOT_ROWS_PER_STEP = 4;

const TORN = 'a view shows a state that the database never had';

const BANK: Application = {
  options: () => ({ consistent: true }),
  define(app, _lookUp, onCommitting) {
    // Each store and repartition is a topic to replicate, so the further views run only on the test driver.
    defineTotals(app.table(TABLES.accounts), app.table(TABLES.owners));
    app.on('commit', onCommitting);
  },
};

export const transfers: WorkloadKind = {
  name: 'transfers',
  pausesMs: [],
  start: (context) => new Transfers(context),
};

class Transfers implements Workload {
  readonly killable: AppMachine[] = [];
  readonly #context: WorkloadContext;
  readonly #owner: ClientMachine;
  readonly #bank: Bank;
  readonly #progress = new SourceProgress('bank', 0);
  readonly #producer: ReturnType<ReturnType<ClientMachine['client']>['producer']>;
  #disturbing: ActionLoop | undefined;
  #isStopped = false;
  #isWriting = true;

  constructor(context: WorkloadContext) {
    this.#context = context;
    this.#owner = context.machine('bank');
    this.#bank = new Bank(context.random.fork('bank'));
    // No send may fail, because the model has every transaction.
    this.#producer = this.#owner.client().producer({ deliveryTimeoutMs: 600_000, maxBlockMs: 600_000 });
    this.#run().catch((error: unknown) => context.recorder.unexpected.push(error as Error));
  }

  stop(): void {
    this.#isStopped = true;
    this.#disturbing?.stop();
    for (const machine of this.killable) machine.stop();
  }

  waitingFor(): string[] {
    const { recorder } = this.#context;
    if (recorder.unexpected.length > 0) throw recorder.unexpected[0];
    return this.#isWriting ? ['the bank has transactions to write'] : [];
  }

  async finalCheck(): Promise<void> {
    const { world } = this.#context;
    const deadlineMs = world.nowMs + CATCH_UP_MS_MAX;
    let outdated: string[];
    // The close of a killed instance would never return.
    const isOneDown = () => this.killable.some(({ isRunning }) => !isRunning);
    do {
      // A restarted task waits for the next watermark of the idle source. Earlier, that would keep replicas from converging.
      await this.#write([], false);
      await this.#publish(false);
      await this.#owner.sleep(IDLE_WATERMARK_MS);
      this.waitingFor();
      outdated = await this.#checkOutputs();
    } while ((outdated.length > 0 || isOneDown()) && world.nowMs < deadlineMs);
    const waits = this.killable.flatMap((machine) => machine.waitingFor());
    await Promise.all(this.killable.map((machine) => machine.close()));
    if (outdated.length > 0)
      throw new InvariantViolation('views differ from the database', [...outdated, ...waits].join('\n  '));
  }

  /** Returns the views that do not show the last state yet. */
  async #checkOutputs(): Promise<string[]> {
    const outdated: string[] = [];
    for (const view of TOTALS) {
      const logs = await readFinalLogs(this.#context, view);
      const records = logs.flatMap((log) => log.records).filter(({ isAborted }) => !isAborted);
      const fault = this.#bank.faultOf(view, records);
      if (fault) throw new InvariantViolation(TORN, fault);
      const rows = [...new Map(records.map(({ key, value }) => [key, value]))].filter(
        ([, value]) => value !== null,
      );
      const expected = this.#bank.rowsOf(view);
      if (rows.length !== expected.size || rows.some(([key, value]) => expected.get(key as string) !== value))
        outdated.push(`${view} is ${JSON.stringify(rows)}, not ${JSON.stringify([...expected])}`);
    }
    return outdated;
  }

  async #run(): Promise<void> {
    const { random, pauseMs } = this.#context;
    await this.#createTopics();
    this.#startInstances();
    this.#watchTotal().catch((error: unknown) => this.#context.recorder.unexpected.push(error as Error));
    for (const topic of Object.values(TABLES)) this.#progress.track(topic, new Array(PARTITIONS).fill(0));
    for (const rows = this.#bank.snapshot(); rows.length > 0;) {
      await this.#write(rows.splice(0, SNAPSHOT_ROWS_PER_STEP), true);
      await this.#publish(true);
    }
    while (!this.#isStopped) {
      await this.#publish(false);
      await this.#owner.sleep(random.exponential(pauseMs));
      for (let i = random.between(1, 3); i > 0; i--) await this.#write(this.#bank.transact(), false);
    }
    await this.#publish(false);
    this.#isWriting = false;
  }

  /** Follows the total as a page does, so that a wrong value ends the run at once. */
  async #watchTotal(): Promise<void> {
    const options = {
      from: 'earliest',
      isolationLevel: 'read_committed',
      key: string,
      value: string,
    } as const;
    const consumer = this.#owner.client().consumer(options);
    await persist(this.#owner, () => consumer.assign('total'));
    for await (const record of consumer) {
      const fault = this.#bank.faultOf('total', [record]);
      if (fault)
        this.#context.world.schedule(0, 'wrong total', () => {
          throw new InvariantViolation(TORN, fault);
        });
    }
  }

  /** Writes one transaction. Now and then it stops in the middle, as the source does in a large one. */
  async #write(changes: Change[], isInSnapshot: boolean): Promise<void> {
    const { random, coverage } = this.#context;
    const progress = this.#progress;
    progress.begin(Math.floor(1_000 * this.#owner.machine.platform.clock.wallMs()));
    while (changes.length > 0) {
      const part = changes.splice(0, random.chance(0.3) ? random.between(1, changes.length) : changes.length);
      const records = part.map(({ topic, key, value }) => ({
        topic,
        key,
        value: value && JSON.stringify(value),
        headers: [progress.headerOf(topic, isInSnapshot)],
      }));
      for (const { topic, partition, offset } of await this.#producer.sendMany(records))
        progress.onDelivered(topic, partition, offset);
      if (changes.length === 0) break;
      coverage.note('situation', 'a transaction is written in parts');
      await this.#publish(isInSnapshot);
      await this.#owner.sleep(random.exponential(100));
    }
    progress.end();
  }

  async #publish(isInSnapshot: boolean): Promise<void> {
    const records = this.#progress.take(Object.values(TABLES).map((topic) => ({ topic, isInSnapshot })));
    await this.#producer.sendMany(records);
  }

  async #createTopics(): Promise<void> {
    const { cluster, image } = this.#context;
    const admin = this.#owner.client().admin();
    const topics = [
      ...[...Object.values(TABLES), ...TOTALS].map((name) => ({ name, partitions: PARTITIONS })),
      { name: progressTopicOf(TABLES.accounts), partitions: 1, configs: PROGRESS_CONFIGS },
    ];
    await Promise.all(
      topics.map((topic) =>
        persist(this.#owner, () => admin.createTopic({ ...topic, replicationFactor: 3, ifNotExists: true })),
      ),
    );
    // A node that does not know the topics yet would rightly make an instance stop.
    const { index } = image();
    while (cluster.nodes.some(({ node }) => node && node.store.image.index < index))
      await this.#owner.sleep(CHECK_MS);
  }

  #startInstances(): void {
    const context = this.#context;
    const { random } = context;
    const add = () => this.killable.push(new AppMachine(context, `app${this.killable.length + 1}`, 0, BANK));
    add();
    add();
    this.#disturbing = new ActionLoop({ ...context, pauseMs: DISTURB_MS }, this.#owner, async () => {
      if (this.killable.length < INSTANCES_MAX && random.chance(0.25)) add();
      else random.pick(this.killable).disturb();
    });
    if (this.#isStopped) this.stop();
  }
}
