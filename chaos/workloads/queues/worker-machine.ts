import { type Job, type JobContext, UnrecoverableError } from '../../../src/client/index.ts';
import type { Add } from '../../checker/queues/history.ts';
import type { ClientMachine } from '../client-machine.ts';
import { jobName, type QueueRun, type TextQueue, tolerate } from './queue-run.ts';

const CONCURRENCY_MAX = 8;
/** The mean duration of an ordinary job. */
const JOB_MS = 30;
/** The share of attempts that outlast a lock, so that it must be renewed. Some of them time out. */
const SLOW_CHANCE = 0.04;
/** Where leases are checked, this share of the attempts lasts through several faults. */
const LONG_CHANCE = 0.3;
const LONG_MS_MAX = 15_000;
const FAIL_CHANCE = 0.15;
/** A retry fails more often, so that some jobs run out of attempts. */
const FAIL_AGAIN_CHANCE = 0.5;
const REJECT_CHANCE = 0.03;
const TRANSACTION_CHANCE = 0.15;
const ABORT_CHANCE = 0.2;
/** The longest time for which a worker is down or paused. */
const AWAY_MS_MAX = 4000;
const HURRIED_CLOSE_MS = 10;
/** Where leases are checked, a pause outlasts the grace period of a new leader. */
const LONG_PAUSE_MS = 6000;
/** A worker that is paused before it has reconnected cannot be told from a dead one. */
const RECONNECT_MS = 2000;

/** A machine that runs one worker, whose handler is sometimes slow, fails or uses a transaction. */
export class WorkerMachine {
  readonly #run: QueueRun;
  readonly #client: ClientMachine;
  /** Undefined while the worker is closing. */
  #worker: ReturnType<TextQueue['work']> | undefined;
  #resetAtMs = Number.NEGATIVE_INFINITY;

  constructor(run: QueueRun, name: string) {
    this.#run = run;
    this.#client = run.context.machine(name);
    run.calm.workers.push(this.#client.machine);
    this.#start();
  }

  waitingFor(): string[] {
    return this.#worker ? [] : [`${this.#client.processName} waits for its worker to close`];
  }

  /** Kills the process or powers the machine off, and restarts it later. */
  crash(): void {
    const { world, random } = this.#run.context;
    const { machine } = this.#client;
    if (!machine.running) return;
    this.#note('exit');
    if (random.chance(0.5)) machine.processCrash();
    else machine.powerLoss();
    world.schedule(random.between(1, AWAY_MS_MAX), 'worker is back', () => {
      machine.restart();
      this.#start();
    });
  }

  /** Kills, pauses or gracefully restarts the worker, or resets its connections. */
  disturb(): void {
    const { running, paused } = this.#client.machine;
    if (!running || paused) return;
    const restart = () => this.#run.watch(this.#restart());
    const [crash, pause, reset] = [() => this.crash(), () => this.#pause(), () => this.#reset()];
    const mild = this.#run.checksLeases ? [pause, pause, reset, reset] : [];
    this.#run.context.random.pick([crash, pause, restart, reset, ...mild])();
  }

  /** Closes the worker without waiting for its jobs, which returns them. */
  returnJobs(): void {
    const { running, paused } = this.#client.machine;
    if (running && !paused) this.#run.watch(this.#restart(HURRIED_CLOSE_MS));
  }

  #reset(): void {
    const { world, cluster } = this.#run.context;
    const { name } = this.#client.machine;
    this.#resetAtMs = world.nowMs;
    for (const { machine } of cluster.nodes)
      if (!world.network.isCut(name, machine.name)) world.network.resetConnections(name, machine.name);
  }

  #note(type: 'exit' | 'pause'): void {
    this.#run.record({ type, worker: this.#client.machine.name, trueMs: this.#run.context.world.nowMs });
  }

