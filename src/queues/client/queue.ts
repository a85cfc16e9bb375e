/** The public face of a job queue. It loads `engine.ts` on first use. */

import { Admin } from '../../client/admin/admin.ts';
import { closeWithin } from '../../core/client/close-limit.ts';
import type { Cluster } from '../../core/client/cluster/cluster.ts';
import { ClientError, closedError } from '../../core/client/errors.ts';
import { copied } from '../../core/client/producer/record-serializer.ts';
import { forClient, json, type Serde } from '../../core/client/serde.ts';
import {
  bounded,
  boundedIteration,
  type CallbackOptions,
  type CallOptions,
  timeoutError,
} from '../../core/client/waiting.ts';
import { WriteDeadline, type WriteTimeout, within } from '../../core/client/write-deadline.ts';
import type {
  AddedJob,
  AddOptions,
  DelayedJob,
  JobSchedule,
  NewJob,
  QueueAddOptions,
  QueueWriteOptions,
  ScheduleOptions,
} from './adding/add-types.ts';
import type { DelayPages } from './adding/delayed-jobs.ts';
import type { DrainedJobs, DrainOptions } from './admin/job-control-types.ts';
import type { QueueDescription } from './admin/types.ts';
import { DeadLetters } from './dead-letters/dead-letters.ts';
import type { QueueEngine } from './engine.ts';
import { guarded } from './guard.ts';
import { heldJobs } from './held-jobs.ts';
import { checkQueueName } from './names.ts';
import { checkOptions } from './options.ts';
import type { AddChildrenOptions, AddedFlow, Flow, FlowChild, FlowIds } from './tracking/flow-types.ts';
import type {
  CleanedJobs,
  CleanJobsOptions,
  JobChanges,
  JobEvent,
  JobEventsOptions,
  JobRecord,
  JobRecordPage,
  JobStateCounts,
  ListJobRecordsOptions,
} from './tracking/job-record-types.ts';
import type { JobStatus } from './tracking/job-status.ts';
import type { StoredStatus } from './tracking/status-topic.ts';
import type { Subscribe } from './tracking/tracked-jobs.ts';
import type {
  JobContext,
  JobHandler,
  JobPriority,
  QueueOptions,
  QueueSettings,
  RequestOptions,
  WaitForJobOptions,
  WorkerCloseOptions,
  WorkerJobContext,
  WorkerOptions,
} from './types.ts';
import { Worker } from './workers/worker.ts';

/** The time for pending writes if running jobs have used up the `timeoutMs` of `close`. */
const FLUSH_MS_MIN = 1_000;

/** Returns the options for a step of a call, whose limit `signal` stands for. */
const limitedBy = <Options>(signal: AbortSignal | undefined, options: Options): Options =>
  signal ? { ...options, signal, timeoutMs: undefined } : options;

/**
 * A job queue: each job goes to one worker, and is retried until it succeeds or becomes a dead letter. Create one
 * with `client.queue()` and reuse it. Its topics are created as needed.
 *
 * ```ts
 * const emails = client.queue<Email>('emails');
 * await emails.add({ to: 'ada@example.org' }, { delayMs: 60_000 });
 * const worker = emails.work((job, { signal }) => send(job.value, signal), { concurrency: 50 });
 * ```
 */
export class Queue<V = unknown, R = unknown> {
  /** The name of the queue, which is also that of its main topic and its share group. */
  readonly name: string;
  /** Lists, redrives and purges the jobs that have failed permanently. */
  readonly deadLetters: DeadLetters<V>;
  readonly #cluster: Cluster;
  readonly #admin: Admin;
  readonly #options: QueueOptions<V, R>;
  readonly #subscribe: Subscribe;
  readonly #valueSerde: Serde<V>;
  #workers: Worker<V, R>[] = [];
  #loading: Promise<QueueEngine<V, R>> | undefined;
  #engine: QueueEngine<V, R> | undefined;
  /** The number of calls that wait for the engine, which no later call may overtake. */
  #waiting = 0;
  /** While the queue is `draining`, its running handlers can still add jobs. */
  #state: 'open' | 'draining' | 'flushing' | 'closed' = 'open';

