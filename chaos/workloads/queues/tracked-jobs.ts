/**
 * Adds tracked jobs and flows, cancels and looks them up, and runs them on workers that crash.
 * `checker/tracked-jobs.ts` compares the statuses with what happened.
 */

import '../../../src/queues/client/admin/queues.ts';
import '../../../src/queues/client/engine.ts';
import {
  type FlowIds,
  type Job,
  type JobContext,
  type Queue,
  UnrecoverableError,
} from '../../../src/client/index.ts';
import { checkTrackedJobs, type JobHistory } from '../../checker/tracked-jobs.ts';
import { InvariantViolation } from '../../invariants/violation.ts';
import { ActionLoop } from '../action-loop.ts';
import type { ClientMachine } from '../client-machine.ts';
import type { Workload, WorkloadContext, WorkloadKind } from '../workload.ts';
import { persist, tolerate } from './queue-run.ts';

const QUEUE = 'tracked';
const SHARED_IDS = ['a', 'b'];
const RUNNING_MAX = 10;
const JOB_MS = 100;
const AWAY_MS_MAX = 2_000;
/** The mean time between two crashes of a worker. */
const CRASH_MS = 5_000;
const REDRIVE_MS = 3_000;

export const TRACKED_JOB_SITUATIONS = [
  'duplicate of an unfinished job',
  'tracked job cancelled',
  'tracked job redriven',
  'parent read the results of its children',
  'parent failed with its child',
] as const;

export const trackedJobs: WorkloadKind = {
  name: 'trackedJobs',
  pausesMs: [],
  start: (context) => new TrackedJobs(context),
};

function allowErasure(job: JobHistory): void {
  job.mayBeErased = true;
  for (const child of job.children) allowErasure(child);
}

class TrackedJobs implements Workload {
  readonly killable: readonly { crash(): void }[];
  readonly #context: WorkloadContext;
  readonly #machine: ClientMachine;
  readonly #queue: Queue<string, string>;
  readonly #jobs = new Map<string, JobHistory>();
  readonly #loops: ActionLoop[] = [];
  readonly #backoffMs: number;
  #events = 0;
  #running = 0;
  #isStopped = false;

