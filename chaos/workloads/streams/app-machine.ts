/** The stream processing application, and a machine that runs one instance of it. */

import { json } from '../../../src/client/index.ts';
import { LoopClock, RunningTime } from '../../../src/core/client/running-time.ts';
import { type StreamsApp, streams } from '../../../src/streams/app.ts';
import { count, type Stream, session, sum, tumbling } from '../../../src/streams/dsl/index.ts';
import type { StreamsOptions } from '../../../src/streams/runtime/options.ts';
import { GRACE_MS, JOIN_MS, type Sale, SESSION_GAP_MS, WINDOW_MS } from '../../checker/stream-results.ts';
import type { Prng } from '../../sim/prng.ts';
import { StateFiles } from '../../sim/state-files.ts';
import type { ClientMachine } from '../client-machine.ts';
import type { WorkloadContext } from '../workload.ts';

export const APPLICATION_ID = 'sales';
/** Faults can delay one input against another for most of a run, which must not make its records late. */
const LONG_GRACE = { hours: 1 };
const DOWN_MS_MAX = 4000;
/** The second pause outlasts the group session, but not the transaction. The third outlasts both. */
const PAUSES_MS = [1000, 8500, 12_000];
/** A commit takes about this long on a healthy cluster. */
const COMMIT_MS = 8;

/** `checker/stream-results.ts` computes the same results. */
function defineTopology(app: StreamsApp, lookUp: () => Promise<void>, onCommitting: () => void): void {
  const publish = <V>(name: string, results: Stream<V>) =>
    results.keyBy((_, key) => `${name}/${key}`).to('results');
  const sales = (topic: string) => app.stream(topic, { value: json<Sale>(), timestamp: ({ at }) => at });
  const amount = sum((sale: { amount: number }) => sale.amount);
  const orders = sales('orders');
  const customers = app.table('customers', { value: json<string>() });

  // A source of its own has no peers whose time it could adopt, so its log alone decides which records are late.
  const windows = sales('orders')
    .groupByKey()
    .window(tumbling({ ms: WINDOW_MS, grace: { ms: GRACE_MS } }))
    .aggregate('windows', amount);
  publish(
    'window',
    windows.final().map(({ value }) => value),
  );
  publish(
    'late',
    windows.late().map(({ id }) => id),
  );

  const paid = orders.join('paid', sales('payments'), (order, payment) => `${order.id}/${payment.id}`, {
    within: { ms: JOIN_MS },
    grace: LONG_GRACE,
  });
  publish(
    'paid',
    paid.keyBy((ids, shop) => `${shop}/${ids}`).map(() => 1),
  );

  const buyers = orders
    .toTable('latest')
    .join('buyers', customers, ({ id }, region) => [id, region], { on: ({ customer }) => customer });
  publish('buyer', buyers.toStream());

  const byCustomer = orders
    .mapAsync((order) => lookUp().then(() => order))
    .keyBy(({ customer }) => customer)
    .repartition('by-customer')
    .groupByKey();
  const sessions = byCustomer
    .window(session({ ms: SESSION_GAP_MS, grace: LONG_GRACE }))
    .aggregate('sessions', amount);
  publish(
    'session',
    sessions.updates().map((window) => window?.value ?? null),
  );

  const totals = byCustomer.aggregate('totals', { orders: count(), amount });
  publish(
    'count',
    totals.toStream().map((total) => total?.orders),
  );
  // `coalesce` releases its records at the start of a commit.
  orders.coalesce().forEach(onCommitting);
  totals.toStream().coalesce().forEach(onCommitting);
  const regions = totals
    .join('located', customers, (total, region) => ({ amount: total.amount, region }))
    .groupBy(({ region }) => region)
    .aggregate('regions', amount);
  publish('region', regions.filter((total) => total !== 0).toStream());
}

/** An application, which calls `onCommitting` whenever a commit is near. */
export interface Application {
  /** True while no instance may start. */
  readonly isSuspended?: boolean;
  readonly edition?: number;
  options(random: Prng): Omit<StreamsOptions, 'applicationId'>;
  define(app: StreamsApp, lookUp: () => Promise<void>, onCommitting: () => void): void;
}

const SALES: Application = {
  options: (random) => ({ commitIntervalMs: random.pick([20, 100, 200]) }),
  define: defineTopology,
};

