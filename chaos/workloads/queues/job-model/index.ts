/**
 * Makes random calls of the whole API of tracked jobs, one at a time, and compares every result and lookup with the
 * reference in `checker/job-model/`. Workers start jobs by themselves, but the driver decides how each attempt ends.
 */

import type { DeadJob, JobState, TransactionalProducer } from '../../../../src/client/index.ts';
import { trackingOf } from '../../../../src/queues/protocol/job-tracking.ts';
import { JOB_STATES } from '../../../../src/queues/protocol/messages/list-jobs.ts';
import {
  endingOf,
  matchesCounts,
  matchesLetters,
  matchesList,
  matchJob,
} from '../../../checker/job-model/observations.ts';
import { isReady, type Operation } from '../../../checker/job-model/possibilities.ts';
import { jobOfRun, type ModelJob, WORKER_LOST } from '../../../checker/job-model/reference.ts';
import type { Workload, WorkloadContext, WorkloadKind } from '../../workload.ts';
import { persist, tolerate } from '../queue-run.ts';
import * as calls from './calls.ts';
import { Handlers, OUTCOMES } from './handlers.ts';
import { IDS, ModelRun, QUEUE } from './model-run.ts';

/** Without workers, every result is certain. */
const STEPS_WITHOUT_WORKERS = 12;
const STEPS_MIN = 120;
/** The time after which a call with an unknown outcome can no longer take effect. */
const LATE_MS = 20_000;
/** The time in which dead letters and the counts of `describe` must follow the jobs. */
const LAG_MS = 40_000;
/** The errors that the reference returns too. Any other one leaves the outcome unknown. */
const REJECTIONS = ['INVALID_RECORD', 'JOB_NOT_FOUND'];
const ENDINGS = ['JOB_FAILED', 'JOB_CANCELLED', 'JOB_NOT_FOUND'];

/** What a few runs must reach together. */
export const JOB_MODEL_SITUATIONS = [
  ...['add', 'replace', 'addFlow', 'rerun', 'addChildren', 'cancel', 'promote', 'retry', 'redrive', 'purge'],
  ...[
    'updateJob value',
    'updateJob delay',
    'updateJob priority',
    'clean finished',
    'clean unfinished',
    'drain',
  ],
  ...['committed', 'aborted', 'waitForJob', 'return after the signal', 'job waits for its id'],
  ...OUTCOMES.map((outcome) => `handler ${outcome}`),
  ...['stall', 'crash', 'close'].map((how) => `${how} of a busy worker`),
].map((name) => `job model: ${name}`);

export const jobModel: WorkloadKind = {
  name: 'jobModel',
  pausesMs: [],
  start: (context) => new Driver(context),
};

/** Like `jobModel`, but a job gets children before its handler waits for them, which is otherwise rare. */
export const jobModelSteps: WorkloadKind = {
  name: 'jobModelSteps',
  pausesMs: [],
  start: (context) => new Driver(context, true),
};

const codeIn = (codes: readonly string[]) => (error: { code?: string }) =>
  codes.includes(error.code ?? '') ? error.code : Promise.reject(error);

class Driver implements Workload {
  readonly #hasSteps: boolean;
  /** True if the cluster begins with an old release. */
  readonly #startsOld: boolean;
  readonly #run: ModelRun;
  readonly #handlers: Handlers;
  /** The calls with an unknown outcome, and the times at which they failed. */
  readonly #unknown = new Map<Operation, number>();
  readonly #firstPositions = new Map<string, string>();
  #copies: readonly DeadJob<string>[] = [];
  #producers = 0;
  #producer: TransactionalProducer;
  #isStopped = false;
  #doing: string | undefined = 'its first call';