  constructor(context: WorkloadContext) {
    this.#context = context;
    this.#machine = context.machine('tracked-app');
    this.#queue = this.#open(this.#machine);
    // The long backoff moves jobs through the delay topic.
    this.#backoffMs = context.random.pick([100, 100, 11_000]);
    const workers = [1, 2].map((number) => context.machine(`tracked-worker${number}`));
    this.killable = workers.map((worker) => ({ crash: () => this.#crash(worker) }));
    for (const worker of workers) this.#work(worker);
    this.#repeat(context.pauseMs, () => this.#act());
    // A redrive deletes records. The checker notices if that loses a dead letter.
    for (const topic of [`dlq.${QUEUE}`, `dlq.${QUEUE}.removed`])
      context.recorder.deletesBefore({ topic, partition: 0 }, Number.MAX_SAFE_INTEGER);
    this.#repeat(REDRIVE_MS, () => this.#redrive());
    this.#repeat(CRASH_MS, async () => context.random.pick(this.killable).crash());
  }

  stop(): void {
    this.#isStopped = true;
    for (const loop of this.#loops) loop.stop();
  }

  waitingFor(): string[] {
    const topic = this.#context.image().topicByName(`${QUEUE}.status`);
    const leader = this.#context.cluster.nodes.find(
      ({ node }) => node?.config.nodeId === topic?.partitions[0]?.leader,
    );
    const unfinished = topic ? (leader?.node?.jobs.unfinishedIn(topic.id) ?? 'unknown') : 0;
    return [
      ...(this.#running > 0 ? [`${this.#running} operations on tracked jobs`] : []),
      ...(unfinished === 0 ? [] : [`${unfinished} tracked jobs are unfinished`]),
      ...[...this.#context.image().openTransactions.keys()].map((id) => `transaction ${id} is open`),
      ...(this.#hasHiddenLetters() ? ['a hanging transaction hides dead letters'] : []),
    ];
  }

  /** A quorum recovery forgets open transactions, and their partitions take up to 20 s to abort them. */
  #hasHiddenLetters(): boolean {
    const topic = this.#context.image().topicByName(`dlq.${QUEUE}`);
    return this.#context.cluster.nodes.some(({ node }) => {
      const log = topic && node?.logs.get(topic.id, 0);
      return log !== undefined && log.lastStableOffset < log.highWatermark;
    });
  }

  async finalCheck(): Promise<void> {
    const queue = this.#queue;
    const jobs = [...this.#jobs.values()];
    // A failed job's record may still be on its way to the dead letters.
    for (let left = 1; left > 0; await this.#machine.sleep(500)) {
      const { waiting, running, retrying, problems } = await persist(this.#machine, () => queue.describe());
      left = waiting + running + retrying + problems.length;
    }
    const { letters } = await persist(this.#machine, () => queue.deadLetters.list({ limit: 1_000 }));
    for (const job of jobs) {
      const { id, name, sharesId, children } = job;
      job.isDeadLetter = letters.some(({ value }) => value === name);
      if (id !== undefined && !sharesId) job.status = await persist(this.#machine, () => queue.getJob(id));
      if (children.length > 0 && job.status?.error?.startsWith('the child'))
        this.#note('parent failed with its child');
    }
    const known = jobs.filter(({ id }) => id !== undefined);
    const anomaly = checkTrackedJobs(known);
    if (anomaly) throw new InvariantViolation(...anomaly);
  }

  #open(machine: ClientMachine): Queue<string, string> {
    return machine.client().queue<string, string>(QUEUE, { partitions: 2, replicationFactor: 3 });
  }

  #repeat(pauseMs: number, operation: () => Promise<void>): void {
    const act = async () => {
      if (this.#running === RUNNING_MAX) return;
      this.#running++;
      operation()
        .catch(tolerate)
        .catch((error: unknown) => this.#context.recorder.unexpected.push(error as Error))
        .finally(() => this.#running--);
    };
    this.#loops.push(new ActionLoop({ ...this.#context, pauseMs }, this.#machine, act));
  }

  #newJob(id: string | undefined | 'own', children: readonly JobHistory[] = []): JobHistory {
    const sentAt = ++this.#events;
    const name = `job${sentAt}`;
    const sharesId = SHARED_IDS.includes(id ?? '');
    const lists = { followUps: [], starts: [], childResults: [], finalStates: [] };
    const job: JobHistory = { name, id: id === 'own' ? name : id, sharesId, sentAt, children, ...lists };
    this.#jobs.set(name, job);
    return job;
  }

  async #act(): Promise<void> {
    const { random } = this.#context;
    if (random.chance(0.2)) return await this.#addFlow();
    const job = this.#newJob(random.chance(0.3) ? random.pick(SHARED_IDS) : 'own');
    const delayMs = random.chance(0.25) ? random.between(1, 1_500) : 0;
    const { id, duplicate } = await this.#queue.add(job.name, { jobId: job.id, delayMs });
    job.added = { at: ++this.#events, duplicate };
    this.#trace(`added ${job.name} as ${id}${duplicate ? ', a duplicate' : ''}`);
    if (duplicate) this.#note('duplicate of an unfinished job');
    if (!job.sharesId) await this.#follow(job, id);
  }

  async #addFlow(): Promise<void> {
    const { random } = this.#context;
    const tree = (depth: number): JobHistory[] =>
      Array.from({ length: random.between(1, 2) }, () =>
        this.#newJob(undefined, depth > 0 && random.chance(0.3) ? tree(depth - 1) : []),
      );
    const flowOf = ({ name, children }: JobHistory): Parameters<Queue<string>['addFlow']>[0] => ({
      value: name,
      children: children.map(flowOf),
    });
    const root = this.#newJob('own', tree(1));
    const added = await this.#queue.addFlow({ ...flowOf(root), jobId: root.id });
    const onAdded = (job: JobHistory, { id, children }: FlowIds) => {
      job.id = id;
      job.added = { at: ++this.#events, duplicate: added.duplicate };
      for (const [at, ids] of children.entries()) onAdded(job.children[at] as JobHistory, ids);
    };
    onAdded(root, added);
    this.#trace(`added the flow ${JSON.stringify(flowOf(root))}`);
    await this.#follow(root, added.id);
  }

  async #follow(job: JobHistory, id: string): Promise<void> {
    const { random } = this.#context;
    await this.#machine.sleep(random.exponential(2 * JOB_MS));
    if (random.chance(0.25)) {
      if (this.#context.cluster.nodes.some(({ node }) => node?.erasure)) allowErasure(job);
      if (!(await this.#queue.cancel(id))) return;
      job.finalStates.push('cancelled');
      this.#trace(`cancelled ${job.name}`);
      this.#note('tracked job cancelled');
      return;
    }
    const status = await this.#queue.getJob(id);
    if (!status) job.finalStates.push('missing');
    else if (status.finishedAt !== undefined) job.finalStates.push(status.state);
  }

  /** Leaves flows alone, because a redriven parent waits for as long as one of its children is dead. */
  async #redrive(): Promise<void> {
    const { letters } = await this.#queue.deadLetters.list({ limit: 1_000 });
    const jobs = letters.flatMap(({ id }) => this.#jobs.get(id) ?? []);
    const job = jobs.find(({ children, isRedriven }) => children.length === 0 && !isRedriven);
    if (!job) return;
    job.isRedriven = true;
    this.#trace(`redriving ${job.name}`);
    await this.#queue.deadLetters.redrive({ ids: [job.name] });
    this.#note('tracked job redriven');
  }

  #crash(worker: ClientMachine): void {
    const { world, random } = this.#context;
    if (!worker.machine.running) return;
    worker.machine.processCrash();
    world.schedule(random.between(1, AWAY_MS_MAX), 'worker is back', () => {
      worker.machine.restart();
      this.#work(worker);
    });
  }

  #work(worker: ClientMachine): void {
    const queue = this.#open(worker);
    const backoff = { type: 'fixed', delayMs: this.#backoffMs } as const;
    const options = { concurrency: 5, attempts: 2, backoff, lockDurationMs: 3_000 };
    queue.work((job, context) => this.#handle(worker, queue, job, context), options);
  }

  async #handle(
    worker: ClientMachine,
    queue: Queue<string, string>,
    { value }: Job<string>,
    context: JobContext,
  ) {
    const { random } = this.#context;
    const job = this.#jobs.get(value) as JobHistory;
    const happens = (chance: number) => !this.#isStopped && random.chance(chance);
    job.starts.push(++this.#events);
    this.#trace(`started ${value}`);
    void context.progress(job.starts.length);
    if (job.children.length > 0) {
      job.childResults.push((await context.children()).map(({ result }) => result));
      this.#note('parent read the results of its children');
    }
    await worker.sleep(random.exponential(JOB_MS));
    if (happens(0.08)) throw new UnrecoverableError('rejected on purpose');
    if (happens(0.15)) throw new Error('failed on purpose');
    if (happens(0.05)) context.postpone(300);
    job.succeededAt ??= ++this.#events;
    // Children have no transaction, because their parents rely on their results.
    if (job.id === value && happens(0.15)) await this.#addFollowUp(queue, job, context);
    return value;
  }

  async #addFollowUp(
    queue: Queue<string, string>,
    job: JobHistory,
    { transaction }: JobContext,
  ): Promise<void> {
    const next = this.#newJob('own');
    job.followUps.push(next);
    await transaction(async (tx) => {
      await queue.add(next.name, { jobId: next.id, transaction: tx });
      next.isAborted = this.#context.random.chance(0.3);
      if (next.isAborted) throw new Error('aborted on purpose');
    });
    next.added = { at: ++this.#events, duplicate: false };
  }

  #trace(event: string): void {
    this.#context.world.trace.add(`tracked ${event}`);
  }

  #note(situation: (typeof TRACKED_JOB_SITUATIONS)[number]): void {
    this.#context.coverage.note('situation', situation);
  }
}
