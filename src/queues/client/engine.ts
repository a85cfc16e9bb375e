/**
 * The implementation of queues and share consumers. The public classes load this module on demand, so the browser
 * bundle keeps it in a separate chunk.
 */

import { warnUnconfirmed } from '../../core/client/close-limit.ts';
import type { Cluster } from '../../core/client/cluster/cluster.ts';
import { ClientError } from '../../core/client/errors.ts';
import {
  type Abortable,
  abortable,
  atMostUntil,
  bounded,
  type CallOptions,
} from '../../core/client/waiting.ts';
import { type WriteDeadline, within } from '../../core/client/write-deadline.ts';
import type { QueueAddOptions } from './adding/add-types.ts';
import { JobAdder } from './adding/adder.ts';
import { checkOptions, checkValue, invalidJob, needsTracking } from './adding/job-options.ts';
import { QueueContext } from './context.ts';
import { checkQueueName } from './names.ts';
import { REQUEST_TIMEOUT_MS, Requester } from './replies.ts';
import { reconfigureQueue } from './settings.ts';
import type { AddChildrenOptions, AddedFlow, Flow, FlowChild, FlowIds } from './tracking/flow-types.ts';
import { FlowAdder } from './tracking/flows.ts';
import { JobRecords } from './tracking/job-records.ts';
import { type Subscribe, TrackedJobs } from './tracking/tracked-jobs.ts';
import type { QueueOptions, QueueSettings, RequestOptions, WaitForJobOptions } from './types.ts';
import { JobRunner, type WorkerSpec } from './workers/job-runner.ts';

export { SharePoller } from './share/share-poller.ts';

/** The default delivery timeout of a producer. */
const CLOSE_TIMEOUT_MS = 120_000;

/** What a queue needs of its client. */
export interface QueueLinks {
  readonly subscribe: Subscribe;
  /** Returns the engine of a queue object, or undefined for any other value. */
  engineOf(queue: unknown): Promise<QueueEngine<unknown, unknown>> | undefined;
}

export class QueueEngine<V, R> {
  readonly adder: JobAdder<V>;
  readonly tracked: TrackedJobs<R>;
  readonly records: JobRecords<V, R>;
  readonly #requester: Requester<V, R>;
  readonly #flows: FlowAdder<V>;
  readonly #context: QueueContext<V, R>;
  readonly #links: QueueLinks;
  readonly #addingFlows = new Set<Promise<unknown>>();

  constructor(cluster: Cluster, name: string, options: QueueOptions<V, R>, links: QueueLinks) {
    this.#context = new QueueContext(cluster, name, options);
    this.#links = links;
    this.tracked = new TrackedJobs(this.#context, links.subscribe);
    this.adder = new JobAdder(this.#context, this.tracked);
    this.records = new JobRecords(this.#context, this.tracked);
    this.#requester = new Requester(this.#context, this.adder);
    this.#flows = new FlowAdder(
      this.#context,
      this.tracked,
      (queue) => this.#contextOf(queue),
      options.declared,
    );
  }

  run(spec: WorkerSpec<V, R>): JobRunner<V, R> {
    return new JobRunner(this.#context, this.tracked, spec);
  }

  async configure(settings: QueueSettings, signal?: AbortSignal): Promise<void> {
    await reconfigureQueue(this.#context, settings, signal);
  }

  addFlow(flow: Flow<V>, options: QueueAddOptions, deadline?: WriteDeadline): Promise<AddedFlow> {
    return this.#untilClosed(this.#flows.add(flow, options, deadline), options, deadline);
  }

  addChildren(
    id: string,
    children: readonly FlowChild[],
    options: AddChildrenOptions,
    deadline?: WriteDeadline,
  ): Promise<FlowIds[]> {
    return this.#untilClosed(this.#flows.addChildren(id, children, options, deadline), options, deadline);
  }

  /** Makes `close` wait for a flow. */
  #untilClosed<T>(adding: Promise<T>, options: Abortable, deadline: WriteDeadline | undefined): Promise<T> {
    const added = within(deadline, this.#context.name, abortable(adding, options?.signal));
    const forget = () => this.#addingFlows.delete(settled);
    const settled: Promise<unknown> = added.then(forget, forget);
    this.#addingFlows.add(settled);
    return added;
  }

  async request(value: V, options: RequestOptions): Promise<R> {
    if (!needsTracking(options) && !this.#context.tracksAll)
      return await this.#requester.request(value, options);
    const { timeoutMs = REQUEST_TIMEOUT_MS, signal, ...job } = options;
    checkOptions('add', job);
    checkValue(value);
    const run = async ({ signal }: Abortable) =>
      this.tracked.resultOf(await this.adder.addTracked(value, job, { signal }), signal);
    return await bounded(this.#context.cluster, { timeoutMs, signal }, run, () =>
      this.#unfinished(timeoutMs),
    );
  }

  waitForJob(id: string, options: WaitForJobOptions): Promise<R> {
    const { timeoutMs } = options;
    const wait = ({ signal }: Abortable) => this.tracked.resultOf(id, signal, timeoutMs);
    return bounded(this.#context.cluster, options, wait, () => this.#unfinished(timeoutMs));
  }

  /** Creates the queue, so that it can be paused or drained before its first job. */
  async create(): Promise<void> {
    await this.#context.ensure('normal');
  }

  async close({ timeoutMs = CLOSE_TIMEOUT_MS, signal }: CallOptions): Promise<void> {
    const { cluster, name: queue } = this.#context;
    const { runtime } = cluster;
    const deadlineMs = runtime.clock.monotonicMs() + timeoutMs;
    const left = () => ({ timeoutMs: Math.max(0, deadlineMs - runtime.clock.monotonicMs()), signal });
    this.tracked.close();
    const pending = Promise.all([this.#requester.close(), this.adder.drain(), ...this.#addingFlows]);
    await atMostUntil(runtime, deadlineMs, pending, signal);
    if (this.#addingFlows.size > 0 || this.adder.isPreparing || this.tracked.topicOf().hasCommands)
      warnUnconfirmed(cluster, { queue }, `the last jobs or changes of ${queue}; their outcome is unknown`);
    await this.adder.close(left());
    await Promise.all(
      [this.#context, ...this.tracked.others.values()].map((context) => context.close(left())),
    );
  }

  #unfinished(timeoutMs: number | undefined): ClientError {
    const message = `a job of ${this.#context.name} did not finish within ${timeoutMs} ms (timeoutMs); it may still run`;
    return new ClientError('TIMED_OUT', message);
  }

  async #contextOf(queue: NonNullable<FlowChild['queue']>): Promise<QueueContext> {
    const engine = await this.#links.engineOf(queue);
    if (engine) return engine.#context;
    if (typeof queue !== 'string') throw invalidJob('queue must be the name of a queue, or a queue object');
    checkQueueName(queue);
    return this.tracked.contextOf(queue);
  }
}
