/**
 * The property test of event time. Each generated topology runs twice over the same topics: live, and afterwards as
 * a backlog. Instances are killed and restarted in both runs, and both must give the results of a batch computation.
 */

import { type StreamsApp, streams } from '../../../../src/streams/app.ts';
import { batchResults } from '../../../checker/event-time/batch.ts';
import {
  type Case,
  caseOf,
  END,
  type Event,
  partitionOf,
  SPAN_MS,
  START_AT,
  type Topic,
} from '../../../checker/event-time/cases.ts';
import { InvariantViolation } from '../../../invariants/violation.ts';
import type { ClientMachine } from '../../client-machine.ts';
import { readFinalLogs } from '../../live/subscriptions/final-logs.ts';
import type { WorkloadContext, WorkloadKind } from '../../workload.ts';
import { defineTopology } from './topology.ts';

const CASES = 4;
/** The live input is written in this many rounds. Together they take longer than the idle timeout. */
const ROUNDS = 15;
const ROUND_MS = 500;
/** A partition's producer is up to this many rounds behind, which stays within the idle timeout. */
const DELAY_ROUNDS_MAX = 5;
/** An as-of join can only find a change that has been written, so tables are this far ahead in event time. */
const TABLE_LEAD_MS = 100;
/** The second outlasts the idle timeout. */
const DOWN_MS = [300, 7_000];
const CHECK_MS = 500;
const RESULTS_MS_MAX = 35_000;

const generated = (kind: string, dependsOnOrder: boolean): WorkloadKind => ({
  name: kind,
  pausesMs: [],
  start(context) {
    const running = new Set<string>();
    const first = CASES * context.random.between(0, 2);
    for (let i = 0; i < CASES; i++) {
      const name = `case${i}`;
      running.add(name);
      const random = context.random.fork(name);
      new CaseRun({ ...context, random }, name, caseOf(random, first + i, dependsOnOrder))
        .run()
        .catch((error: unknown) => context.recorder.unexpected.push(error as Error))
        .finally(() => running.delete(name));
    }
    return { stop: () => {}, waitingFor: () => [...running].map((name) => `${name} is running`) };
  },
});

export const eventTime = generated('eventTime', false);
export const eventOrder = generated('eventOrder', true);

class CaseRun {
  readonly #context: WorkloadContext;
  readonly #name: string;
  readonly #case: Case;
  readonly #owner: ClientMachine;

  constructor(context: WorkloadContext, name: string, generatedCase: Case) {
    this.#context = context;
    this.#name = name;
    this.#case = generatedCase;
    this.#owner = context.machine(name);
  }

  async run(): Promise<void> {
    const { partitions, topics } = this.#case;
    const name = this.#name;
    const admin = this.#owner.client().admin();
    // The results have event times in 1970.
    const options = { replicationFactor: 1, configs: { 'retention.ms': '-1' } };
    await admin.createTopics([
      ...topics.map((topic) => ({ ...options, name: `${name}-${topic.name}`, partitions })),
      ...['live', 'backlog'].map((mode) => ({ ...options, name: `${name}_${mode}`, partitions: 1 })),
    ]);
    await this.#owner.sleep(CHECK_MS);
    await this.#check(`${name}_live`, this.#write(), ROUNDS * ROUND_MS);
    await this.#check(`${name}_backlog`, Promise.resolve(), ROUND_MS);
  }

