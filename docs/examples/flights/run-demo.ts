import { setTimeout as sleep } from 'node:timers/promises';
import { type Cell, table } from '../../../src/cli/output.ts';
import { type Admin, json, Odradek, string } from '../../../src/client/node.ts';
import { BATCH_SIZE, countedDepartures, SUBTOTALS } from './airports.ts';
import { Departures } from './departures.ts';
import { FlightFacts } from './flight-facts.ts';
import { type Flight, readFlights } from './flights.ts';
import { LogCheck } from './log-check.ts';
import {
  createRefundTopics,
  expectedRefunds,
  LOCK_MS,
  paidRefunds,
  REFUND_DELAY_MINUTES,
} from './refunds.ts';
import { Replay } from './replay.ts';
import type { Screen } from './screen.ts';
import type { Stage } from './stage.ts';

const TOPIC = 'flights';
const GROUP = 'airports';
const PARTITIONS = 6;
const CONSUMERS = 3;
const BUSIEST = 10;
/**
 * Chosen for throughput: the batches are large, and the buffer is large enough to keep the other nodes busy
 * while one is replaced.
 */
const PRODUCER = { lingerMs: 10, batchBytes: 256 * 1024, bufferBytesMax: 32 * 1024 * 1024 };
const WATCH_MS = 50;
/** A longer wait is announced, so that it does not look like a hang. */
const SILENT_MS = 1_500;
/** Without any progress for this long the demo gives up. */
const STUCK_MS = 60_000;
/** The time limit of reading the whole log for the check. */
const READ_MS = 300_000;
const PARTITION_LIST = Array.from({ length: PARTITIONS }, (_, partition) => ({ topic: TOPIC, partition }));

/**
 * Runs the whole demo on an empty cluster: replays the flights, consumes them in a group, kills a consumer
 * and a node on the way, and compares the results with the file.
 * @throws Error with every difference found
 */
export async function runDemo(flights: number, stage: Stage, screen: Screen): Promise<void> {
  const { cluster } = stage;
  screen.event('starting three nodes');
  await cluster.up();
  screen.event(`the cluster is up: ${cluster.bootstrap}`);
  await using client = new Odradek({ edition: 2027, bootstrap: cluster.bootstrap, clientId: 'demo' });
  const demo = new Demo(flights, stage, screen, client);
  await demo.prepare();
  await demo.replayAndConsume();
  await demo.check();
}

class Demo {
  readonly #flights: number;
  readonly #stage: Stage;
  readonly #screen: Screen;
  readonly #client: Odradek;
  readonly #admin: Admin;
  readonly #facts = new FlightFacts();
  readonly #replay: Replay;
  /** Rejects if a consumer exits unexpectedly. */
  readonly #consumerFailed: Promise<never>;
  #onConsumerFailure: (error: Error) => void = () => {};
  #committed = 0;
  #results = new Departures();
  #endToEndSeconds = 0;

