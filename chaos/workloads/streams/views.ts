/**
 * The view workload. The query changes by rolling restarts and by resets, while instances are added, killed and paused.
 * In the end, each output topic must equal the last query.
 */

import type { StreamsApp } from '../../../src/streams/app.ts';
import { graphOf } from '../../../src/streams/dsl/builder.ts';
import { sum } from '../../../src/streams/dsl/index.ts';
import {
  FOREIGN_ROW,
  INPUTS,
  type Logs,
  type Order,
  OUTPUTS,
  type Query,
  wrongViews,
} from '../../checker/view-results.ts';
import { InvariantViolation } from '../../invariants/violation.ts';
import { ActionLoop } from '../action-loop.ts';
import type { ClientMachine } from '../client-machine.ts';
import { readFinalLogs } from '../live/subscriptions/final-logs.ts';
import { persist, tolerate } from '../queues/queue-run.ts';
import type { Workload, WorkloadContext, WorkloadKind } from '../workload.ts';
import { APPLICATION_ID, type Application, AppMachine } from './app-machine.ts';

const PARTITIONS = 2;
const INSTANCES_MAX = 3;
const ORDERS = 30;
const CUSTOMERS = 5;
const DEPLOYMENTS = 3;
/** The longest time for which one version runs. */
const VERSION_MS_MAX = 5_000;
const DISTURB_MS = 3_000;
const CHECK_MS = 500;
const CATCH_UP_MS_MAX = 45_000;

export const views: WorkloadKind = { name: 'views', pausesMs: [], start: (context) => new Views(context) };

/** `checker/view-results.ts` computes the same results. */
function defineViews(app: StreamsApp, { amountMin, factor, suffix, hasRegions }: Query): void {
  const total = sum((row: { amount: number }) => row.amount);
  const kept = app
    .table<Order>('orders')
    .filter(({ amount }) => amount >= amountMin)
    .map((order) => ({ ...order, amount: order.amount * factor }));
  kept.map(({ amount }) => amount).to('kept');
  kept
    .leftJoin('noted', app.table<string>('notes'), (order, note, id) => ({
      ...order,
      text: `${id}${suffix}${note ?? ''}`,
    }))
    .keyBy('owned', ({ customer, amount }) => `${customer}${suffix}/${amount % 5}`)
    .map(({ text }) => text)
    .to('owned');
  kept
    .groupBy(({ customer }) => customer + suffix)
    .aggregate('totals', total)
    .to('totals');
  const customers = app.table<string>('customers');
  if (!hasRegions) return;
  kept
    .join('located', customers, ({ amount }, region) => ({ amount, region: region + suffix }), {
      on: ({ customer }) => customer,
    })
    .groupBy(({ region }) => region)
    .aggregate('regions', total)
    .to('regions');
}

class Views implements Workload, Application {
  readonly killable: AppMachine[] = [];
  isSuspended = false;
  readonly #context: WorkloadContext;
  readonly #owner: ClientMachine;
  readonly #loops: ActionLoop[] = [];
  #query: Query;
  #sending = 0;
  #isDeployed = false;
  #isStopped = false;

  constructor(context: WorkloadContext) {
    this.#context = context;
    this.#owner = context.machine('shop');
    this.#query = this.#nextQuery(0, context.random.chance(0.5));
    this.#run().catch((error: unknown) => context.recorder.unexpected.push(error as Error));
  }

