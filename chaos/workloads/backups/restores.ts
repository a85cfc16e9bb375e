/**
 * Takes backups while transfers and jobs are processed, and then restores them to random points in time. The
 * applications continue in each restored cluster, where they may repeat work but must skip none.
 */

import { createBackup } from '../../../src/backups/runner/create.ts';
import { BackupError } from '../../../src/backups/runner/errors.ts';
import { planRestore, runRestore } from '../../../src/backups/runner/restore/restore.ts';
import type { OdradekClient, TransactionalProducer } from '../../../src/client/index.ts';
import type { ObjectStore } from '../../../src/core/storage/object-store/object-store.ts';
import { type TextRecord, tableOf } from '../../checker/backup-contents.ts';
import { InvariantViolation } from '../../invariants/violation.ts';
import { SimObjectStore } from '../../sim/object-store.ts';
import { ActionLoop } from '../action-loop.ts';
import type { ClientMachine } from '../client-machine.ts';
import { persist, tolerate } from '../queues/queue-run.ts';
import type { Workload, WorkloadContext, WorkloadKind } from '../workload.ts';
import { FOLLOW_UP, PARTITIONS, QUEUE, queueOf, startApplications, TOPICS } from './applications.ts';
import { readPartition, startNewCluster } from './new-cluster.ts';

const RESTORES = 3;
const BACKUP_PAUSE_MS = 4000;
/** Long enough that most points in time fall between an input and its result. */
const WORK_MS = 800;
const ACCOUNTS = ['a', 'b', 'c'];
const CATCH_UP_MS_MAX = 40_000;

export const restores: WorkloadKind = {
  name: 'restores',
  pausesMs: [],
  start: (context) => new Restores(context),
};

/** The wall times of an operation. */
interface Span {
  readonly beganMs: number;
  acknowledgedMs: number;
}

class Restores implements Workload {
  readonly #context: WorkloadContext;
  readonly #machine: ClientMachine;
  readonly #store: ObjectStore;
  readonly #loops: ActionLoop[] = [];
  /** Only the transfers whose commit was attempted. */
  readonly #transfers = new Map<string, Span>();
  readonly #jobs = new Map<string, Span>();
  readonly #onError = (error: Error) => void this.#context.recorder.unexpected.push(error);
  #stopApplications = async () => {};
  #startedMs = 0;
  #stoppedMs: number | undefined;
  #operations = 0;

  constructor(context: WorkloadContext) {
    this.#context = context;
    this.#machine = context.machine('restores');
    this.#store = new SimObjectStore(context.world, 'restores').portFor(this.#machine.machine.incarnation);
    this.#start().catch(this.#onError);
  }

