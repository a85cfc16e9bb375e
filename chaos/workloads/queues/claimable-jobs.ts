/**
 * Adds claimable jobs, also in transactions, and flows across two queues, runs them on workers that crash or outlast
 * their locks, and follows the events. `checker/claimable-jobs.ts` judges the result.
 */

import { grantRole } from '../../../src/client/admin/role-changes.ts';
import '../../../src/queues/client/admin/queues.ts';
import '../../../src/queues/client/engine.ts';
import type { TransactionalProducer } from '../../../src/core/client/producer/transactional-producer.ts';
import { JobConflictError } from '../../../src/queues/client/claims/call-lane.ts';
import { ClaimClient, type ClaimSession } from '../../../src/queues/client/claims/claim-client.ts';
import {
  CLAIMABLE_STATES,
  type ClaimableJobView,
  type Claimed,
  type ClaimRequest,
  type NewJob,
} from '../../../src/queues/protocol/job-calls.ts';
import {
  type ClaimHistory,
  checkClaimableJobs,
  type FinalQueue,
  type NumberedEvent,
} from '../../checker/claimable-jobs.ts';
import { InvariantViolation } from '../../invariants/violation.ts';
import { ActionLoop } from '../action-loop.ts';
import type { ClientMachine } from '../client-machine.ts';
import type { Workload, WorkloadContext, WorkloadKind } from '../workload.ts';
import { persist, tolerate } from './queue-run.ts';

const QUEUES = ['claims-a', 'claims-b'];
const ADDER = { username: 'adder', password: 'of the web server' };
const ADDING_MAX = 10;
const SLOTS = 3;
const JOB_MS = 50;
const LOCK_MS = 1_500;
const POLL_MS = 500;
const CALL_TIMEOUT_MS = 8_000;
const AWAY_MS_MAX = 2_000;
/** The mean time between two crashes of a worker. */
const CRASH_MS = 4_000;
const never = () => new AbortController().signal;

export const CLAIMABLE_JOB_SITUATIONS = [
  'claimable job stalled',
  'claimable job lost its lock',
  'claimable parent ran after a child in another queue',
] as const;

export const claimableJobs: WorkloadKind = {
  name: 'claimableJobs',
  pausesMs: [],
  start: (context) => new ClaimableJobs(context),
};

/** Its jobs come from a user with the role `adder`, for whom the nodes carry flows. It requires authentication. */
export const addedJobs: WorkloadKind = {
  name: 'addedJobs',
  pausesMs: [],
  start: (context) => new ClaimableJobs(context, true),
};

class ClaimableJobs implements Workload {
  readonly killable: readonly { crash(): void }[];
  readonly #context: WorkloadContext;
  readonly #machine: ClientMachine;
  readonly #client: ReturnType<ClientMachine['client']>;
  readonly #session: (queue: string) => ClaimSession;
  readonly #adder: Promise<Map<string, ClaimSession>> | undefined;
  readonly #jobs = new Map<string, ClaimHistory>();
  /** The jobs that a worker has tried to complete. */
  readonly #done = new Set<ClaimHistory>();
  readonly #followed = new Map(QUEUES.map((queue): [string, NumberedEvent[]] => [queue, []]));
  readonly #loops: ActionLoop[];
  #locks = 0;
  #adding = 0;
  #isStopped = false;
  #unfinished = ['the claimable jobs are not counted yet'];

