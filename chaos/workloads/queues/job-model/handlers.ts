/** Workers whose handlers block until the driver decides their outcome, and the faults of those workers. */

import { type Job, type JobContext, type Queue, UnrecoverableError } from '../../../../src/client/index.ts';
import type { Choose, Operation } from '../../../checker/job-model/possibilities.ts';
import { jobOfRun, type ModelJob, type Reference, type Run } from '../../../checker/job-model/reference.ts';
import { InvariantViolation } from '../../../invariants/violation.ts';
import type { ClientMachine } from '../../client-machine.ts';
import { tolerate } from '../queue-run.ts';
import { add } from './calls.ts';
import { DELAY_MS, type ModelRun, openQueue } from './model-run.ts';

const LOCK_MS = 2_000;
/** A lease cannot be lost this soon after it was granted. */
const CERTAIN_MS = 500;

export const OUTCOMES = [
  'return',
  'throw',
  'unrecoverable',
  'postpone',
  'update',
  'waitForChildren',
  'transaction',
] as const;
type Outcome = (typeof OUTCOMES)[number];

interface WorkerProcess {
  readonly machine: ClientMachine;
  readonly client: ModelRun['client'];
  readonly queue: Queue<string, string>;
  isDisturbed: boolean;
}

export interface Handler extends Run {
  readonly job: Job<string>;
  readonly context: JobContext;
  readonly process: WorkerProcess;
  /** Ends the handler with what the function returns or throws. */
  end(last: () => string): void;
}

export class Handlers {
  /** The handlers that wait for an instruction. */
  readonly idle = new Set<Handler>();
  readonly #run: ModelRun;
  readonly #processes = new Set<WorkerProcess>();
  /** What to do when a worker emits the event that confirms an outcome. */
  readonly #expected = new Map<Job<string>, () => void>();
  /** The checks that wait until the reference knows the call that is in flight. */
  readonly #checks: (() => void)[] = [];

  constructor(run: ModelRun) {
    this.#run = run;
  }

  startWorkers(): void {
    this.#run.hasWorkers = true;
    for (const number of [1, 2]) this.#start(this.#run.context.machine(`model-worker${number}`));
  }