  stop(): void {
    this.#stoppedMs ??= this.#nowMs;
    for (const loop of this.#loops) loop.stop();
  }

  waitingFor(): string[] {
    const [violation] = this.#context.recorder.unexpected;
    if (violation) throw violation;
    const isBusy = this.#loops.length === 0 || this.#loops.some((loop) => loop.isBusy);
    return isBusy ? ['a backup, a transfer or an add is still running'] : [];
  }

  async finalCheck(): Promise<void> {
    const { random, recorder } = this.#context;
    await this.#backUp();
    await this.#stopApplications();
    const spanMs = Math.max(0, (this.#stoppedMs ?? 0) - this.#startedMs);
    for (let index = 0; index < RESTORES; index++)
      await this.#restore(`restored${index}`, this.#startedMs + random.between(0, spanMs));
    if (recorder.unexpected.length > 0) throw recorder.unexpected[0];
  }

  get #nowMs(): number {
    return Math.floor(this.#machine.machine.platform.clock.wallMs());
  }

  async #start(): Promise<void> {
    const [context, machine] = [this.#context, this.#machine];
    const { random } = context;
    const client = machine.client();
    const admin = client.admin();
    for (const name of Object.values(TOPICS))
      await persist(machine, () => admin.createTopic({ name, partitions: PARTITIONS, ifNotExists: true }));
    const queue = queueOf(client);
    await persist(machine, () => queue.add(`first${FOLLOW_UP}`, { delayMs: 1 }));
    await persist(machine, () =>
      admin.alterConfigs({ topic: QUEUE }, { 'queue.finished.retention.ms': 3_600_000 }),
    );
    // A node that does not know the topics yet would rightly make the streams application stop.
    const { index } = context.image();
    while (context.cluster.nodes.some(({ node }) => node && node.store.image.index < index))
      await machine.sleep(100);
    this.#startedMs = this.#nowMs;
    this.#stopApplications = startApplications(context.machine('applications'), WORK_MS, this.#onError);
    let producer: TransactionalProducer | undefined;
    this.#loops.push(
      new ActionLoop(context, machine, async () => {
        producer ??= client.producer({ transactionalId: 'payouts', transactionTimeoutMs: 10_000 });
        await this.#transfer(producer).catch((error: unknown) => {
          void producer?.close().catch(tolerate);
          producer = undefined;
          throw error;
        });
      }),
      new ActionLoop(context, machine, async () => {
        const job = `job${++this.#operations}`;
        const delayMs = random.pick([0, 0, 700]);
        const jobId = random.chance(0.4) ? job : undefined;
        await this.#timed(this.#jobs, job, () => queue.add(job, { delayMs, jobId }));
      }),
      new ActionLoop({ ...context, pauseMs: BACKUP_PAUSE_MS }, machine, () =>
        this.#backUp().catch((error: unknown) => {
          if (!(error instanceof BackupError)) throw error;
        }),
      ),
    );
    if (this.#stoppedMs !== undefined) this.stop();
  }

  async #timed(spans: Map<string, Span>, id: string, operation: () => Promise<unknown>): Promise<void> {
    const span = { beganMs: this.#nowMs, acknowledgedMs: Number.POSITIVE_INFINITY };
    spans.set(id, span);
    await operation();
    span.acknowledgedMs = this.#nowMs;
  }

  async #transfer(producer: TransactionalProducer): Promise<void> {
    const { random } = this.#context;
    const id = `transfer${++this.#operations}`;
    await producer.begin();
    await producer.sendMany(
      [0, 1].map((partition) => ({
        topic: TOPICS.input,
        partition,
        key: random.pick(ACCOUNTS),
        value: `${id}/${partition}`,
      })),
    );
    await this.#machine.sleep(random.exponential(50));
    if (random.chance(0.2)) await producer.abort();
    else await this.#timed(this.#transfers, id, () => producer.commit());
  }

  async #backUp(): Promise<void> {
    const client = this.#machine.client();
    try {
      await createBackup({ cluster: client.internalCluster(), store: this.#store, segmentBytes: 4096 });
    } finally {
      await client.close();
    }
  }

  async #restore(host: string, untilMs: number): Promise<void> {
    const { world, coverage } = this.#context;
    const machine = await startNewCluster(world, host);
    const client = machine.client();
    const cluster = client.internalCluster();
    const plan = await planRestore(cluster, this.#store, { untilMs });
    await runRestore(cluster, plan);
    coverage.note(
      'situation',
      `a restore to a time ${plan.earlierId ? 'between two backups' : 'before the first backup'}`,
    );
    const check = (rule: string, wrong: readonly unknown[]) => {
      if (wrong.length > 0)
        throw new InvariantViolation(rule, `until ${untilMs}: ${wrong.slice(0, 5).join(', ')}`);
    };
    for (const { name, records } of plan.topics) {
      if (!(Object.values(TOPICS) as string[]).includes(name)) continue;
      const { length } = await read(client, name);
      check('a plan miscounts records', length === records ? [] : [`${name} has ${length}, not ${records}`]);
    }
    const legs = valuesOf(await read(client, TOPICS.input));
    const idOf = (leg: string) => leg.slice(0, -2);
    check(
      'torn transaction',
      [...legs].filter((leg) => !legs.has(`${idOf(leg)}/0`) || !legs.has(`${idOf(leg)}/1`)),
    );
    check(
      'restored after the point in time',
      [...legs].filter((leg) => !((this.#transfers.get(idOf(leg))?.beganMs ?? Number.NaN) <= untilMs)),
    );
    check(
      'not restored',
      acknowledgedBefore(this.#transfers, untilMs).filter((id) => !legs.has(`${id}/0`)),
    );

    // New records reuse the offsets of lost ones, and show the state of the streams application.
    await client
      .producer()
      .sendMany(ACCOUNTS.map((key) => ({ topic: TOPICS.input, key, value: `new/${key}` })));
    const stop = startApplications(machine, 0, this.#onError);
    const jobs = acknowledgedBefore(this.#jobs, untilMs).flatMap((job) => [job, job + FOLLOW_UP]);
    const deadlineMs = world.nowMs + CATCH_UP_MS_MAX;
    do await machine.sleep(2000);
    while ((await skippedWork(client, jobs)).length > 0 && world.nowMs < deadlineMs);
    await stop();
    check('work skipped after a restore', await skippedWork(client, jobs));
    for (const name of [host, machine.machine.name]) world.node(name).processCrash();
  }
}

const acknowledgedBefore = (spans: ReadonlyMap<string, Span>, timeMs: number): string[] =>
  [...spans].filter(([, { acknowledgedMs }]) => acknowledgedMs < timeMs).map(([id]) => id);

const valuesOf = (records: readonly TextRecord[]) => new Set(records.map(({ value }) => String(value)));

async function read(client: OdradekClient, topic: string): Promise<TextRecord[]> {
  const partitions = Array.from({ length: PARTITIONS }, (_, partition) =>
    readPartition(client, topic, partition),
  );
  return (await Promise.all(partitions)).flat();
}

/** Compares the results of the three applications with their inputs. */
async function skippedWork(client: OdradekClient, jobs: readonly string[]): Promise<string[]> {
  const [input = [], receipts = [], sent = [], balances = []] = await Promise.all(
    [TOPICS.input, TOPICS.group, TOPICS.queue, TOPICS.streams].map((topic) => read(client, topic)),
  );
  const [received, done, counts] = [valuesOf(receipts), valuesOf(sent), tableOf(balances)];
  return [
    ...[...valuesOf(input)].filter((leg) => !received.has(leg)).map((leg) => `${leg} has no receipt`),
    ...jobs.filter((job) => !done.has(job)).map((job) => `${job} has no result`),
    ...ACCOUNTS.flatMap((account) => {
      const expected = input.filter(({ key }) => key === account).length;
      const actual = counts[`account ${account}`];
      return Number(actual) === expected
        ? []
        : `the account ${account} has the count ${actual}, not ${expected}`;
    }),
  ];
}