  constructor(context: WorkloadContext, hasAdder = false) {
    const machine = context.machine('claims-app');
    const open = this.#connect(machine);
    const sessions = new Map(QUEUES.map((queue) => [queue, open(queue)]));
    const workers = [1, 2].map((number) => context.machine(`claims-worker${number}`));
    this.#context = context;
    this.#machine = machine;
    this.#client = machine.client();
    this.#session = (queue) => sessions.get(queue) as ClaimSession;
    this.#adder = hasAdder ? this.#connectAdder() : undefined;
    this.killable = workers.map((worker) => ({ crash: () => this.#crash(worker) }));
    for (const worker of workers) this.#work(worker);
    for (const queue of QUEUES) this.#forever(machine, () => this.#follow(queue));
    this.#loops = [
      new ActionLoop(context, machine, async () => this.#startAdd()),
      new ActionLoop({ ...context, pauseMs: CRASH_MS }, machine, async () =>
        context.random.pick(this.killable).crash(),
      ),
    ];
  }

  stop(): void {
    if (this.#isStopped) return;
    this.#isStopped = true;
    for (const loop of this.#loops) loop.stop();
    this.#forever(this.#machine, () => this.#countUnfinished());
  }

  waitingFor(): string[] {
    return this.#unfinished;
  }

  async finalCheck(): Promise<void> {
    const queues: FinalQueue[] = [];
    for (const queue of QUEUES) queues.push(await persist(this.#machine, () => this.#read(queue)));
    const anomaly = checkClaimableJobs([...this.#jobs.values()], queues);
    if (anomaly) throw new InvariantViolation(...anomaly);
  }

  /** Returns a function that opens sessions on a new client. */
  #connect(machine: ClientMachine, user?: typeof ADDER): (queue: string) => ClaimSession {
    const client = ClaimClient.of(machine.client(user).internalCluster());
    client.replicationFactor = 3;
    return (queue) => client.session(queue, { timeoutMs: CALL_TIMEOUT_MS, onError: tolerate });
  }

  async #connectAdder(): Promise<Map<string, ClaimSession>> {
    await persist(this.#machine, async () => {
      for (const name of QUEUES)
        await grantRole(this.#client.internalCluster(), `User:${ADDER.username}`, { role: 'adder', name });
      await this.#client.admin().setPassword(ADDER.username, ADDER.password);
    });
    const open = this.#connect(this.#machine, ADDER);
    return new Map(QUEUES.map((queue) => [queue, open(queue)]));
  }

  /** Repeats a step for as long as the process lives. */
  #forever(machine: ClientMachine, step: () => Promise<void>): void {
    const repeat = async () => {
      for (;;) await persist(machine, step);
    };
    repeat().catch(this.#fail);
  }

  #startAdd(): void {
    if (this.#adding === ADDING_MAX) return;
    this.#adding++;
    this.#add()
      .catch(tolerate)
      .catch(this.#fail)
      .finally(() => this.#adding--);
  }

  /** Returns a job, which comes first in `added`, and whose descendants follow it. */
  #newJob(added: NewJob[], depth: number, parent?: NewJob['parent']): ClaimHistory {
    const { random } = this.#context;
    const name = `job${this.#jobs.size + 1}`;
    const queue = random.pick(QUEUES);
    const count = depth > 0 && random.chance(0.3) ? random.between(1, 2) : 0;
    const id = parent || count > 0 || random.chance(0.3) ? name : undefined;
    const children: ClaimHistory[] = [];
    const job = { name, queue, id, children, isAcknowledged: false, claims: [], completions: [] };
    this.#jobs.set(name, job);
    added.push({
      queue,
      id,
      name,
      value: '0',
      addedAt: Math.floor(this.#machine.machine.platform.clock.wallMs()),
      delayMs: random.chance(0.2) ? random.between(1, 1_500) : 0,
      priority: random.pick([0, 0, 1, 2]),
      children: count,
      ...(parent && { parent, route: 'parent' }),
    });
    while (children.length < count) children.push(this.#newJob(added, depth - 1, { queue, id: name }));
    return job;
  }

  async #add(): Promise<void> {
    const jobs: NewJob[] = [];
    const root = this.#newJob(jobs, 2);
    if (jobs.length === 1 && this.#jobs.size % 4 === 0)
      return await this.#addInTransaction(root, jobs[0] as NewJob);
    const session = (this.#adder && (await this.#adder).get(root.queue)) ?? this.#session(root.queue);
    const { results } = await session.add({ jobs });
    root.id = results[0] as string;
    for (const { name } of jobs) (this.#jobs.get(name) as ClaimHistory).isAcknowledged = true;
    this.#trace(`added ${jobs.map(({ name }) => name)} as ${root.id}`);
  }

  /** Adds a job as the source of an outbox does. */
  async #addInTransaction(history: ClaimHistory, job: NewJob): Promise<void> {
    const { name, queue } = history;
    const { tracked } = await this.#client.queue(queue, { replicationFactor: 3 }).internalEngine();
    const withProducer = async (use: (producer: TransactionalProducer) => Promise<unknown>) => {
      const producer = this.#client.producer({
        transactionalId: `claims-${name}`,
        transactionTimeoutMs: 5_000,
      });
      await use(producer).finally(() => producer.close({ timeoutMs: POLL_MS }).catch(tolerate));
    };
    await tracked.requireCommittedJobs();
    try {
      await withProducer((producer) =>
        producer.transaction((transaction) =>
          tracked.addClaimable({ ...job, queue: undefined, children: undefined }, transaction),
        ),
      );
      history.isAcknowledged = true;
      this.#trace(`committed ${name}`);
    } catch (error) {
      tolerate(error);
      // A successor decides the transaction, so that its job cannot appear after the final count.
      await persist(this.#machine, () => withProducer((producer) => producer.transaction(async () => {})));
    }
    // This request waits for the commands of committed transactions.
    await persist(this.#machine, () => tracked.topicOf().count());
  }

  async #follow(queue: string): Promise<void> {
    const followed = this.#followed.get(queue) as NumberedEvent[];
    const after = followed.at(-1)?.[0] ?? 0;
    const page = await this.#session(queue).wait('events', { after }, 4 * POLL_MS, never());
    followed.push(...(page?.events ?? []));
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
    const open = this.#connect(worker);
    const client = worker.processName;
    for (const session of QUEUES.map(open)) {
      for (let slot = 0; slot < SLOTS; slot++)
        this.#forever(worker, async () => {
          let request = this.#newClaim();
          let { job }: Claimed = await session.change('claim', request);
          for (let next = this.#newClaim(); job; [request, next] = [next, this.#newClaim()])
            ({ job } = await this.#run(worker, session, job, request.lock, next));
          await session.wait('work', { client, dueAt: 0, knowsPlainJobs: true }, POLL_MS, never());
        });
      this.#forever(worker, async () => {
        await worker.sleep(2 * POLL_MS);
        const stalled = await session.change('recoverStalled', { stallsMax: 1_000, intervalMs: POLL_MS });
        if (stalled.length > 0) this.#note('claimable job stalled');
        await session.relay(await session.query('attend', { client, name: client, isWorker: true }));
      });
    }
  }

  #newClaim(): ClaimRequest {
    return { lock: `lock${++this.#locks}`, lockMs: LOCK_MS };
  }

  async #run(
    worker: ClientMachine,
    session: ClaimSession,
    { id, name, starts: attempt }: ClaimableJobView,
    lock: string,
    next: ClaimRequest,
  ): Promise<Claimed> {
    const { random } = this.#context;
    const job = this.#jobs.get(name) as ClaimHistory;
    const happens = (chance: number) => !this.#isStopped && random.chance(chance);
    const openChildren = job.children.flatMap((child) => (this.#done.has(child) ? [] : child.name));
    job.claims.push({ attempt, openChildren });
    this.#trace(`started ${name} #${attempt}`);
    if (job.children.some(({ queue }) => queue !== job.queue))
      this.#note('claimable parent ran after a child in another queue');
    await worker.sleep(happens(0.05) ? random.between(LOCK_MS, 3 * LOCK_MS) : random.exponential(JOB_MS));
    try {
      if (happens(0.1)) await session.renew({ locks: [[id, lock]], lockMs: LOCK_MS });
      if (happens(0.15)) {
        const delayMs = random.chance(0.5) ? 300 : undefined;
        return await session.change('release', {
          id,
          lock,
          error: 'on purpose',
          delayMs,
          isCounted: true,
          next,
        });
      }
      this.#done.add(job);
      const claimed = await session.change('finish', {
        id,
        lock,
        state: 'completed',
        result: `${attempt}`,
        next,
      });
      job.completions.push(attempt);
      this.#trace(`completed ${name} #${attempt}`);
      return claimed;
    } catch (error) {
      if (!(error instanceof JobConflictError)) throw error;
      this.#note('claimable job lost its lock');
      return {};
    }
  }

  /** A flow is unfinished for as long as its root is, so the queues need not be counted at the same moment. */
  async #countUnfinished(): Promise<void> {
    await this.#machine.sleep(POLL_MS);
    const unfinished = this.#adding > 0 ? [`${this.#adding} additions of claimable jobs`] : [];
    for (const queue of QUEUES) {
      const { completed, ...counts } = await this.#session(queue).query('counts', {});
      for (const [list, count] of Object.entries(counts))
        if (count > 0) unfinished.push(`${count} claimable jobs of ${queue} are ${list}`);
    }
    this.#unfinished = unfinished;
  }

  async #read(queue: string): Promise<FinalQueue> {
    const session = this.#session(queue);
    const followed = [...(this.#followed.get(queue) ?? [])];
    const ids: string[] = [];
    for (const list of CLAIMABLE_STATES)
      ids.push(...(await session.range('list', { list, start: 0, end: -1 })).items);
    const jobs = await Promise.all(ids.map((id) => session.query('job', { id })));
    const events: NumberedEvent[] = [];
    for (;;) {
      const page = await session.query('events', { after: events.at(-1)?.[0] ?? 0 });
      if (!page) return { queue, jobs: jobs.filter((job) => job !== null), events, followed };
      events.push(...page.events);
    }
  }

  readonly #fail = (error: unknown): void => {
    this.#context.recorder.unexpected.push(error as Error);
  };

  #trace(event: string): void {
    this.#context.world.trace.add(`claims ${event}`);
  }

  #note(situation: (typeof CLAIMABLE_JOB_SITUATIONS)[number]): void {
    this.#context.coverage.note('situation', situation);
  }
}
