/**
 * The application that moves between a primary and its standby: transfers, which a streams application counts, and a
 * queue with plain, delayed and tracked jobs. It notes all that it sees in a `StandbyHistory`.
 */

import {
  type Job,
  type JobContext,
  json,
  LogTruncationError,
  type OdradekClient,
  type Queue,
  string,
  type TransactionalProducer,
} from '../../../src/client/index.ts';
import { streams } from '../../../src/streams/app.ts';
import { count } from '../../../src/streams/dsl/index.ts';
import type { FinalState, JobSpan, Span, StandbyHistory } from '../../checker/standbys.ts';
import type { SimCluster } from '../../cluster/sim-cluster.ts';
import { ActionLoop } from '../action-loop.ts';
import { readPartition } from '../backups/new-cluster.ts';
import { ClientMachine } from '../client-machine.ts';
import { persist, tolerate } from '../queues/queue-run.ts';
import type { WorkloadContext } from '../workload.ts';

const PARTITIONS = { payouts: 2, balances: 1, invoices: 1, probes: 1 };
const LAYOUT = { partitions: 2, replicationFactor: 3 };
const ACCOUNTS = ['a', 'b', 'c'];
/** It fails until the end, so that every later job finishes beyond the start offset of its partition. */
const STUBBORN = 'stubborn';
const PROBE_MS = 400;
/** A frozen or moved cluster serves this client id instead of redirecting it. */
export const TOOL_ID = 'odradek-cli';

const queueOf = (client: OdradekClient) => client.queue<string, string>('orders', LAYOUT);

export class Shop {
  /** The clusters that receive probes. A lost primary is rightly writable until the link is reversed. */
  readonly probed = new Set<SimCluster>();
  readonly #context: WorkloadContext;
  readonly #sites: readonly SimCluster[];
  readonly #history: StandbyHistory;
  #machine: ClientMachine;
  #loops: ActionLoop[] = [];
  #running = new Set<Promise<unknown>>();
  #operations = 0;
  #isStopped = false;

  constructor(context: WorkloadContext, sites: readonly SimCluster[], history: StandbyHistory) {
    this.#context = context;
    this.#sites = sites;
    this.#history = history;
    this.#machine = context.machine('shop');
    for (const site of sites) this.probed.add(site);
  }

  get isBusy(): boolean {
    return this.#running.size > 0 || this.#loops.some((loop) => loop.isBusy);
  }

  get nowMs(): number {
    const { world } = this.#context;
    return world.startWallMs + world.nowMs;
  }

  async setUp(primary: SimCluster): Promise<void> {
    const machine = this.#machineFor(primary);
    const client = machine.client();
    for (const [name, partitions] of Object.entries(PARTITIONS))
      await persist(machine, () =>
        client.admin().createTopic({ name, partitions, replicationFactor: 3, ifNotExists: true }),
      );
    const job = this.#newJob(STUBBORN, { isTracked: false, hasInvoice: true });
    await persist(machine, () => queueOf(client).add(STUBBORN, { id: STUBBORN }));
    job.endedMs = this.nowMs;
    await client.close();
    // A node that does not know the topics yet would rightly make the streams application stop.
    while (primary.nodes.some(({ node }) => node && !node.store.image.topicByName('probes')))
      await machine.sleep(100);
  }

  /** Starts the process with the address of a cluster. */
  start(primary: SimCluster): void {
    const { machine } = this.#machine;
    if (!machine.running) machine.restart();
    this.#machine = this.#machineFor(primary);
    this.#running = new Set();
    const queue = queueOf(this.#machine.client());
    this.#startWorker();
    this.#startStreams();
    this.#inBackground(this.#resendTrackedJobs(queue));
    const { pauseMs } = this.#context;
    const repeat = (pauseMs: number, act: () => Promise<void>) =>
      new ActionLoop({ ...this.#context, pauseMs }, this.#machine, act);
    this.#loops = [
      repeat(pauseMs, this.#teller()),
      repeat(pauseMs, () => this.#add(queue)),
      repeat(pauseMs, () => this.#add(queue)),
      ...this.#sites.map((site) => repeat(PROBE_MS, this.#prober(site))),
    ];
  }

  kill(): void {
    this.#machine.machine.processCrash();
  }

  /** Stops writing, and lets all jobs succeed. */
  stop(): void {
    this.#isStopped = true;
    for (const loop of this.#loops) loop.stop();
  }

  /** Reads all results. `client` belongs to another process. */
  async finalState(client: OdradekClient): Promise<FinalState> {
    const tracked = [...this.#history.jobs].filter(([, { isTracked }]) => isTracked);
    const queue = queueOf(client);
    const [payouts, balances, invoices, probes, statuses] = await Promise.all([
      this.payoutsIn(client),
      readPartition(client, 'balances', 0),
      readPartition(client, 'invoices', 0),
      readPartition(client, 'probes', 0),
      Promise.all(tracked.map(async ([name]) => [name, await queue.getJob(name)] as const)),
    ]);
    return { payouts, balances, invoices, probes, statuses: new Map(statuses) };
  }

  async payoutsIn(client: OdradekClient): Promise<FinalState['payouts']> {
    const partitions = await Promise.all([0, 1].map((at) => readPartition(client, 'payouts', at)));
    for (const [partition, records] of partitions.entries())
      for (const { offset, value } of records) this.#history.names(`${partition}@${offset}`, `${value}`);
    return partitions.flat();
  }

  #machineFor({ bootstrap }: SimCluster): ClientMachine {
    const { world, recorder } = this.#context;
    return new ClientMachine(world, this.#machine.machine.name, bootstrap, {
      onTruncated: ({ topic, partition, offset, divergentOffset }) =>
        recorder.unexpected.push(new LogTruncationError(topic, partition, offset, divergentOffset)),
      recoveries: () => 0,
      mayMove: true,
    });
  }

  #inBackground(task: Promise<unknown>): void {
    const running = this.#running;
    running.add(task);
    task
      .catch((error: Error) => this.#context.recorder.unexpected.push(error))
      .finally(() => running.delete(task));
  }

  #begin(): Span {
    return { beganMs: this.nowMs, endedMs: Number.POSITIVE_INFINITY };
  }

  #teller(): () => Promise<void> {
    const client = this.#machine.client();
    let producer: TransactionalProducer | undefined;
    return async () => {
      producer ??= client.producer({ transactionalId: 'payouts', transactionTimeoutMs: 10_000 });
      await this.#transfer(producer).catch((error: unknown) => {
        void producer?.close().catch(tolerate);
        producer = undefined;
        throw error;
      });
    };
  }

  async #transfer(producer: TransactionalProducer): Promise<void> {
    const { random } = this.#context;
    const name = `transfer${++this.#operations}`;
    await producer.begin();
    for (const partition of [0, 1]) {
      const value = `${name}/${partition}`;
      const { offset } = await producer.send({
        topic: 'payouts',
        partition,
        key: random.pick(ACCOUNTS),
        value,
      });
      if (offset >= 0) this.#history.names(`${partition}@${offset}`, value);
      await this.#machine.sleep(random.exponential(60));
    }
    if (random.chance(0.2)) return producer.abort();
    const span = this.#begin();
    this.#history.transfers.set(name, span);
    await producer.commit();
    span.endedMs = this.nowMs;
  }

