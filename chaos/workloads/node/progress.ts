/**
 * Checks liveness while a fault lasts. With one faulty node, or a slow or stale name server, every write, commit, job,
 * push and lookup must complete within 10 s. The latency must return to normal, and leaders must stay where they have moved.
 */

import { json, type OdradekClient } from '../../../src/client/index.ts';
import { ActionLoop } from '../action-loop.ts';
import type { ClientMachine } from '../client-machine.ts';
import { Stuck, type Workload, type WorkloadContext, type WorkloadKind } from '../workload.ts';

/** The first fault starts after this time, in which the normal latency is measured. */
export const NORMAL_MS = 6_000;
const RESUME_MS_MAX = 10_000;
const LATENCY_FACTOR_MAX = 2;
/** A partition may move away from a faulty node, and to its preferred replica once more after a restart of all nodes. */
const MOVES_MAX = 3;
const TOPIC = 'progress';
/** Every node leads a partition. */
const PARTITIONS = 5;
/** The records need packets of the full size. */
const PADDING = 'x'.repeat(2_000);

export const progress: WorkloadKind = {
  name: 'progress',
  pausesMs: [],
  start: (context) => new Progress(context),
};

/** Runs the same load, but only checks that no node is fenced or degraded. */
export const noEviction: WorkloadKind = {
  name: 'noEviction',
  pausesMs: [],
  start(context) {
    const load = new Progress(context, Number.POSITIVE_INFINITY);
    const watch = new ActionLoop(context, context.machine(TOPIC), async () => {
      const evicted = [...context.image().brokers.values()].find((each) => each.fenced || each.degradation);
      if (evicted)
        throw new Stuck(
          `node ${evicted.id} was evicted, although all are equally slow: ${evicted.degradation?.reason}`,
        );
    });
    return {
      stop: () => {
        watch.stop();
        load.stop();
      },
      waitingFor: () => load.waitingFor(),
    };
  },
};

class Progress implements Workload {
  readonly #context: WorkloadContext;
  readonly #machine: ClientMachine;
  readonly #resumeMsMax: number;
  readonly #startMs: number;
  /** The unfinished operations, oldest first, with their start times. */
  readonly #pending = new Map<string, number>();
  readonly #writes: { readonly atMs: number; readonly latencyMs: number }[] = [];
  readonly #loops: ActionLoop[] = [];
  /** The leaders of each partition in turn. */
  readonly #leaders: number[][] = Array.from({ length: PARTITIONS }, () => []);
  #stopMs = Number.POSITIVE_INFINITY;

  constructor(context: WorkloadContext, resumeMsMax = RESUME_MS_MAX) {
    this.#context = context;
    this.#machine = context.machine(TOPIC);
    this.#resumeMsMax = resumeMsMax;
    this.#startMs = context.world.nowMs;
    this.#watch(this.#start());
  }

  stop(): void {
    this.#stopMs = this.#context.world.nowMs;
    for (const loop of this.#loops) loop.stop();
  }

  waitingFor(): string[] {
    return [...this.#pending.keys()].slice(0, 1).map((name) => `${name} is unfinished`);
  }

  async finalCheck(): Promise<void> {
    const normalMs = this.#medianMs(0, this.#startMs + NORMAL_MS);
    const finalMs = this.#medianMs(this.#stopMs - 2 * RESUME_MS_MAX, this.#stopMs);
    if (!(finalMs <= LATENCY_FACTOR_MAX * normalMs))
      throw new Stuck(`the median write takes ${finalMs} ms instead of ${normalMs} ms`);
  }

  async #start(): Promise<void> {
    const { random, world, pauseMs } = this.#context;
    const value = json<[number, string]>();
    const client = this.#machine.client();
    await client.admin().createTopic({
      name: TOPIC,
      partitions: PARTITIONS,
      replicationFactor: 3,
      configs: { 'key.index.enable': 'true' },
    });
    const queue = client.queue<[number, string]>('progress-jobs', {
      partitions: PARTITIONS,
      replicationFactor: 3,
    });
    await queue.work(({ value: [n] }) => void this.#pending.delete(`job ${n}`)).ready();
    const consumer = this.#machine.client().consumer({ group: TOPIC, value, autoOffsetReset: 'earliest' });
    consumer.subscribe(TOPIC);
    this.#watch(
      (async () => {
        for (;;) {
          const records = await consumer.poll(1000);
          if (records.length > 0) await consumer.commitSync();
          for (const record of records) this.#pending.delete(`commit ${record.value?.[0]}`);
        }
      })(),
    );
    // Each subscriber connects to a node of its own choice.
    const subscribers = ['a', 'b', 'c'];
    const readers = subscribers.map(() => this.#machine.client());
    for (const [at, name] of subscribers.entries())
      this.#watch(
        (async () => {
          for await (const record of (readers[at] as OdradekClient).subscribe(TOPIC, {
            value,
            from: 'earliest',
          }))
            this.#pending.delete(`push ${record.value?.[0]} to ${name}`);
        })(),
      );
    const producer = client.producer({ value });
    let count = 0;
    const write = async (n: number, atMs: number) => {
      for (const name of [`write ${n}`, `commit ${n}`, ...subscribers.map((name) => `push ${n} to ${name}`)])
        this.#pending.set(name, atMs);
      await producer.send({ topic: TOPIC, partition: n % PARTITIONS, value: [n, PADDING] });
      this.#pending.delete(`write ${n}`);
      this.#writes.push({ atMs, latencyMs: world.nowMs - atMs });
    };
    const act = async () => {
      const n = ++count;
      this.#watch(write(n, world.nowMs));
      if (random.chance(0.3)) {
        this.#pending.set(`lookup ${n}`, world.nowMs);
        const found = random.pick(readers).get(TOPIC, 'missing');
        this.#watch(found.then(() => this.#pending.delete(`lookup ${n}`)));
      }
      if (random.chance(0.5)) {
        this.#pending.set(`job ${n}`, world.nowMs);
        this.#watch(queue.add([n, PADDING]));
      }
      this.#watch(this.#check());
    };
    this.#loops.push(new ActionLoop({ ...this.#context, pauseMs }, this.#machine, act));
  }

  async #check(): Promise<void> {
    const { world, image } = this.#context;
    const [[name, sinceMs] = ['', world.nowMs]] = this.#pending;
    if (world.nowMs - sinceMs > this.#resumeMsMax)
      throw new Stuck(`${name} has waited since ${Math.round(sinceMs)} ms, for over ${this.#resumeMsMax} ms`);
    for (const { partition, leader } of image().topicByName(TOPIC)?.partitions ?? []) {
      const leaders = this.#leaders[partition] as number[];
      if (leader >= 0 && leader !== leaders.at(-1)) leaders.push(leader);
      if (leaders.length > 1 + MOVES_MAX)
        throw new Stuck(`the leader of partition ${partition} flaps: ${leaders}`);
    }
  }

  #medianMs(fromMs: number, toMs: number): number {
    const latencies = this.#writes
      .filter(({ atMs }) => atMs >= fromMs && atMs < toMs)
      .map((each) => each.latencyMs);
    return latencies.sort((a, b) => a - b)[latencies.length >> 1] ?? Number.NaN;
  }

  /** No operation may fail. The run ends at once, because the later checks would only show the consequences. */
  #watch(task: Promise<unknown>): void {
    task.catch((error: Error) =>
      this.#context.world.schedule(0, 'failure', () => {
        throw error instanceof Stuck
          ? error
          : new Stuck(`an operation failed: ${error.message}`, { cause: error });
      }),
    );
  }
}
