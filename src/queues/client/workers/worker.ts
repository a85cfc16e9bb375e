/** The public face of a worker. `job-runner.ts` implements it. */

import { closeWithin } from '../../../core/client/close-limit.ts';
import type { Cluster } from '../../../core/client/cluster/cluster.ts';
import { Emitter } from '../../../core/client/emitter.ts';
import { closedError } from '../../../core/client/errors.ts';
import { bounded, type CallOptions } from '../../../core/client/waiting.ts';
import { asError } from '../../../core/platform/as-error.ts';
import type { QueueEngine } from '../engine.ts';
import { checkConcurrency, checkOptions } from '../options.ts';
import type { JobHandler, WorkerCloseOptions, WorkerEvents, WorkerOptions } from '../types.ts';
import type { JobRunner } from './job-runner.ts';

/** Runs the jobs of a queue until it is closed. Create one with `queue.work()`. */
export class Worker<V = unknown, R = unknown> {
  readonly #cluster: Cluster;
  readonly #events: Emitter<WorkerEvents<V, R>>;
  #ready: Promise<void>;
  #settleReady: (error?: Error) => void = () => {};
  #runner: JobRunner<V, R> | undefined;
  #concurrency: number;
  #isPaused = false;
  #state: 'open' | 'closing' | 'closed' = 'open';

  /** @internal Use `queue.work()`. */
  constructor(
    engine: Promise<QueueEngine<V, R>>,
    handler: JobHandler<V, R>,
    options: WorkerOptions,
    cluster: Cluster,
  ) {
    const { warnings, captureContext } = cluster.runtime;
    this.#cluster = cluster;
    const isolate = captureContext?.() ?? ((action) => action());
    const events = new Emitter<WorkerEvents<V, R>>(warnings, undefined, isolate);
    this.#concurrency = options.concurrency ?? 1;
    this.#events = events;
    this.#ready = new Promise((resolve, reject) => {
      this.#settleReady = (error) => (error === undefined ? resolve() : reject(error));
    });
    this.#ready.catch(() => {}); // The `error` event reports the same error.
    const onReady = (error?: Error) => {
      this.#settleReady(error);
      if (error === undefined) this.#ready = Promise.resolve();
    };
    engine.then(
      (loaded) => {
        if (this.#state === 'open')
          this.#runner = loaded.run({
            handler,
            options,
            concurrency: this.#concurrency,
            events,
            isolate,
            onReady,
            isPaused: () => this.#isPaused,
          });
      },
      (err: unknown) => {
        onReady(asError(err));
        if (!events.emit('error', { error: asError(err) }))
          warnings.warn({ err }, 'A worker could not be loaded');
      },
    );
  }

  /** Adds a listener for an event of this worker. Returns a function that removes it. */
  on<N extends keyof WorkerEvents>(name: N, listener: (event: WorkerEvents<V, R>[N]) => void): () => void {
    return this.#events.on(name, listener);
  }

  /**
   * Resolves once the worker has stored the queue's settings and joined its group. Rejects with the first error
   * that prevents this, such as a missing permission or a node's limit on sessions or connections, while the worker
   * keeps trying. Calling it is optional.
   */
  ready(options?: CallOptions): Promise<void> {
    return bounded(this.#cluster, options, () => this.#ready);
  }

  /**
   * The number of jobs that this worker runs at the same time. It can be changed at any time. Lowering it interrupts
   * no job: the worker starts the next one once fewer are running.
   *
   * @throws ClientError `INVALID_CONFIG` if it is set to anything but an integer from 1 to 10,000
   */
  get concurrency(): number {
    return this.#concurrency;
  }

  set concurrency(concurrency: number) {
    checkConcurrency(concurrency);
    this.#concurrency = concurrency;
    this.#runner?.setConcurrency(concurrency);
  }

  /** Stops starting jobs in this worker. Running jobs continue. */
  pause(): void {
    this.#isPaused = true;
    this.#runner?.wake();
  }

  /** Starts jobs again after `pause`. */
  resume(): void {
    this.#isPaused = false;
    this.#runner?.wake();
  }

  /** True once `close` has completed. */
  get closed(): boolean {
    return this.#state === 'closed';
  }

  /**
   * Finishes the running jobs, and releases the others without counting an attempt. A handler may call it, but
   * must not await it.
   */
  async close(options: WorkerCloseOptions = {}): Promise<void> {
    checkOptions('close', options);
    if (this.#state === 'open') this.#state = 'closing';
    this.#settleReady(closedError('worker'));
    await closeWithin(this.#cluster, options, async (signal) =>
      this.#runner?.close(options.timeoutMs, signal),
    );
    this.#state = 'closed';
  }

  /** Calls `close` at the end of an `await using` scope. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}
