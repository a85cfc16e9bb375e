/**
 * An application whose input gets more partitions, and that is down for longer than its table's tombstones last, while
 * instances are killed and paused. Its counts, windows and joins must equal a batch computation.
 */

import type { StreamsApp } from '../../../src/streams/app.ts';
import { count, tumbling } from '../../../src/streams/dsl/index.ts';
import { InvariantViolation } from '../../invariants/violation.ts';
import type { ClientMachine } from '../client-machine.ts';
import { readFinalLogs } from '../live/subscriptions/final-logs.ts';
import type { Workload, WorkloadContext, WorkloadKind } from '../workload.ts';
import { type Application, AppMachine } from './app-machine.ts';

const ROUNDS = 30;
const ROUND_MS = 200;
const ROWS = 12;
/** Long enough to compact the table twice, which removes its tombstones. */
const OUTAGE_MS = 8_000;
const CHECK_MS = 500;
const CATCH_UP_MS_MAX = 40_000;
/** The event times are in 1970. */
const KEPT = { 'retention.ms': -1 };
const COMPACTED = {
  'cleanup.policy': 'compact',
  'delete.retention.ms': 2_000,
  'segment.ms': 500,
  'max.compaction.lag.ms': 500,
};

export const streamOutages: WorkloadKind = {
  name: 'streamOutages',
  pausesMs: [],
  start: (context) => new Outages(context),
};

class Outages implements Workload, Application {
  readonly edition = 2027;
  isSuspended = false;
  readonly #context: WorkloadContext;
  readonly #owner: ClientMachine;
  readonly #machines: AppMachine[] = [];
  /** No node fails, so every send succeeds. */
  readonly #expected = new Map<string, number>();
  #isDone = false;

  constructor(context: WorkloadContext) {
    this.#context = context;
    this.#owner = context.machine('shop');
    this.#run()
      .catch((error: unknown) => context.recorder.unexpected.push(error as Error))
      .finally(() => {
        this.#isDone = true;
      });
  }

  options(): ReturnType<Application['options']> {
    return { commitIntervalMs: 50 };
  }

  define(app: StreamsApp, _lookUp: unknown, onCommitting: () => void): void {
    const clicks = app
      .stream('clicks')
      .keyBy(() => 'clicks')
      .repartition('all')
      .groupByKey();
    clicks.aggregate('total', count()).toStream().to('results');
    clicks
      .window(tumbling({ ms: 10 }))
      .aggregate('windows', count())
      .final()
      .map(({ value }) => value)
      .to('results');
    app
      .table('stock')
      .groupBy(() => 'rows')
      .aggregate('rows', count())
      .toStream()
      .to('results');
    const users = app.stream<number>('users');
    users
      .leftJoin('referred', users.keyBy((id) => id).toTable('by-id'), (_, referrer) => referrer ?? -1)
      .to('results');
    app.on('commit', onCommitting);
  }

  stop(): void {}

  waitingFor(): string[] {
    const { unexpected } = this.#context.recorder;
    if (unexpected.length > 0) throw unexpected[0];
    return this.#isDone ? [] : ['the shop waits for its results'];
  }

  async #run(): Promise<void> {
    const { random } = this.#context;
    const client = this.#owner.client();
    const [admin, producer] = [client.admin(), client.producer()];
    await admin.createTopics([
      { name: 'clicks', partitions: 1, configs: KEPT },
      { name: 'users', partitions: 2, configs: KEPT },
      { name: 'results', partitions: 1, configs: KEPT },
      { name: 'stock', partitions: 2, configs: COMPACTED },
    ]);
    await this.#owner.sleep(CHECK_MS);
    for (const name of ['app1', 'app2']) this.#machines.push(new AppMachine(this.#context, name, 0, this));
    const rows = new Set(['always']);
    await producer.send({ topic: 'stock', key: 'always', value: '1' });
    const downRound = random.between(15, 20);
    let partitions = 1;
    let clicks = 0;
    for (let round = 1; round <= ROUNDS; round++) {
      if (round % 6 === 0) await admin.createPartitions('clicks', ++partitions);
      // The newest partition has the oldest record, which is late if the others close its window.
      await producer.send({ topic: 'clicks', partition: partitions - 1, value: '1', timestamp: 10 * round });
      const row = `${random.between(1, ROWS)}`;
      const isDeleted = this.isSuspended || random.chance(0.2);
      rows[isDeleted ? 'delete' : 'add'](row);
      await producer.sendMany([
        ...Array.from({ length: partitions }, (_, partition) => ({
          topic: 'clicks',
          partition,
          value: '1',
          timestamp: 10 * round + 10,
        })),
        { topic: 'stock', key: row, value: isDeleted ? null : '1' },
        { topic: 'users', key: `${round - 1}`, value: `${round}`, timestamp: round },
      ]);
      const window = `clicks@${10 * round}/${10 * round + 10}`;
      this.#expected.set(window, (this.#expected.get(window) ?? 0) + 1);
      if (round < ROUNDS) this.#expected.set(`clicks@${10 * round + 10}/${10 * round + 20}`, partitions);
      this.#expected.set(`${round - 1}`, round === 1 ? -1 : round - 1);
      clicks += partitions + 1;
      await this.#owner.sleep(ROUND_MS);
      if (round === downRound) {
        this.isSuspended = true;
        for (const machine of this.#machines) machine.restart();
      } else if (round === downRound + 6) {
        await this.#owner.sleep(OUTAGE_MS);
        this.isSuspended = false;
      } else if (!this.isSuspended && random.chance(0.1)) random.pick(this.#machines).disturb();
    }
    this.#expected.set('clicks', clicks).set('rows', rows.size);
    await this.#check();
  }

  async #check(): Promise<void> {
    const { world } = this.#context;
    const deadlineMs = world.nowMs + CATCH_UP_MS_MAX;
    const isBusy = () => this.#machines.some((machine) => machine.waitingFor().length > 0);
    do await this.#owner.sleep(CHECK_MS);
    while ((isBusy() || (await this.#wrongResults()).length > 0) && world.nowMs < deadlineMs);
    for (const machine of this.#machines) machine.stop();
    await this.#owner.sleep(CHECK_MS);
    const wrong = await this.#wrongResults();
    if (wrong.length > 0)
      throw new InvariantViolation('stream results differ from the batch', wrong.slice(0, 5).join('\n  '));
  }

  async #wrongResults(): Promise<string[]> {
    const [{ records }] = await readFinalLogs(this.#context, 'results');
    const actual = new Map(
      records.filter(({ isAborted }) => !isAborted).map(({ key, value }) => [key ?? '', Number(value)]),
    );
    return [...new Set([...this.#expected.keys(), ...actual.keys()])]
      .filter((key) => actual.get(key) !== this.#expected.get(key))
      .map((key) => `${key} is ${actual.get(key)}, expected ${this.#expected.get(key)}`);
  }
}