  #noteHandler(type: 'start' | 'stop', job: string): void {
    const { context, calm } = this.#run;
    const worker = this.#client.machine.name;
    this.#run.record({
      type,
      job,
      worker,
      trueMs: context.world.nowMs,
      calmSinceMs: calm.sinceMs,
      pausedMs: { ...calm.pausedMs },
    });
  }

  #pause(): void {
    const { world, random } = this.#run.context;
    const { machine } = this.#client;
    if (this.#run.checksLeases && world.nowMs < this.#resetAtMs + RECONNECT_MS) return;
    this.#note('pause');
    machine.pause();
    world.schedule(
      this.#run.checksLeases ? LONG_PAUSE_MS : random.between(1, AWAY_MS_MAX),
      'end of pause',
      () => {
        if (machine.paused) machine.resume();
      },
    );
  }

  async #restart(timeoutMs?: number): Promise<void> {
    const worker = this.#worker;
    if (!worker) return;
    this.#worker = undefined;
    this.#note('exit');
    await worker
      .close({ timeoutMs: timeoutMs ?? this.#run.context.random.pick([HURRIED_CLOSE_MS, AWAY_MS_MAX]) })
      .catch(tolerate);
    this.crash();
  }

  get #timeoutMs(): number {
    return 2 * this.#run.settings.lockDurationMs;
  }

  #start(): void {
    const { context, settings } = this.#run;
    const queue = this.#run.open(this.#client.client());
    this.#worker = queue.work((job, jobContext) => this.#handle(queue, job, jobContext), {
      ...settings,
      concurrency:
        context.random.between(1, CONCURRENCY_MAX) + (this.#run.checksLeases ? CONCURRENCY_MAX : 0),
      timeoutMs: this.#timeoutMs,
    });
    this.#worker.on('completed', ({ job }) => this.#run.record({ type: 'complete', job: jobName(job) }));
  }

  /** Ignores `signal`, as a careless handler would. The result of a job is its name. */
  async #handle(queue: TextQueue, job: Job<string>, { transaction }: JobContext): Promise<string> {
    const { context, settings } = this.#run;
    const { random } = context;
    const name = jobName(job);
    this.#noteHandler('start', name);
    const { checksLeases } = this.#run;
    const slowMs = checksLeases
      ? LONG_MS_MAX * random.float()
      : settings.lockDurationMs * (1 + 1.3 * random.float());
    const isSlow = this.#happens(checksLeases ? LONG_CHANCE : SLOW_CHANCE);
    if (isSlow && slowMs >= this.#timeoutMs) this.#noteHandler('stop', name);
    await this.#client.sleep(isSlow ? slowMs : random.exponential(JOB_MS));
    const isRejected = this.#happens(REJECT_CHANCE);
    const isFailed = this.#happens(job.attempt > 1 ? FAIL_AGAIN_CHANCE : FAIL_CHANCE);
    const isTransactional = this.#happens(TRANSACTION_CHANCE);
    if (isRejected || isFailed || isTransactional) this.#noteHandler('stop', name);
    if (isRejected) throw new UnrecoverableError('rejected on purpose');
    if (isFailed) throw new Error('failed on purpose');
    if (isTransactional) await this.#addFollowUp(queue, name, transaction);
    else this.#run.record({ type: 'succeed', job: name });
    return name;
  }

  /** Acknowledges a job and adds another one atomically. */
  async #addFollowUp(queue: TextQueue, parent: string, transact: JobContext['transaction']): Promise<void> {
    const { context, events } = this.#run;
    const add = this.#run.record<Add>({
      type: 'add',
      job: `${parent}>${events.length}`,
      parent,
      outcome: 'failed',
    });
    await transact(async (transaction) => {
      await queue.add(add.job, { transaction });
      await this.#client.sleep(context.random.exponential(JOB_MS));
      if (this.#happens(ABORT_CHANCE)) throw new Error('aborted on purpose');
      add.outcome = 'unknown';
    });
    add.outcome = 'ok';
  }

  #happens(chance: number): boolean {
    return !this.#run.isDraining && this.#run.context.random.chance(chance);
  }
}
