/**
 * The implementation of queues and share consumers. The public classes load this module on demand, so the browser
 * bundle keeps it in a separate chunk.
 */

import type { Timer } from '../../platform/ports.ts';
import { atMost } from '../../platform/time/retry.ts';
import type { Cluster } from '../cluster/cluster.ts';
import { ClientError } from '../errors.ts';
import { abortable, abortedError } from '../waiting.ts';
import { type WriteDeadline, within } from '../write-deadline.ts';
import type { QueueAddOptions } from './add-types.ts';
import { JobAdder } from './adder.ts';
import { QueueContext } from './context.ts';
import type { AddChildrenOptions, AddedFlow, Flow, FlowChild, FlowIds } from './flow-types.ts';
import { FlowAdder } from './flows.ts';
import { checkOptions, checkValue, invalidJob, needsTracking } from './job-options.ts';
import { JobRecords } from './job-records.ts';
import { JobRunner, type WorkerSpec } from './job-runner.ts';
import { checkQueueName } from './names.ts';
import { REQUEST_TIMEOUT_MS, Requester } from './replies.ts';
import { reconfigureQueue } from './settings.ts';
import { type Subscribe, TrackedJobs } from './tracked-jobs.ts';
import type { QueueOptions, QueueSettings, RequestOptions, WaitForJobOptions } from './types.ts';

export { SharePoller } from '../share/share-poller.ts';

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
    this.#flows = new FlowAdder(this.#context, this.tracked, (queue) => this.#contextOf(queue));
  }

  run(spec: WorkerSpec<V, R>): JobRunner<V, R> {
    return new JobRunner(this.#context, this.tracked, spec);
  }

  async configure(settings: QueueSettings): Promise<void> {
    await reconfigureQueue(this.#context, settings);
  }

  addFlow(flow: Flow<V>, options: QueueAddOptions, deadline?: WriteDeadline): Promise<AddedFlow> {
    return this.#untilClosed(this.#flows.add(flow, options, deadline), deadline);
  }

  addChildren(
    id: string,
    children: readonly FlowChild[],
    options: AddChildrenOptions,
    deadline?: WriteDeadline,
  ): Promise<FlowIds[]> {
    return this.#untilClosed(this.#flows.addChildren(id, children, options, deadline), deadline);
  }

  /** Makes `close` wait for a flow. */
  #untilClosed<T>(adding: Promise<T>, deadline: WriteDeadline | undefined): Promise<T> {
    const added = within(deadline, this.#context.name, adding);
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
    return await this.#within(timeoutMs, signal, async (limit) =>
      this.tracked.resultOf(await this.adder.addTracked(value, job, { signal: limit }), limit),
    );
  }

  waitForJob(id: string, { timeoutMs, signal }: WaitForJobOptions): Promise<R> {
    return this.#within(timeoutMs, signal, (limit) => this.tracked.resultOf(id, limit, timeoutMs));
  }

  /** Creates the queue, so that it can be paused or drained before its first job. */
  async create(): Promise<void> {
    await this.#context.ensure('normal');
  }

  async close(options: { readonly timeoutMs?: number }): Promise<void> {
    const { timers } = this.#context.cluster.runtime;
    this.tracked.close();
    const flows =
      this.#addingFlows.size > 0 &&
      atMost(timers, options.timeoutMs ?? 120_000, Promise.all(this.#addingFlows));
    await Promise.all([this.#requester.close(), this.adder.close(options), flows]);
    await Promise.all(
      [this.#context, ...this.tracked.others.values()].map((context) => context.close(options)),
    );
  }

  /** Calls `wait` with a signal that fires when the caller no longer waits. */
  async #within(
    timeoutMs: number | undefined,
    signal: AbortSignal | undefined,
    wait: (limit: AbortSignal) => Promise<R>,
  ): Promise<R> {
    const { name, cluster } = this.#context;
    const { timers } = cluster.runtime;
    const limit = new AbortController();
    let timer: Timer | undefined;
    const late = new Promise<never>((_, reject) => {
      const message = `a job of ${name} did not finish within ${timeoutMs} ms (timeoutMs); it may still run`;
      if (timeoutMs !== undefined)
        timer = timers.set(timeoutMs, () => reject(new ClientError('TIMED_OUT', message)));
    });
    try {
      if (signal?.aborted) throw abortedError(signal);
      return await abortable(Promise.race([wait(limit.signal), late]), signal);
    } finally {
      if (timer) timers.clear(timer);
      limit.abort();
    }
  }

  async #contextOf(queue: NonNullable<FlowChild['queue']>): Promise<QueueContext> {
    const engine = await this.#links.engineOf(queue);
    if (engine) return engine.#context;
    if (typeof queue !== 'string') throw invalidJob('queue must be the name of a queue, or a queue object');
    checkQueueName(queue);
    return this.tracked.contextOf(queue);
  }
}