  constructor(flights: number, stage: Stage, screen: Screen, client: Odradek) {
    this.#flights = flights;
    this.#stage = stage;
    this.#screen = screen;
    this.#client = client;
    this.#admin = client.admin();
    this.#replay = new Replay(client.producer(PRODUCER), TOPIC, PARTITIONS);
    this.#consumerFailed = new Promise((_, reject) => {
      this.#onConsumerFailure = reject;
    });
    // Prevent an unhandled rejection while nothing awaits the promise.
    this.#consumerFailed.catch(() => {});
  }

  /** Creates the topic and starts the consumers of the group. */
  async prepare(): Promise<void> {
    await this.#admin.createTopic({ name: TOPIC, partitions: PARTITIONS, replicationFactor: 3 });
    this.#screen.event(`created topic ${TOPIC}: ${PARTITIONS} partitions, replication factor 3, min ISR 2`);
    await this.#admin.createTopic({ name: SUBTOTALS });
    await createRefundTopics(this.#client);
    for (let number = 1; number <= CONSUMERS; number++) {
      const { bootstrap } = this.#stage.cluster;
      const options = { bootstrap, group: GROUP, topic: TOPIC, name: `consumer ${number}` };
      this.#stage.startConsumer(options, (error) => this.#onConsumerFailure(error));
    }
    await this.#until('every consumer to have its partitions', () => {
      const owned = this.#stage.consumers.flatMap(({ progress }) => progress.partitions);
      return (
        owned.length === PARTITIONS &&
        this.#stage.consumers.every(({ progress }) => progress.partitions.length > 0 && progress.tasks > 0)
      );
    });
    this.#screen.event(
      `${CONSUMERS} consumer processes share the partitions in group ${GROUP}, and count the flights in transactions`,
    );
    this.#screen.event(
      `they also run a streams job that queues a claim for each delay of ${REFUND_DELAY_MINUTES / 60} hours, and workers that pay it`,
    );
  }

  async replayAndConsume(): Promise<void> {
    const { signal, done } = this.#watch();
    const faults = this.#faults();
    try {
      await this.#unlessConsumersFail(
        Promise.all([this.#replay.run(readFlights(this.#flights), this.#facts), faults]),
      );
      this.#screen.event(`all ${this.#facts.count} records are acknowledged`);
      await this.#untilCommitted();
    } finally {
      signal.abort();
      await done;
    }
    this.#endToEndSeconds = (performance.now() - this.#replay.startedMs) / 1000;
    this.#screen.event('the group has consumed and committed all of them');
    const claims = expectedRefunds(this.#facts).length;
    await this.#until(
      `the workers to pay all ${claims} claims; the killed consumer's locks (${LOCK_MS / 1000} s) and transactions (10 s) must expire first`,
      async () => (await paidRefunds(this.#client)).length >= claims,
    );
    // An open transaction of the killed consumer hides the subtotals that follow it.
    await this.#until(
      "the killed consumer's last transaction to expire",
      async () => (await countedDepartures(this.#client)).total >= this.#facts.count,
    );
    this.#screen.event('the workers have paid all claims; stopping the consumers');
    await Promise.all(this.#stage.consumers.map((consumer) => consumer.stop()));
  }

  /** Compares the log and the group's results with the file. */
  async check(): Promise<void> {
    this.#screen.event('reading the whole log again to compare it with the source file');
    const log = await this.#readLog();
    this.#results = await countedDepartures(this.#client);
    const wrong = [
      ...log.problems(),
      ...this.#facts.departures.differences(this.#results).map((text) => `result of ${text}`),
    ];
    const paid = (await paidRefunds(this.#client)).sort();
    if (paid.join() !== expectedRefunds(this.#facts).sort().join())
      wrong.push(`the refunds differ from the file: ${paid.join(', ')}`);
    this.#screen.endStatus();
    if (wrong.length > 0) {
      throw new Error(
        `the check found ${wrong.length} differences:\n${wrong.map((line) => `  ${line}`).join('\n')}`,
      );
    }
    this.#screen.event(
      `checked: ${log.records} records in the log, every row of the file exactly once, in order per airport`,
    );
    this.#screen.event(
      'checked: the group counted each flight exactly once, so its totals equal those of the file',
    );
    this.#screen.event(
      `checked: the streams job and the queue paid each of the ${paid.length} claims exactly once`,
    );
    this.#report();
  }

  /**
   * Kills one consumer after a quarter of the flights. Halfway, it kills the node that leads most partitions
   * and starts it again.
   */
  async #faults(): Promise<void> {
    await this.#replay.reached(Math.floor(this.#flights / 4));
    this.#killConsumer();
    await this.#replay.reached(Math.floor(this.#flights / 2));
    await this.#killBusiestNode();
  }

  #killConsumer(): void {
    const consumer = this.#stage.consumers[CONSUMERS - 1];
    if (!consumer) return;
    const owned = consumer.progress.partitions.join(' and ');
    consumer.kill();
    this.#screen.event(
      `SIGKILL ${consumer.name} (pid ${consumer.pid}), with partitions ${owned}, ${consumer.progress.tasks} streams tasks and a worker`,
    );
  }

  async #killBusiestNode(): Promise<void> {
    const { id, led } = await this.#busiestLeader();
    const node = this.#stage.cluster.node(id);
    const { pid } = node;
    await node.end('kill');
    this.#screen.event(`SIGKILL node ${id} (pid ${pid}), which leads ${led} of ${PARTITIONS} partitions`);
    await this.#until('new leaders', async () => (await this.#leaders()).every((leader) => leader !== id));
    this.#screen.event(`the other nodes lead all partitions; starting node ${id} again`);
    await this.#stage.cluster.start(id);
    this.#screen.event(`node ${id} is back`);
  }

  async #busiestLeader(): Promise<{ readonly id: number; readonly led: number }> {
    const led = new Map<number, number>();
    for (const leader of await this.#leaders())
      if (leader !== undefined) led.set(leader, (led.get(leader) ?? 0) + 1);
    const [busiest] = [...led].sort(([, a], [, b]) => b - a);
    if (!busiest) throw new Error(`no partition of ${TOPIC} has a leader`);
    return { id: busiest[0], led: busiest[1] };
  }

  async #leaders(): Promise<(number | undefined)[]> {
    const [topic] = await this.#admin.describeTopics([TOPIC]);
    return topic?.partitions.map(({ leader }) => leader) ?? [];
  }

  /** Resolves once the group has committed the end of every partition. */
  async #untilCommitted(): Promise<void> {
    const ends = await this.#admin.listOffsets(PARTITION_LIST, 'latest');
    await this.#until('the group to commit everything', async () => {
      const committed = await this.#admin.fetchOffsets(GROUP);
      this.#committed = committed.reduce((sum, { offset }) => sum + offset, 0);
      return ends.every(
        ({ partition, offset }) =>
          offset === 0 || committed.some((each) => each.partition === partition && each.offset === offset),
      );
    });
  }

  async #readLog(): Promise<LogCheck> {
    const check = new LogCheck(this.#facts);
    await using consumer = this.#client.consumer({ key: string, value: json<Flight>(), from: 'earliest' });
    await consumer.assign(PARTITION_LIST);
    for await (const { partition, offset, key, value } of consumer.untilEnd({ timeoutMs: READ_MS })) {
      if (value) check.add(value, { partition, offset, key: key ?? '' });
      if (check.records % BATCH_SIZE === 0) this.#screen.status(`read ${check.records} records`);
    }
    return check;
  }

  /** Updates the status line until `signal` is aborted. */
  #watch(): { readonly signal: AbortController; readonly done: Promise<void> } {
    const signal = new AbortController();
    const watch = async () => {
      while (!signal.signal.aborted) {
        this.#screen.status(this.#status());
        await sleep(WATCH_MS);
      }
      this.#screen.endStatus();
    };
    return { signal, done: watch() };
  }

  #status(): string {
    const consumed = this.#stage.consumers.reduce((sum, { progress }) => sum + progress.consumed, 0);
    const waitingMs = this.#replay.unavailability.waitingMs(performance.now());
    const waiting =
      waitingMs > 200 ? `, a partition has been unavailable for ${(waitingMs / 1000).toFixed(1)} s` : '';
    return `${this.#replay.acknowledged} of ${this.#flights} acknowledged, ${consumed} consumed${waiting}`;
  }

  /** Polls until the condition is true. Throws if the demo makes no progress for `STUCK_MS`. */
  async #until(what: string, condition: () => boolean | Promise<boolean>): Promise<void> {
    let last = '';
    let progressMs = performance.now();
    let announceAtMs = progressMs + SILENT_MS;
    while (!(await this.#unlessConsumersFail(Promise.resolve(condition())))) {
      if (performance.now() >= announceAtMs) {
        this.#screen.event(`waiting for ${what}`);
        announceAtMs = Number.POSITIVE_INFINITY;
      }
      const now = this.#progressMark();
      if (now !== last) progressMs = performance.now();
      last = now;
      if (performance.now() - progressMs > STUCK_MS) {
        throw new Error(
          `nothing happened for ${STUCK_MS / 1000} s while waiting for ${what} (${this.#status()})`,
        );
      }
      await sleep(WATCH_MS);
    }
  }

  #progressMark(): string {
    const consumed = this.#stage.consumers.map(({ progress }) => progress.consumed);
    return [this.#replay.acknowledged, this.#committed, ...consumed].join();
  }

  #unlessConsumersFail<T>(work: Promise<T>): Promise<T> {
    return Promise.race([work, this.#consumerFailed]);
  }

  #report(): void {
    const rows = this.#results
      .busiest(BUSIEST)
      .map(([origin, { departures, delayTotal, delayWorst }]): Cell[] => [
        origin,
        departures,
        (delayTotal / departures).toFixed(1),
        delayWorst,
      ]);
    const count = this.#facts.count;
    const perSecond = (seconds: number) => Math.round(count / seconds);
    const figures: [string, string][] = [
      ['end to end', `${perSecond(this.#endToEndSeconds)} records/s (${this.#endToEndSeconds.toFixed(1)} s)`],
      ['produce only', `${perSecond(this.#replay.seconds)} records/s (${this.#replay.seconds.toFixed(1)} s)`],
      ['longest produce outage', `${Math.round(this.#replay.unavailability.longestMs)} ms`],
    ];
    this.#screen.print(`\nThe ${BUSIEST} busiest airports of ${count} departures (delays in minutes):\n`);
    this.#screen.print(table(['airport', 'departures', 'mean delay', 'worst delay'], rows));
    this.#screen.print('');
    for (const [name, figure] of figures) this.#screen.print(`${name.padEnd(35)}${figure}`);
  }
}