export class AppMachine {
  readonly #application: Application;
  readonly #context: WorkloadContext;
  readonly #client: ClientMachine;
  readonly #standbyReplicas: number;
  #app: StreamsApp;
  #isClosing = false;
  /** Undefined if the instance keeps its state in memory. */
  #files: StateFiles | undefined;
  /** A fault that waits for the next commit, so that it strikes uncommitted work. */
  #ambush: (() => void) | undefined;

  constructor(context: WorkloadContext, name: string, standbyReplicas: number, application = SALES) {
    this.#application = application;
    this.#context = context;
    this.#client = context.machine(name);
    this.#standbyReplicas = standbyReplicas;
    if (name !== 'app2') this.#files = new StateFiles();
    this.#app = this.#start();
  }

  get isRunning(): boolean {
    return this.#client.machine.running;
  }

  stop(): void {
    this.#ambush = undefined;
  }

  waitingFor(): string[] {
    const { state, tasks } = this.#app.metrics();
    const isDone =
      this.#isUp &&
      state === 'running' &&
      tasks.every(({ lag, restoreLag, isRefreshing }) => !lag && !restoreLag && !isRefreshing);
    return isDone ? [] : [`${this.#client.processName} is ${state} with the tasks ${JSON.stringify(tasks)}`];
  }

  close(): Promise<void> {
    this.#isClosing = true;
    return this.#app.close();
  }

  /** Kills the process or powers the machine off, and restarts it later. */
  crash(): void {
    const { world, random } = this.#context;
    const { machine } = this.#client;
    if (!machine.running) return;
    this.#files = this.#files?.copy();
    if (random.chance(0.7)) machine.processCrash();
    else {
      machine.powerLoss();
      this.#files?.losePower((count) => Math.floor(world.nowMs) % count);
    }
    const comeBack = (): void => {
      world.schedule(random.between(1, DOWN_MS_MAX), 'instance is back', () => {
        if (this.#application.isSuspended) return comeBack();
        machine.restart();
        this.#app = this.#start();
      });
    };
    comeBack();
  }

  /** Ends the process, gracefully if possible, so that it returns with the current version of the application. */
  restart(): void {
    if (this.#isUp) void this.close().then(() => this.crash());
    else this.crash();
  }

  /** Kills, pauses or gracefully restarts the instance. */
  disturb(): void {
    const { random } = this.#context;
    const [kill, pause] = [() => this.crash(), () => this.#pause()];
    const fault = random.pick([kill, kill, pause, pause, () => void this.close().then(kill)]);
    const strike = () => {
      if (this.#isUp) fault();
    };
    if (random.chance(0.3)) strike();
    else this.#ambush = strike;
  }

  get #isUp(): boolean {
    const { running, paused } = this.#client.machine;
    return running && !paused && !this.#isClosing;
  }

  #pause(): void {
    const { world, random } = this.#context;
    const { machine } = this.#client;
    machine.pause();
    world.schedule(random.pick(PAUSES_MS), 'end of pause', () => {
      if (machine.paused) machine.resume();
    });
  }

  #start(): StreamsApp {
    const { world, random, coverage, recorder } = this.#context;
    const { incarnation, platform } = this.#client.machine;
    // As in Node.js, a pause of the process does not count toward timeouts, such as that of a `mapAsync` call.
    const runningTime = new RunningTime(new LoopClock(platform));
    const client = this.#client.client(undefined, undefined, this.#application.edition, { runningTime });
    const app = streams(client, {
      applicationId: APPLICATION_ID,
      standbyReplicas: this.#standbyReplicas,
      storage: this.#files?.storage(),
      // Virtual time does not wait for a codec to load.
      compression: 'none',
      ...this.#application.options(random),
    });
    const lookUp = () => new Promise<void>((resolve) => platform.timers.set(random.exponential(3), resolve));
    this.#application.define(app, lookUp, () => {
      if (this.#ambush) world.schedule(random.exponential(COMMIT_MS), 'ambush', this.#ambush);
      this.#ambush = undefined;
    });
    let standbys: string[] = [];
    app.on('assigned', ({ tasks }) => {
      if (tasks.some(({ id, role }) => role === 'active' && standbys.includes(id)))
        coverage.note('situation', 'a standby task becomes active');
      standbys = tasks.filter(({ role }) => role === 'standby').map(({ id }) => id);
    });
    app.on('restore', () => coverage.note('situation', 'a task restores its state'));
    app.on('recovery', () => coverage.note('situation', 'an instance discards uncommitted work'));
    this.#isClosing = false;
    // No fault justifies stopping the application.
    app.run().catch((error: unknown) => {
      if (incarnation.alive) recorder.unexpected.push(error as Error);
    });
    return app;
  }
}