  /** Each commit involves about thirty partitions, so more commits would mostly cost simulation time. */
  options(): ReturnType<Application['options']> {
    return { views: true, commitIntervalMs: 300, codeVersion: JSON.stringify(this.#query) };
  }

  define(app: StreamsApp, _lookUp: unknown, onCommitting: () => void): void {
    // As a declared view does. Some versions do not, so that each kind also continues the state of the other.
    graphOf(app).withholdsOutputs = this.#query.suffix !== '';
    defineViews(app, this.#query);
    // The results of one commit are the next work of the tasks behind a repartition topic.
    app.on('commit', onCommitting);
  }

  stop(): void {
    this.#isStopped = true;
    for (const part of [...this.#loops, ...this.killable]) part.stop();
  }

  waitingFor(): string[] {
    const { recorder, image } = this.#context;
    if (recorder.unexpected.length > 0) throw recorder.unexpected[0];
    return [
      ...(this.#isDeployed && this.#sending === 0 ? [] : ['the shop waits for its deployments or sends']),
      ...this.killable.flatMap((machine) => machine.waitingFor()),
      ...[...image().openTransactions.keys()].map((id) => `transaction ${id} is open`),
    ];
  }

  async finalCheck(): Promise<void> {
    const { world } = this.#context;
    const deadlineMs = world.nowMs + CATCH_UP_MS_MAX;
    do await this.#owner.sleep(CHECK_MS);
    while (
      (this.waitingFor().length > 0 || (await this.#wrongViews()).length > 0) &&
      world.nowMs < deadlineMs
    );
    // A wrong tombstone could still be uncommitted, so the verdict follows the last commits.
    await Promise.all(this.killable.map((machine) => machine.close()));
    await this.#owner.sleep(CHECK_MS);
    const wrong = await this.#wrongViews();
    if (wrong.length > 0)
      throw new InvariantViolation('views differ from the query', wrong.slice(0, 5).join('\n  '));
  }

  async #wrongViews(): Promise<string[]> {
    const logs = [...INPUTS, ...OUTPUTS].map(async (topic) => [
      topic,
      await readFinalLogs(this.#context, topic),
    ]);
    return wrongViews(Object.fromEntries(await Promise.all(logs)) as Logs, this.#query);
  }

  async #run(): Promise<void> {
    const context = this.#context;
    const { random } = context;
    const owner = this.#owner;
    const client = owner.client();
    const admin = client.admin();
    const producer = client.producer();
    const options = { partitions: PARTITIONS, replicationFactor: 3, ifNotExists: true };
    await Promise.all(
      [...INPUTS, ...OUTPUTS].map((name) => persist(owner, () => admin.createTopic({ name, ...options }))),
    );
    await this.#awaitMetadata();
    const rows = [
      ...OUTPUTS.map((topic) => ({ topic, ...FOREIGN_ROW })),
      ...Array.from({ length: ORDERS }, () => this.#nextRecords()).flat(),
    ];
    await persist(owner, () => producer.sendMany(rows));

    const standbyReplicas = random.pick([0, 1]);
    const add = () =>
      this.killable.push(new AppMachine(context, `app${this.killable.length + 1}`, standbyReplicas, this));
    add();
    add();
    this.#loops.push(
      new ActionLoop(context, owner, async () => {
        this.#sending++;
        // The expected views are computed from the input logs, so the outcome of a send does not matter.
        void producer
          .sendMany(this.#nextRecords())
          .catch(tolerate)
          .finally(() => this.#sending--);
      }),
      new ActionLoop({ ...context, pauseMs: DISTURB_MS }, owner, async () => {
        if (this.isSuspended) return;
        if (this.killable.length < INSTANCES_MAX && random.chance(0.3)) add();
        else random.pick(this.killable).disturb();
      }),
    );
    if (this.#isStopped) this.stop();
    for (let version = 1; version <= DEPLOYMENTS; version++) {
      await owner.sleep(random.between(1, VERSION_MS_MAX));
      if (random.chance(0.6)) await this.#roll(version);
      else
        await this.#replace(
          version,
          random.chance(0.6) ? () => admin.resetStreamsGroup(APPLICATION_ID) : null,
        );
    }
    this.#isDeployed = true;
  }

  /** Restarts the instances one at a time, so that two versions run together. */
  async #roll(version: number): Promise<void> {
    this.#query = this.#nextQuery(version, this.#query.hasRegions);
    for (const machine of [...this.killable]) {
      machine.restart();
      await this.#owner.sleep(this.#context.random.between(1, VERSION_MS_MAX / 2));
    }
  }

  /** Stops all instances, resets the application if asked to, and starts a version that has all views. */
  async #replace(version: number, reset: (() => Promise<unknown>) | null): Promise<void> {
    const group = () => this.#context.image().groups.get(APPLICATION_ID);
    this.isSuspended = true;
    for (const machine of this.killable) machine.restart();
    do await this.#owner.sleep(CHECK_MS);
    while (this.killable.some(({ isRunning }) => isRunning) || group()?.members.size);
    while (reset && group()) {
      await reset().catch(tolerate);
      await this.#owner.sleep(CHECK_MS);
    }
    await this.#awaitMetadata();
    this.#query = this.#nextQuery(version, true);
    this.isSuspended = false;
  }

  /** A node that does not know the topics yet would rightly make an instance stop. */
  async #awaitMetadata(): Promise<void> {
    const { cluster, image } = this.#context;
    const { index } = image();
    while (cluster.nodes.some(({ node }) => node && node.store.image.index < index))
      await this.#owner.sleep(CHECK_MS);
  }

  #nextQuery(version: number, hasRegions: boolean): Query {
    const { random } = this.#context;
    const suffix = random.pick(['', `.${version}`]);
    return { amountMin: random.between(0, 70), factor: random.between(1, 3), suffix, hasRegions };
  }

  /** Returns a change of an order, a note and a customer. Each may be a deletion. */
  #nextRecords(): { topic: string; key: string; value: string | null }[] {
    const { random } = this.#context;
    const anyOf = (prefix: string, count: number) => `${prefix}${random.between(1, count)}`;
    const change = (topic: string, key: string, value: unknown) => ({
      topic,
      key,
      value: random.chance(0.2) ? null : JSON.stringify(value),
    });
    const order: Order = { customer: anyOf('customer', CUSTOMERS), amount: random.between(1, 99) };
    return [
      change('orders', anyOf('order', ORDERS), order),
      change('notes', anyOf('order', ORDERS), anyOf('note', 3)),
      change('customers', anyOf('customer', CUSTOMERS), anyOf('region', 3)),
    ];
  }
}