  /** Runs an application, disturbs each of its instances once within `disturbMs`, and compares its results. */
  async #check(id: string, written: Promise<void>, disturbMs: number): Promise<void> {
    const { random, world } = this.#context;
    const apps: StreamsApp[] = [];
    const instances = Array.from({ length: random.between(1, 2) }, async (_, i) => {
      const client = this.#context.machine(`${id}-${i}`);
      const first = this.#start(id, client, apps);
      if (random.chance(0.25)) return first;
      await this.#owner.sleep(random.between(0, disturbMs));
      if (random.chance(0.3)) await first.close();
      client.machine.processCrash();
      await this.#owner.sleep(random.pick(DOWN_MS));
      client.machine.restart();
      return this.#start(id, client, apps);
    });
    const [, ...running] = await Promise.all([written, ...instances]);
    const deadlineMs = world.nowMs + RESULTS_MS_MAX;
    const lateRecords = () => apps.reduce((sum, app) => sum + app.metrics().recordsLate, 0);
    do await this.#owner.sleep(CHECK_MS);
    while (lateRecords() === 0 && (await this.#differences(id)).length > 0 && world.nowMs < deadlineMs);
    // A duplicate could still be uncommitted, so the verdict follows the last commits.
    await Promise.all(running.map((app) => app.close()));
    await this.#owner.sleep(CHECK_MS);
    const late = lateRecords();
    const wrong = [...(late > 0 ? [`${late} late records`] : []), ...(await this.#differences(id))];
    if (wrong.length === 0) return;
    const { partitions, steps } = this.#case;
    throw new InvariantViolation(
      'stream results differ from the batch',
      `${id}, ${partitions} partitions, ${JSON.stringify(steps)}: ${wrong.slice(0, 5).join(', ')}`,
    );
  }

  #start(id: string, client: ClientMachine, apps: StreamsApp[]): StreamsApp {
    const { random, recorder } = this.#context;
    const { incarnation } = client.machine;
    const app = streams(client.client(), {
      applicationId: id,
      commitIntervalMs: random.pick([20, 100, 300]),
    });
    defineTopology(app, this.#case, `${this.#name}-`, () => client.sleep(random.exponential(3))).to(id);
    app.run().catch((error: unknown) => {
      if (incarnation.alive) recorder.unexpected.push(error as Error);
    });
    apps.push(app);
    return app;
  }

  async #write(): Promise<void> {
    const { random } = this.#context;
    const producer = this.#owner.client().producer();
    const queues = this.#case.topics.flatMap((topic, i) =>
      Array.from({ length: this.#case.partitions }, (_, partition) => {
        const records = topic.events
          .map((event) => ({ key: topic.isRekeyed ? `other-${event.key}` : event.key, event }))
          .filter(({ key }) => partitionOf(key, this.#case.partitions) === partition);
        // Behind a repartition topic, the end of one partition must close the windows of those that are idle.
        const mayStayIdle = i === 0 && partition > 0 && this.#case.steps[0].op === 'keyBy';
        if (topic.kind === 'stream' && !(mayStayIdle && random.chance(0.5)))
          records.push({ key: this.#keyIn(partition), event: END });
        return { topic, partition, records, delay: random.between(0, DELAY_ROUNDS_MAX) };
      }),
    );
    for (let round = 0; queues.some(({ records }) => records.length > 0); round++) {
      for (const isTable of [true, false]) {
        const due = queues.flatMap(({ topic, partition, records, delay }) => {
          if ((topic.kind !== 'stream') !== isTable) return [];
          const count = records.findIndex(({ event }) => event.at > writtenThrough(topic, round, delay));
          return records.splice(0, count < 0 ? records.length : count).map(({ key, event }) => ({
            topic: `${this.#name}-${topic.name}`,
            partition,
            key,
            value: JSON.stringify(event),
          }));
        });
        if (due.length > 0) await producer.sendMany(due);
      }
      await this.#owner.sleep(ROUND_MS);
    }
  }

  #keyIn(partition: number): string {
    let key = 'end';
    while (partitionOf(key, this.#case.partitions) !== partition) key += '.';
    return key;
  }

  async #differences(topic: string): Promise<string[]> {
    const counts = new Map<string, number>();
    const count = ({ key, n, at }: Event, by: number): void => {
      const text = `${key}=${n} at ${at}`;
      counts.set(text, (counts.get(text) ?? 0) + by);
    };
    for (const event of batchResults(this.#case)) count(event, -1);
    const [{ records }] = await readFinalLogs(this.#context, topic);
    for (const { key, value, timestamp, isAborted } of records)
      if (!isAborted) count({ key: key ?? '', n: Number(value), at: timestamp }, 1);
    return [...counts].flatMap(([text, n]) => (n === 0 ? [] : `${n < 0 ? 'missing' : 'surplus'} ${text}`));
  }
}

/** Returns the event time up to which a partition is written in a round. */
function writtenThrough({ kind }: Topic, round: number, delay: number): number {
  const position = kind === 'stream' ? round - delay : round;
  if (kind === 'loaded' || position >= ROUNDS) return END.at;
  return START_AT + (position * SPAN_MS) / ROUNDS + (kind === 'asOf' ? TABLE_LEAD_MS : 0);
}
