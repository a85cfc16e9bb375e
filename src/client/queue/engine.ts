/**
 * The implementation of queues and share consumers. The public classes load this module on demand, so the browser
 * bundle keeps it in a separate chunk.
 */

import type { Cluster } from '../cluster/cluster.ts';
import { JobAdder } from './adder.ts';
import { QueueContext } from './context.ts';
import { JobRunner, type WorkerSpec } from './job-runner.ts';
import { Requester } from './replies.ts';
import { configureQueue } from './settings.ts';
import type { QueueOptions, QueueSettings } from './types.ts';

export { SharePoller } from '../share/share-poller.ts';

export class QueueEngine<V, R> {
  readonly adder: JobAdder<V>;
  readonly requester: Requester<V, R>;
  readonly #context: QueueContext<V, R>;

  constructor(cluster: Cluster, name: string, options: QueueOptions<V, R>) {
    this.#context = new QueueContext(cluster, name, options);
    this.adder = new JobAdder(this.#context);
    this.requester = new Requester(this.#context, this.adder);
  }

  run(spec: WorkerSpec<V, R>): JobRunner<V, R> {
    return new JobRunner(this.#context, spec);
  }

  async configure(settings: QueueSettings): Promise<void> {
    await configureQueue(this.#context, settings);
  }

  async close(options: { readonly timeoutMs?: number }): Promise<void> {
    await Promise.all([this.requester.close(), this.adder.close(options)]);
    await this.#context.close(options);
  }
}