  /** @internal Use `client.queue()`. */
  constructor(cluster: Cluster, name: string, options: QueueOptions<V, R>, subscribe: Subscribe) {
    checkQueueName(name);
    checkOptions('queue', options);
    const admin = new Admin(cluster);
    this.name = name;
    const value = forClient(options.value ?? json<V>(), cluster.runtime);
    this.deadLetters = new DeadLetters({ cluster, admin, name, value, guard: options.guard });
    this.#valueSerde = value;
    this.#cluster = cluster;
    this.#admin = admin;
    this.#options = options;
    this.#subscribe = subscribe;
  }

  /**
   * Adds a job, and resolves once all in-sync replicas have stored it. The value comes first: unlike in BullMQ, the
   * job's name is an option.
   */
  add(value: V, options?: AddOptions<JobPriority | number>): Promise<AddedJob>;
  add(value: V, options: AddOptions = {}, third?: unknown): Promise<AddedJob> {
    return this.#add({ value, options }, options, ({ adder }, kept, deadline) =>
      adder.add(kept.value, kept.options, deadline, third),
    );
  }

  /**
   * Adds several jobs in order. It is atomic only in a transaction. A `signal` drops all jobs or, once one of them is
   * on its way, none.
   *
   * @throws AddManyError if any job fails; its `results` has the outcome of each job
   */
  addMany(
    jobs: readonly NewJob<V, JobPriority | number>[],
    options: QueueAddOptions = {},
  ): Promise<AddedJob[]> {
    return this.#add(jobs, options, ({ adder }, kept, deadline) => adder.addMany(kept, options, deadline));
  }

  /**
   * Adds a tree of tracked jobs atomically. A job enters its queue once all of its children have completed, and by
   * default fails if one of them fails or is cancelled. This queue keeps the statuses of all of them.
   */
  addFlow(flow: Flow<V, JobPriority | number>, options: QueueAddOptions = {}): Promise<AddedFlow> {
    return this.#add(flow, options, (engine, kept, deadline) => engine.addFlow(kept, options, deadline));
  }

  /**
   * Adds children to an unfinished tracked job, atomically, and returns their ids. A job that is not running waits
   * for them. Requires feature level 18.
   *
   * @throws ClientError `JOB_NOT_FOUND` if the job is unknown or has finished
   */
  addChildren(
    id: string,
    children: readonly FlowChild<JobPriority | number>[],
    options: AddChildrenOptions = {},
  ): Promise<FlowIds[]> {
    return this.#add(children, options, (engine, kept, deadline) =>
      engine.addChildren(id, kept, options, deadline),
    );
  }

  /**
   * Returns a job with its status, value and options, or undefined. It includes every change before the call.
   * A job that is not tracked is found until it completes, within the limits in docs/reference/mixed-queues.md.
   */
  getJob<P = unknown, Found extends JobStatus<R, P> = JobRecord<V, R, P>>(
    id: string,
    options?: CallbackOptions,
  ): Promise<NoInfer<Found> | undefined>;
  /** The signature that a stub or a mock must satisfy: it may return only a status. Calls use the first signature. */
  getJob<P = unknown, _Found extends JobStatus<R, P> = JobRecord<V, R, P>>(
    id: string,
    options?: CallbackOptions,
  ): Promise<(JobStatus<R, P> & Partial<JobRecord<V, R, P>>) | undefined>;
  // TypeScript erases the type parameters of overloads when it checks a stub, so `Found` accepts any result there.
  getJob(id: string, options?: CallbackOptions): Promise<JobRecord<V, R> | undefined> {
    return this.#bounded(id, options, ({ records }, signal) => records.until(signal).get(id));
  }

  /** Returns the lines that handlers have logged for a tracked job, oldest first. Requires feature level 21. */
  getJobLogs(id: string, options?: CallbackOptions): Promise<string[]> {
    return this.#bounded(id, options, ({ tracked }, signal) => tracked.logOf(id, signal));
  }

  /**
   * Yields the events of the jobs that BullMQ has added, and of other jobs while a BullMQ worker runs them, until the
   * queue is closed. Requires feature level 21.
   */
  async *events(options?: JobEventsOptions): AsyncIterable<JobEvent> {
    yield* boundedIteration(this.#cluster, options, async ({ signal }) =>
      (await this.#load()).tracked.events(limitedBy(signal, options)),
    );
  }

  /** Lists the jobs in one state, including the children of this queue's flows. Plain jobs require `allJobs`. Requires feature level 18. */
  listJobs(options: ListJobRecordsOptions): Promise<JobRecordPage<V, R>> {
    return this.#bounded(options, options, ({ records }, signal, kept) => records.until(signal).list(kept));
  }

  /** Counts the jobs by state. Plain jobs require the client's `allJobs`, which the edition sets. Requires feature level 18. */
  countJobs(options?: CallOptions): Promise<JobStateCounts> {
    return this.#bounded(undefined, options, ({ records }, signal) => records.until(signal).count());
  }

  /** Deletes finished jobs with their dead letters, or cancels unfinished ones. Plain jobs require `allJobs`. Requires feature level 18. */
  clean(options: CleanJobsOptions): Promise<CleanedJobs> {
    return this.#change(options, options, ({ records }, signal, kept) => records.until(signal).clean(kept));
  }

  /**
   * Changes the value, due time or priority of a tracked job. Returns false if the job is unknown or has finished, or
   * if it is running and more than its value would change. Requires feature level 18.
   */
  updateJob(id: string, changes: JobChanges<V>, options?: CallOptions): Promise<boolean> {
    return this.#change(changes, options, ({ records }, signal, kept) =>
      records.until(signal).update(id, kept),
    );
  }

  /** Ends the delay or backoff of a job, and returns false if it has none. Requires feature level 18. */
  promote(id: string, options?: CallbackOptions): Promise<boolean> {
    return this.#change(id, options, ({ records }, signal) => records.until(signal).promote(id));
  }

  /** Runs a dead letter or a finished tracked job again, from its first attempt. Returns false for any other job. */
  retry(id: string, options?: CallbackOptions): Promise<boolean> {
    return this.#change(id, options, ({ records }, signal) => records.until(signal).retry(id));
  }

  /**
   * Yields the status of a tracked job and each change of it, and ends with the final one. For an unknown job, it ends
   * after 10 s, or at once without an edition.
   */
  async *watchJob<P = unknown>(id: string, options: CallOptions = {}): AsyncIterable<JobStatus<R, P>> {
    checkOptions('watchJob', options);
    yield* boundedIteration(this.#cluster, options, async ({ signal }) =>
      (await this.#load()).tracked.watch(id, { signal }),
    ) as AsyncIterable<JobStatus<R, P>>;
  }

  /**
   * Waits until a tracked job has finished, and returns its result. It waits up to 10 s for an unknown job, which may
   * be on its way from an outbox. Until it arrives, a reused id names the earlier job, so pass the receipt from the
   * outbox's `addWithReceipt` in place of the id.
   *
   * @throws ClientError `JOB_FAILED`, `JOB_CANCELLED`, `JOB_NOT_FOUND` or `TIMED_OUT`
   */
  async waitForJob(id: string, options: WaitForJobOptions = {}): Promise<R> {
    checkOptions('waitForJob', options);
    return this.#call(id, (engine) => engine.waitForJob(id, options));
  }

  /**
   * Cancels a job, and returns false if it is unknown or too late. A tracked job can be cancelled until it has
   * finished, a plain job unless it is running, and a deduplicated or delayed job while it is delayed or retrying.
   * With the client option `allJobs`, which the edition sets, the latter is also found among the first 1,000 waiting jobs.
   * For a flow that has failed, it cancels the descendants that are still unfinished, and returns true if there were any.
   */
  cancel(id: string, options: QueueWriteOptions & CallOptions = {}): Promise<boolean> {
    return this.#change(id, options, ({ adder }, signal) => adder.cancel(id, limitedBy(signal, options)));
  }

  /** Creates or replaces the schedule `id`, which adds a job with this value at each tick of a cron expression. */
  schedule(id: string, value: V, options: ScheduleOptions<JobPriority | number>): Promise<void> {
    return this.#add({ value, options }, options, ({ adder }, kept, deadline) =>
      adder.schedule(id, kept.value, kept.options, deadline),
    );
  }

  /** Removes a schedule. Returns false if it does not exist. */
  unschedule(id: string, options: QueueWriteOptions & CallOptions = {}): Promise<boolean> {
    return this.#change(id, options, ({ adder }, signal) => adder.unschedule(id, limitedBy(signal, options)));
  }

  /** Yields the jobs that are not due yet. */
  async *delayed(options?: CallOptions): AsyncIterable<DelayedJob<V>> {
    yield* boundedIteration(this.#cluster, options, async ({ signal }) =>
      (await this.#load()).adder.delayed(signal),
    );
  }

  /** Yields the schedules. */
  async *schedules(options?: CallOptions): AsyncIterable<JobSchedule<V>> {
    yield* boundedIteration(this.#cluster, options, async ({ signal }) =>
      (await this.#load()).adder.schedules(signal),
    );
  }

  /** @internal */
  internalEngine(): Promise<QueueEngine<V, R>> {
    return this.#load();
  }

  /** @internal */
  retryListed(status: StoredStatus): Promise<boolean> {
    return this.#call(undefined, ({ records }) => records.retryListed(status));
  }

  /** @internal */
  async delayPages(): Promise<DelayPages<V>> {
    return (await this.#load()).adder.delayPages();
  }

  /**
   * Adds a job and returns the result of its handler. Failed attempts are retried as usual.
   *
   * @throws ClientError `JOB_FAILED` if the job died or was removed, `JOB_CANCELLED` if it was tracked and
   * cancelled, `TIMED_OUT` after `timeoutMs`
   */
  async request(value: V, options: RequestOptions = {}): Promise<R> {
    checkOptions('request', options);
    return this.#call({ value }, (engine, kept) => engine.request(kept.value, options));
  }

  /**
   * Starts a worker that calls `handler` for each job. The options that `configure` also accepts apply to the
   * whole queue.
   *
   * @throws ClientError `INVALID_CONFIG` for an invalid option, `CLOSED` after `close`
   */
  work<Context extends JobContext = WorkerJobContext>(
    handler: JobHandler<V, R, Context>,
    options?: WorkerOptions,
  ): Worker<V, R>;
  work(handler: JobHandler<V, R>, options: WorkerOptions = {}): Worker<V, R> {
    if (this.#state !== 'open') throw closedError('queue');
    if (typeof handler !== 'function')
      throw new ClientError('INVALID_CONFIG', 'work: the first argument must be the handler function');
    checkOptions('work', options);
    const worker = new Worker(this.#load(), handler, copied(options), this.#cluster);
    this.#workers = [...this.#workers.filter(({ closed }) => !closed), worker];
    return worker;
  }

  /**
   * Creates the queue if necessary and stores its settings, which take effect for running workers too. `work`
   * does the same, so this is needed only to change settings or to prepare a queue for other clients.
   */
  async configure(settings: QueueSettings = {}, options?: CallbackOptions): Promise<void> {
    checkOptions('configure', settings);
    await this.#change(settings, options, (engine, signal, kept) => engine.configure(kept, signal));
  }

  /** Stops all workers of the queue from starting jobs, until `resume`. Running jobs finish, and jobs can be added. */
  pause(options?: CallOptions): Promise<void> {
    return this.#change(undefined, options, async (engine, signal) => {
      await engine.create();
      return this.#admin.setQueuePaused(this.name, true, { signal });
    });
  }

  /** Lets the workers of a paused queue start jobs again. */
  resume(options?: CallOptions): Promise<void> {
    return this.#change(undefined, options, async (engine, signal) => {
      await engine.create();
      return this.#admin.setQueuePaused(this.name, false, { signal });
    });
  }

  /** Removes the jobs that wait for a worker or for a retry. Running jobs, dead letters and schedules stay. */
  drain(options: DrainOptions = {}): Promise<DrainedJobs> {
    return this.#change(undefined, options, async (engine, signal) => {
      await engine.create();
      return this.#admin.drainQueue(this.name, limitedBy(signal, options));
    });
  }

  /**
   * Counts all jobs by state, whether or not they are tracked.
   *
   * @throws KafkaError `UNKNOWN_TOPIC_OR_PARTITION` if the queue has not been created yet
   */
  describe(options?: CallOptions): Promise<QueueDescription> {
    return this.#admin.describeQueue(this.name, options);
  }

  /** True once `close` has completed. */
  get closed(): boolean {
    return this.#state === 'closed';
  }

  /** Closes this object's workers, waits for the jobs that are being added, and fails pending requests. */
  async close(options: WorkerCloseOptions = {}): Promise<void> {
    const { clock } = this.#cluster.runtime;
    const { timeoutMs } = options;
    const startMs = clock.monotonicMs();
    await closeWithin(this.#cluster, options, async (signal) => {
      await this.closeWorkers({ ...options, signal });
      if (this.#state === 'draining') this.#state = 'flushing';
      const leftMs =
        timeoutMs && Math.max(startMs + timeoutMs - clock.monotonicMs(), Math.min(timeoutMs, FLUSH_MS_MIN));
      await (await this.#loading?.catch(() => undefined))?.close({ timeoutMs: leftMs, signal });
    });
    this.#state = 'closed';
  }

  /** @internal */
  async closeWorkers(options: WorkerCloseOptions): Promise<void> {
    if (this.#state === 'open') this.#state = 'draining';
    await Promise.all(this.#workers.map((worker) => worker.close(options)));
  }

  /** Calls `close` at the end of an `await using` scope. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** Like `#call`, within the limits of `options`. */
  #bounded<I, T>(
    input: I,
    options: CallOptions | undefined,
    call: (engine: QueueEngine<V, R>, signal: AbortSignal | undefined, input: I) => Promise<T>,
  ): Promise<T> {
    return bounded(this.#cluster, options, ({ signal }) =>
      this.#call(input, (engine, kept) => call(engine, signal, kept)),
    );
  }

  /** Like `#bounded`, once the guard allows changes. */
  #change<I, T>(
    input: I,
    options: CallOptions | undefined,
    call: (engine: QueueEngine<V, R>, signal: AbortSignal | undefined, input: I) => Promise<T>,
  ): Promise<T> {
    return this.#bounded(input, options, (engine, signal, kept) =>
      guarded(this.#options.guard, this.#cluster, { signal }, () => call(engine, signal, kept)),
    );
  }

  /** Like `#call`, for a write that reports `maybeWritten`. The engine enforces the deadline once it is loaded. */
  #add<I, T>(
    input: I,
    options: WriteTimeout,
    call: (engine: QueueEngine<V, R>, input: I, deadline?: WriteDeadline) => Promise<T>,
  ): Promise<T> {
    const timeoutMs = options?.timeoutMs;
    if (timeoutMs === undefined) return this.#call(input, call);
    const error = timeoutError(timeoutMs);
    if (error) return Promise.reject(error);
    const deadline = new WriteDeadline(this.#cluster, timeoutMs);
    const started = this.#call(input, async (engine, kept) =>
      deadline.isExpired
        ? Promise.reject(deadline.error(this.name))
        : { added: call(engine, kept, deadline) },
    );
    return within(deadline, this.name, started)
      .then(({ added }) => added)
      .finally(() => deadline.clear());
  }

  /** Runs `call` at once if the engine is loaded. Otherwise it copies `input`, which the caller may modify. */
  #call<I, T>(input: I, call: (engine: QueueEngine<V, R>, input: I) => Promise<T>): Promise<T> {
    if (this.#engine && !this.#waiting && this.#state === 'open') return call(this.#engine, input);
    const kept = heldJobs(input, this.#valueSerde);
    const loaded = this.#load();
    const done = () => this.#waiting--;
    this.#waiting++;
    loaded.then(done, done);
    return loaded.then((engine) => call(engine, kept()));
  }

  #load(): Promise<QueueEngine<V, R>> {
    if (this.#state === 'flushing' || this.closed) return Promise.reject(closedError('queue'));
    this.#loading ??= import('./engine.ts').then(
      ({ QueueEngine }) => {
        this.#engine = new QueueEngine(this.#cluster, this.name, this.#options, {
          subscribe: this.#subscribe,
          engineOf: (queue) => (queue instanceof Queue ? queue.#load() : undefined),
        });
        return this.#engine;
      },
      (error: unknown) => {
        this.#loading = undefined;
        throw error;
      },
    );
    return this.#loading;
  }
}