  /** Checks what handlers have received, and the outcomes that workers have confirmed. */
  check(): void {
    for (const check of this.#checks.splice(0)) check();
  }

  /** Crashes a worker, closes it by force, or stalls its connections until it has lost its locks. */
  async disturb(): Promise<void> {
    const { random, world, cluster } = this.#run.context;
    const process = [...this.#processes].find(({ isDisturbed }) => !isDisturbed && random.chance(0.7));
    if (!process || [...this.#processes].some(({ isDisturbed }) => isDisturbed)) return;
    const { machine } = process.machine;
    const how = random.pick(['stall', 'stall', 'crash', 'close'] as const);
    const handlers = [...this.idle].filter((handler) => handler.process === process);
    this.#run.trace(`${how} ${machine.name}`);
    if (handlers.length > 0) this.#run.note(`${how} of a busy worker`);
    this.#run.runningUntilMs.clear();
    process.isDisturbed = true;
    if (how === 'stall') {
      const resumes = cluster.nodes.map((node) => world.network.stall(machine.name, node.machine.name));
      world.schedule(random.between(LOCK_MS, 2 * LOCK_MS), 'stall is over', () => {
        for (const resume of resumes) resume();
        process.isDisturbed = false;
      });
      // This report arrives when another worker may have the job.
      if (handlers[0]) await this.decide(handlers[0], 'return');
      return;
    }
    if (how === 'close') await process.client.close({ timeoutMs: 0 }).catch(tolerate);
    machine.processCrash();
    for (const handler of this.idle) if (handler.process === process) this.idle.delete(handler);
    world.schedule(random.between(1, 1_000), 'worker is back', () => {
      this.#processes.delete(process);
      machine.restart();
      this.#start(process.machine);
    });
  }

  /** Lets a handler act. Its effect is confirmed later, or never. */
  async decide(handler: Handler, outcome: Outcome): Promise<void> {
    const run = this.#run;
    const { job, context, attempt } = handler;
    const text = `r${run.tick()}`;
    this.idle.delete(handler);
    run.runningUntilMs.clear();
    run.trace(`${context.signal.aborted ? 'aborted' : outcome} ${job.value}#${attempt} ${text}`);
    if (context.signal.aborted) {
      run.note('return after the signal');
      handler.end(() => 'unfinished');
      return;
    }
    const open = (apply: (reference: Reference, own: ModelJob, choose: Choose) => unknown) =>
      this.#open(handler, outcome, apply);
    const goOn = () => this.#processes.has(handler.process) && this.idle.add(handler);
    if (outcome === 'update') {
      const confirm = open((reference, own) => reference.setValue(own, text));
      context
        .update(text)
        .then(() => confirm(), tolerate)
        .then(goOn);
    } else if (outcome === 'waitForChildren') {
      const confirm = open((reference, own) => reference.waitForChildren(own));
      const onError = (error: { code?: string }) => {
        if (error.code !== 'ABORTED') return void goOn();
        confirm(true);
        handler.end(() => 'suspended');
      };
      context.waitForChildren().then(() => [confirm(false), goOn()], onError);
    } else if (outcome === 'transaction') this.#transact(handler, text);
    else if (outcome === 'return') {
      this.#expected.set(
        job,
        open((reference, own) => reference.complete(own, text)),
      );
      handler.end(() => text);
    } else if (outcome === 'postpone') {
      const delay = run.context.random.pick(['brief', 'long'] as const);
      this.#expected.set(
        job,
        open((reference, own) => reference.requeue(own, 'delayed', delay)),
      );
      handler.end(() => context.postpone(DELAY_MS[delay]));
    } else {
      this.#expected.set(
        job,
        open((reference, own) => fail(reference, own, outcome === 'throw' ? attempt : Infinity, text)),
      );
      handler.end(() => {
        throw outcome === 'throw' ? new Error(text) : new UnrecoverableError(text);
      });
    }
    await run.machine.sleep(30);
  }

  /** Adds a job in the handler's transaction. If the worker dies after the commit, the result is lost. */
  #transact(handler: Handler, text: string): void {
    const run = this.#run;
    const call = add(run, handler.process.queue);
    run.trace(`${call.name} ${JSON.stringify(call.args)}`);
    const adding: Operation = {
      at: run.tick(),
      apply: (reference) => call.apply(reference, undefined as never),
    };
    run.states.open(adding);
    this.#open(handler, 'transaction', (reference, own, choose) => {
      const ending = choose([text, undefined, 'aborted']);
      if (ending === 'aborted') fail(reference, own, handler.attempt, text);
      else reference.complete(own, ending);
    });
    handler.context
      .transaction((transaction) => call.send({ transaction }))
      .then(
        () => {
          run.note('handler transaction');
          this.#checks.push(() => run.states.confirm(adding, `the handler of ${handler.value} committed`));
          handler.end(() => text);
        },
        (cause) =>
          handler.end(() => {
            throw new Error(text, { cause });
          }),
      );
  }

  /** Opens an operation that requires the handler's lease, and returns the function that confirms it. */
  #open(
    handler: Handler,
    outcome: Outcome,
    apply: (reference: Reference, own: ModelJob, choose: Choose) => unknown,
  ): (result?: boolean) => void {
    const run = this.#run;
    const operation: Operation = {
      at: run.tick(),
      isPossible: (jobs) => jobOfRun(jobs, handler) !== undefined,
      apply: (reference, choose) =>
        apply(reference, jobOfRun(reference.jobs, handler) as ModelJob, choose) !== false,
    };
    run.states.open(operation);
    return (result) =>
      this.#checks.push(() => {
        run.states.confirm(
          operation,
          `${outcome} of ${handler.value}#${handler.attempt} was accepted`,
          result,
        );
        if (result !== false) run.note(`handler ${outcome}`);
      });
  }

  #start(machine: ClientMachine): void {
    const client = machine.client();
    const process = { machine, client, queue: openQueue(client), isDisturbed: false };
    const worker = process.queue.work((job, context) => this.#handle(process, job, context), {
      concurrency: 2,
      attempts: 1_000,
      backoff: { type: 'fixed', delayMs: DELAY_MS.brief },
      lockDurationMs: LOCK_MS,
    });
    const confirm = ({ job }: { job: Job<string> }) => this.#expected.get(job)?.();
    worker.on('completed', confirm);
    worker.on('postponed', confirm);
    worker.on('failed', (event) => 'code' in event.error || confirm(event));
    this.#processes.add(process);
  }

  #handle(process: WorkerProcess, job: Job<string>, context: JobContext): Promise<string> {
    const run = this.#run;
    const { value, attempt } = job;
    run.trace(`started ${value}#${attempt} on ${process.machine.machine.name}`);
    this.#checks.push(() => {
      const hasNoneLeft = ({ value: own, seen, options }: ModelJob) =>
        own === value && seen.attempts >= (options.attempts ?? Infinity) && attempt > seen.attempts;
      if (!run.states.mayHaveRun(value) || !run.states.some((jobs) => !jobs.some(hasNoneLeft)))
        throw new InvariantViolation(
          'job model',
          `a handler received ${value}#${attempt}, which must not run`,
        );
    });
    if (!process.isDisturbed) run.runningUntilMs.set(value, run.context.world.nowMs + CERTAIN_MS);
    return new Promise<() => string>((end) => {
      this.idle.add({ value, attempt, at: run.tick(), job, context, process, end });
    }).then((last) => last());
  }
}

function fail(reference: Reference, job: ModelJob, attempt: number, error: string): void {
  const { attempts = Infinity, backoff = 'brief' } = job.options;
  if (attempt >= attempts) reference.fail(job, error);
  else reference.requeue(job, 'retrying', backoff);
}