  constructor(context: WorkloadContext, hasSteps = false) {
    this.#hasSteps = hasSteps;
    this.#startsOld = context.cluster.nodes.some(({ config }) => config.catalogueVersion !== undefined);
    this.#run = new ModelRun(context);
    this.#handlers = new Handlers(this.#run);
    this.#producer = this.#newProducer();
    for (const topic of [`dlq.${QUEUE}`, `dlq.${QUEUE}.removed`])
      context.recorder.deletesBefore({ topic, partition: 0 }, Number.MAX_SAFE_INTEGER);
    this.#drive().catch((error: unknown) =>
      context.world.schedule(0, 'the job model has failed', () => {
        throw error;
      }),
    );
  }

  stop(): void {
    this.#isStopped = true;
  }

  waitingFor(): string[] {
    return [
      ...(this.#doing ? [`the job model waits for ${this.#doing}`] : []),
      ...[...this.#run.context.image().openTransactions.keys()].map((id) => `transaction ${id} is open`),
    ];
  }

  async #drive(): Promise<void> {
    const { context, machine, queue, states } = this.#run;
    await persist(machine, () => queue.configure());
    for (let step = 0; step < STEPS_MIN || !this.#isStopped; step++) {
      if (step === STEPS_WITHOUT_WORKERS) this.#handlers.startWorkers();
      await machine.sleep(context.random.exponential(context.pauseMs));
      await this.#step();
      await this.#lookUp();
    }
    // Every job that may run must get a handler, and every other handler must get its signal.
    while (this.#handlers.idle.size > 0 || states.some((jobs) => jobs.some(isReady))) {
      this.#doing = `its jobs to finish: ${JSON.stringify([...this.#run.records.values()])}`;
      await machine.sleep(200);
      for (const handler of [...this.#handlers.idle])
        if (handler.context.signal.aborted || states.some((jobs) => jobOfRun(jobs, handler) !== undefined))
          await this.#handlers.decide(handler, 'return');
      await this.#lookUp();
    }
    await this.#letters();
    await this.#describe();
    for (const state of JOB_STATES) await this.#list(state);
    this.#doing = undefined;
  }

  async #step(): Promise<void> {
    const run = this.#run;
    const { random } = run.context;
    const idle = [...this.#handlers.idle];
    if (random.chance(0.04)) return await this.#handlers.disturb();
    if (idle.length > 0 && random.chance(0.4)) {
      const handler = random.pick(idle);
      const outcome = random.pick([...OUTCOMES, 'return', 'unrecoverable'] as const);
      if (this.#hasSteps && outcome === 'waitForChildren' && IDS.includes(handler.job.id))
        await this.#call(calls.addChildren(run, handler.job.id));
      if (this.#handlers.idle.has(handler)) await this.#handlers.decide(handler, outcome);
      return;
    }
    const adding = () => random.pick([calls.add, calls.add, calls.addFlow, calls.rerun, calls.cancel])(run);
    const state = random.pick(JOB_STATES.filter((each) => each !== 'running'));
    const actions: [weight: number, act: () => Promise<unknown>][] = [
      [8, () => this.#call(adding())],
      [3, () => this.#inTransaction(adding())],
      [2, () => this.#call(calls.addChildren(run))],
      [3, () => this.#call(calls.updateJob(run))],
      [2, () => this.#call(calls.promote(run))],
      [2, () => this.#retry()],
      [3, async () => this.#call(calls.removeLetters(run, await this.#letters()))],
      [2, () => this.#letters().then(() => this.#call(calls.clean(run, state)))],
      [1, () => this.#call(random.chance(0.5) ? calls.drain(run) : calls.clean(run, 'completed'))],
      [1, () => this.#waitForJob(run.pickId())],
    ];
    await random.pick(actions.flatMap(([weight, act]) => Array<typeof act>(weight).fill(act)))();
  }

  async #call(call: calls.Call, send = () => call.send({}).catch(codeIn(REJECTIONS))): Promise<void> {
    const run = this.#run;
    const what = `${call.name} ${JSON.stringify(call.args)}`;
    // A failover can forget a start that no lookup has shown.
    const shown = [...run.records.values()].flatMap((record) =>
      record?.state === 'running' ? [record.value] : [],
    );
    const running = new Map([...run.runningUntilMs].filter(([value]) => shown.includes(value)));
    const at = run.tick();
    this.#doing = what;
    run.trace(what);
    if (run.context.random.chance(0.3)) this.#resetSoon();
    const outcome = await send().then((result) => ({ result }), tolerate);
    const endedMs = outcome ? run.context.world.nowMs : Infinity;
    const operation: Operation = {
      at,
      apply(reference, choose, previous) {
        const stateOf = (job: ModelJob) => run.stateOf(job, choose, endedMs < (running.get(job.value) ?? 0));
        return call.apply(reference, {
          choose,
          previous,
          stateOf,
          isRunning: (job) => stateOf(job) === 'running',
        });
      },
    };
    run.trace(`returned ${outcome ? outcome.result : 'an unknown outcome'}`);
    run.states.open(operation);
    if (outcome) run.states.confirm(operation, `${what} returned ${outcome.result}`, outcome.result);
    else this.#unknown.set(operation, run.context.world.nowMs);
    run.runningUntilMs.clear();
    run.note(outcome ? call.name : 'unknown outcome');
  }

  /** Often loses the response to a call, so that the client repeats a command that has taken effect. */
  #resetSoon(): void {
    const { world, cluster, random } = this.#run.context;
    world.schedule(random.between(1, 8), 'the connections of the driver break', () => {
      for (const { machine } of cluster.nodes)
        world.network.resetConnections(this.#run.machine.machine.name, machine.name);
    });
  }

  async #inTransaction(call: calls.Call): Promise<void> {
    const run = this.#run;
    const aborts = run.context.random.chance(0.3);
    const abort = new Error('aborted on purpose');
    const transact = () =>
      this.#producer
        .transaction(async (transaction) => {
          await call.send({ transaction });
          if (aborts) throw abort;
        })
        .catch((error) => {
          if (error === abort) return;
          this.#producer = this.#newProducer();
          throw error;
        })
        .then(() => void run.note(aborts ? 'aborted' : 'committed'));
    if (aborts) await transact().catch(tolerate);
    else await this.#call({ ...call, name: `${call.name} in a transaction` }, transact);
  }

  #newProducer() {
    const transactionalId = `model-${++this.#producers}`;
    return this.#run.client.producer({ transactionalId, transactionTimeoutMs: 10_000 });
  }

  async #lookUp(): Promise<void> {
    const run = this.#run;
    const { machine, queue, states, context } = run;
    for (const [operation, failedMs] of this.#unknown)
      if (context.world.nowMs > failedMs + LATE_MS && this.#unknown.delete(operation))
        states.close(operation);
    this.#handlers.check();
    // The first lookup is the most likely to overtake the last call.
    for (const id of new Set([run.lastId, ...IDS])) {
      const record = await persist(machine, () => queue.getJob(id));
      const at = run.tick();
      run.records.set(id, record);
      states.observe(`getJob ${id} returned ${JSON.stringify(record)}`, (jobs) =>
        matchJob(jobs, id, record, at),
      );
    }
    const counts = await persist(machine, () => queue.countJobs());
    this.#require(`countJobs returned ${JSON.stringify(counts)}`, (jobs) => matchesCounts(jobs, counts));
    for (const state of JOB_STATES)
      if (counts[state] > 0 && context.random.chance(states.isCertain ? 0.05 : 0.5)) await this.#list(state);
    if (states.some((jobs) => jobs.some(({ state, hasId }) => state === 'waiting' && !hasId)))
      run.note('job waits for its id');
  }

  async #list(state: JobState): Promise<void> {
    const { jobs: records } = await persist(this.#run.machine, () =>
      this.#run.queue.listJobs({ state, limit: 1_000 }),
    );
    this.#require(`listJobs ${state} returned ${records.map(({ value }) => value)}`, (jobs) =>
      matchesList(jobs, state, records),
    );
  }

  async #waitForJob(id: string): Promise<void> {
    if (!this.#run.states.some((jobs) => endingOf(jobs, id) !== undefined)) return;
    const waiting = this.#run.queue.waitForJob(id, { timeoutMs: 200 });
    const ending = await waiting.then(String, codeIn(ENDINGS)).catch(tolerate);
    if (ending === undefined) return;
    this.#require(`waitForJob ${id} ended with ${ending}`, (jobs) => endingOf(jobs, id) === ending);
    this.#run.note('waitForJob');
  }

  /** Waits until each failed job has its dead letter. */
  async #letters(): Promise<readonly DeadJob<string>[]> {
    let letters: readonly DeadJob<string>[] = [];
    await this.#eventually('the dead letters', async () => {
      const { letters: all } = await this.#run.queue.deadLetters.list({ limit: 1_000 });
      this.#copies = all.filter((letter) => this.#isCopy(letter));
      letters = all.filter((letter) => !this.#copies.includes(letter));
      const values = letters.map(({ value }) => value);
      return [values, (jobs) => matchesLetters(jobs, values)];
    });
    return letters;
  }

  /** At an earlier feature level, the owner can write a dead letter twice. Only lost workers fail a job with the same error again. */
  #isCopy({ position, error, headers }: DeadJob<string>): boolean {
    if (!this.#startsOld) return false;
    const key = JSON.stringify([trackingOf(headers), error]);
    if (!this.#firstPositions.has(key)) this.#firstPositions.set(key, position);
    return this.#firstPositions.get(key) !== position && !error.startsWith(`the ${WORKER_LOST}`);
  }

  /** `retry` would take any dead letter with the id, even a copy. */
  async #retry(): Promise<void> {
    await this.#letters();
    const call = calls.retry(this.#run);
    if (!this.#copies.some(({ id }) => id === call.args)) await this.#call(call);
  }

  /** Once nothing can run, the topics hold only what the jobs call for. */
  #describe(): Promise<void> {
    return this.#eventually('the counts of describe', async () => {
      const { waiting, running, retrying, delayed, dead, waitingChildren, completed } =
        await this.#run.queue.describe();
      const actual = [
        waiting,
        running,
        retrying + delayed,
        dead - this.#copies.length,
        waitingChildren,
        completed,
      ];
      const predicates: ((job: ModelJob) => boolean)[] = [
        ({ state, hasId }) => !hasId && (state === 'waiting' || state === 'delayed'),
        () => false,
        ({ state, hasId }) => hasId && (state === 'delayed' || state === 'retrying'),
        ({ isDeadLetter }) => isDeadLetter,
        ({ state }) => state === 'waiting-children',
        ({ state }) => state === 'completed',
      ];
      return [actual, (jobs) => predicates.every((each, at) => jobs.filter(each).length === actual[at])];
    });
  }

  async #eventually(
    what: string,
    read: () => Promise<[found: unknown, holds: (jobs: readonly ModelJob[]) => boolean]>,
  ): Promise<void> {
    const { machine, states, context } = this.#run;
    this.#doing = what;
    for (const endMs = context.world.nowMs + LAG_MS; ; await machine.sleep(200)) {
      const [found, holds] = await persist(machine, read);
      if (states.allows(holds) || context.world.nowMs > endMs)
        return this.#require(`${what} are ${found}`, holds);
    }
  }

  #require(what: string, holds: (jobs: readonly ModelJob[]) => boolean): void {
    this.#run.states.observe(what, (jobs) => (holds(jobs) ? jobs : undefined));
  }
}