  #prober(site: SimCluster): () => Promise<void> {
    const client = this.#machineFor(site).client(null, TOOL_ID);
    return async () => {
      if (!this.probed.has(site)) return;
      const value = `probe${++this.#operations}`;
      const span = { ...this.#begin(), site: this.#sites.indexOf(site) };
      this.#history.probes.set(value, span);
      const producer = client.producer({ deliveryTimeoutMs: 1_000, requestTimeoutMs: 900, lingerMs: 0 });
      try {
        await producer.send({ topic: 'probes', value });
        span.endedMs = this.nowMs;
      } finally {
        await producer.close({ timeoutMs: 0 });
      }
    };
  }

  #newJob(name: string, kind: Pick<JobSpan, 'isTracked' | 'hasInvoice'>): JobSpan {
    const job = { ...this.#begin(), ...kind, startsMs: [], completionsMs: [] };
    this.#history.jobs.set(name, job);
    return job;
  }

  async #add(queue: Queue<string, string>): Promise<void> {
    const { random } = this.#context;
    const name = `job${++this.#operations}`;
    const job = this.#newJob(name, { isTracked: random.chance(0.4), hasInvoice: random.chance(0.5) });
    const delayMs = random.pick([0, 0, 0, 700, 4_000]);
    const { id } = await queue.add(name, { delayMs, ...(job.isTracked && { jobId: name }) });
    job.endedMs = this.nowMs;
    this.#history.names(id, name);
  }

  /** Sends the tracked jobs again that a forced promotion has lost. From then on, the cluster owes all of them. */
  async #resendTrackedJobs(queue: Queue<string, string>): Promise<void> {
    const machine = this.#machine;
    const doubtful = [...this.#history.jobs].filter(
      ([, { isTracked, endedMs }]) =>
        isTracked && Number.isFinite(endedMs) && !this.#history.isDurable(endedMs),
    );
    for (const [name, job] of doubtful)
      await persist(machine, async () => {
        if (!(await queue.getJob(name))) await queue.add(name, { jobId: name });
        job.endedMs = this.nowMs;
      });
  }

  #startWorker(): void {
    const machine = this.#machine;
    const { random } = this.#context;
    const handle = async ({ id, value: name }: Job<string>, { transaction }: JobContext) => {
      const job = this.#history.jobs.get(name) as JobSpan;
      this.#history.names(id, name);
      job.startsMs.push(this.nowMs);
      await machine.sleep(random.exponential(random.chance(0.05) ? 1_500 : 80));
      if (!this.#isStopped && (name === STUBBORN || random.chance(0.1))) throw new Error('failed on purpose');
      if (job.hasInvoice) await transaction((tx) => tx.send({ topic: 'invoices', value: name }));
      return name;
    };
    const backoff = { type: 'fixed', delayMs: 1_000 } as const;
    queueOf(machine.client())
      .work(handle, { concurrency: 8, attempts: 1_000, backoff, lockDurationMs: 3_000 })
      .on('completed', ({ job }) => this.#history.jobs.get(job.value)?.completionsMs.push(this.nowMs));
  }

  #startStreams(): void {
    const { incarnation } = this.#machine.machine;
    const app = streams(this.#machine.client(), { applicationId: 'ledger', commitIntervalMs: 300 });
    app
      .stream('payouts', { value: string })
      .repartition('by-account')
      .groupByKey()
      .aggregate('counts', count())
      .toStream()
      .to('balances', { value: json<number>() });
    // Neither a fault nor a switch justifies stopping the application.
    app.run().catch((error: Error) => {
      if (incarnation.alive) this.#context.recorder.unexpected.push(error);
    });
  }
}
