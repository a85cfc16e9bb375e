/**
 * Time crosses topics. A simulated source writes payments and prices, one application joins them as of their commits,
 * and a second one counts the results in windows. All three are stopped and killed, and no record may be late.
 */

import { SourceProgress } from '../../../src/connectors/sources/progress.ts';
import { PROGRESS_CONFIGS, progressTopicOf } from '../../../src/core/protocol/reading/progress.ts';
import { type StreamsApp, streams } from '../../../src/streams/app.ts';
import { count, tumbling } from '../../../src/streams/dsl/index.ts';
import { InvariantViolation } from '../../invariants/violation.ts';
import type { ClientMachine } from '../client-machine.ts';
import { readFinalLogs } from '../live/subscriptions/final-logs.ts';
import type { WorkloadContext, WorkloadKind } from '../workload.ts';

const [PAYMENTS, PRICES] = ['till.payments', 'till.prices'];
const [PRICED, COUNTED] = ['priced', 'counted'];
const PRODUCTS = 3;
const WINDOW_MS = 500;
const ROUNDS = 40;
const ROUND_MS = 300;
/** The second outlasts the idle timeout. */
const DOWN_MS = [300, 7_000];
const CHECK_MS = 500;
const RESULTS_MS_MAX = 40_000;

interface Payment {
  readonly id: number;
  readonly product: number;
  readonly cents: number;
}

interface Transaction {
  readonly commitMicros: number;
  readonly topic: string;
  readonly rows: readonly (readonly [key: number, value: Payment | number])[];
}

const APPLICATIONS: Record<string, (app: StreamsApp) => void> = {
  pricing: (app) =>
    app
      .stream<Payment>(PAYMENTS)
      .keyBy(({ product }) => product)
      .leftJoin('priced', app.table<number>(PRICES), ({ id }, cents) => ({ id, cents }))
      .keyBy(({ id }) => id % 5)
      .to(PRICED),
  counting: (app) =>
    app
      .stream<Payment>(PRICED)
      .groupByKey()
      .window(tumbling({ ms: WINDOW_MS }))
      .aggregate('counts', count())
      .final()
      .map(({ value }) => value)
      .to(COUNTED),
};

export const commitTimes: WorkloadKind = {
  name: 'commitTimes',
  pausesMs: [],
  start(context) {
    let isRunning = true;
    new Till(context)
      .run()
      .catch((error: unknown) => context.recorder.unexpected.push(error as Error))
      .finally(() => {
        isRunning = false;
      });
    return { stop: () => {}, waitingFor: () => (isRunning ? ['the till is running'] : []) };
  },
};

class Till {
  readonly #context: WorkloadContext;
  readonly #owner: ClientMachine;
  readonly #apps: StreamsApp[] = [];
  readonly #prices = Array.from({ length: PRODUCTS }, () => 100);
  readonly #payments: Payment[] = [];
  /** The transactions that the source has yet to write. */
  readonly #wal: Transaction[] = [];
  readonly #inSnapshot = new Set([PAYMENTS, PRICES]);
  readonly #snapshotEnds = new Map<string, number>();
  #isOpen = true;
  #isChecked = false;

  constructor(context: WorkloadContext) {
    this.#context = context;
    this.#owner = context.machine('till');
  }

  async run(): Promise<void> {
    const { random, world } = this.#context;
    const partitions = random.between(1, 3);
    await this.#owner
      .client()
      .admin()
      .createTopics([
        { name: progressTopicOf(PRICES), partitions: 1, configs: PROGRESS_CONFIGS },
        ...[PAYMENTS, PRICES].map((name) => ({ name, partitions })),
        { name: PRICED, partitions: random.between(1, 3) },
        { name: COUNTED, partitions: 1 },
      ]);
    await this.#owner.sleep(CHECK_MS);
    const source = this.#runSource();
    const instances = Object.keys(APPLICATIONS).flatMap((id) =>
      Array.from({ length: random.between(1, 2) }, (_, i) => this.#runInstance(id, i)),
    );
    const running = await Promise.race([Promise.all(instances), source.then(() => [])]);
    const deadlineMs = world.nowMs + RESULTS_MS_MAX;
    do await Promise.race([this.#owner.sleep(CHECK_MS), source]);
    while (this.#lateRecords() === 0 && (await this.#differences()).length > 0 && world.nowMs < deadlineMs);
    this.#isChecked = true;
    await Promise.all([source, ...running.map((app) => app.close())]);
    await this.#owner.sleep(CHECK_MS);
    const late = this.#lateRecords();
    const wrong = [...(late > 0 ? [`${late} late records`] : []), ...(await this.#differences())];
    if (wrong.length > 0)
      throw new InvariantViolation('stream results differ from the batch', wrong.slice(0, 5).join(', '));
  }

  #nowMicros(): number {
    return 1000 * Math.floor(this.#owner.machine.platform.clock.wallMs());
  }

  #pay(): readonly [number, Payment] {
    const product = this.#context.random.between(0, PRODUCTS - 1);
    const payment = { id: this.#payments.length, product, cents: this.#prices[product] };
    this.#payments.push(payment);
    return [payment.id, payment];
  }

  /** Commits several transactions within a millisecond, whose commit times are not in order. */
  async #runDatabase(): Promise<void> {
    const { random } = this.#context;
    for (let round = 0; round < ROUNDS; round++) {
      for (let left = random.between(0, 8); left > 0; left--) {
        const commitMicros = this.#nowMicros() + random.between(0, 5);
        const product = random.between(0, PRODUCTS - 1);
        if (random.chance(0.6))
          this.#wal.push({ commitMicros, topic: PAYMENTS, rows: [this.#pay(), this.#pay()] });
        else this.#wal.push({ commitMicros, topic: PRICES, rows: [[product, ++this.#prices[product]]] });
      }
      await this.#owner.sleep(ROUND_MS);
    }
    this.#isOpen = false;
  }

  /** Writes the snapshot of the payments long before that of the prices, and splits some transactions. */
  async #runSource(): Promise<void> {
    const { random, coverage } = this.#context;
    const producer = this.#owner.client().producer({ transactionalId: 'till.source' });
    const progress = new SourceProgress('till');
    for (const topic of this.#inSnapshot) progress.track(topic, []);
    const commit = async (): Promise<void> => {
      const states = [PAYMENTS, PRICES].map((topic) => ({
        topic,
        isInSnapshot: this.#inSnapshot.has(topic),
        snapshotEndMicros: this.#snapshotEnds.get(topic),
      }));
      for (const record of progress.take(states)) await producer.send(record);
      await producer.commit();
      await producer.begin();
    };
    const write = async ({ commitMicros, topic, rows }: Transaction): Promise<void> => {
      progress.begin(commitMicros);
      for (const [key, value] of rows) {
        const headers = [progress.headerOf(topic, this.#inSnapshot.has(topic))];
        const record = { topic, key: `${key}`, value: JSON.stringify(value), headers };
        const { partition, offset } = await producer.send(record);
        progress.onDelivered(topic, partition, offset);
        if (random.chance(0.1)) await commit();
      }
      progress.end();
    };
    await producer.begin();
    await commit();
    const snapshots = [
      { topic: PAYMENTS, rows: Array.from({ length: 10 }, () => this.#pay()) },
      { topic: PRICES, rows: [...this.#prices.entries()] },
    ];
    for (const { topic, rows } of snapshots) {
      await write({ commitMicros: this.#nowMicros(), topic, rows });
      this.#inSnapshot.delete(topic);
      this.#snapshotEnds.set(topic, progress.micros);
      await commit();
      if (topic === PAYMENTS) await this.#owner.sleep(random.pick(DOWN_MS));
    }
    void this.#runDatabase();
    const outageRound = random.between(0, 2 * ROUNDS);
    for (let round = 0; !this.#isChecked; round++) {
      if (round === outageRound && this.#isOpen) {
        coverage.note('situation', 'a source is down for longer than the idle timeout');
        await this.#owner.sleep(DOWN_MS[1]);
      }
      for (const transaction of this.#wal.splice(0)) await write(transaction);
      if (this.#wal.length === 0) progress.advance(this.#nowMicros() - 1);
      await commit();
      await this.#owner.sleep(ROUND_MS);
    }
    await producer.close();
  }

  /** Starts an instance, perhaps late, and disturbs it once. */
  async #runInstance(id: string, number: number): Promise<StreamsApp> {
    const { random, recorder } = this.#context;
    const client = this.#context.machine(`${id}-${number}`);
    const start = (): StreamsApp => {
      const { incarnation } = client.machine;
      const commitIntervalMs = random.pick([20, 100, 300]);
      const app = streams(client.client(), { applicationId: id, views: true, commitIntervalMs });
      APPLICATIONS[id](app);
      app.run().catch((error: unknown) => {
        if (incarnation.alive) recorder.unexpected.push(error as Error);
      });
      this.#apps.push(app);
      return app;
    };
    await this.#owner.sleep(random.pick([CHECK_MS, CHECK_MS, ROUNDS * ROUND_MS]));
    const first = start();
    await this.#owner.sleep(random.between(0, ROUNDS * ROUND_MS));
    if (random.chance(0.3)) await first.close();
    client.machine.processCrash();
    await this.#owner.sleep(random.pick(DOWN_MS));
    client.machine.restart();
    return start();
  }

  #lateRecords(): number {
    return this.#apps.reduce((sum, app) => sum + app.metrics().recordsLate, 0);
  }

  async #differences(): Promise<string[]> {
    if (this.#isOpen) return ['the database is still changing'];
    const [priced, counted] = await Promise.all(
      [PRICED, COUNTED].map(async (topic) =>
        (await readFinalLogs(this.#context, topic)).flatMap(({ records }) =>
          records.filter(({ isAborted }) => !isAborted),
        ),
      ),
    );
    const balance = new Map<string, number>();
    const add = (text: string, by: number) => balance.set(text, (balance.get(text) ?? 0) + by);
    for (const { id, cents } of this.#payments) add(JSON.stringify({ id, cents }), -1);
    for (const { key, value, timestamp } of priced) {
      add(`${value}`, 1);
      const start = timestamp - (timestamp % WINDOW_MS);
      add(`${key}@${start}/${start + WINDOW_MS}`, -1);
    }
    for (const { key, value } of counted) add(`${key}`, Number(value));
    return [...balance].flatMap(([text, n]) => (n === 0 ? [] : `${n < 0 ? 'missing' : 'surplus'} ${text}`));
  }
}
