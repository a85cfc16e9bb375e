/** A queue named `jobs` on a simulated cluster, with workers that log what happens to each job. */

import '../../../src/queues/client/admin/queues.ts';
import '../../../src/queues/client/engine.ts';
import { expect } from 'vitest';
import type { JobHandler, QueueOptions, WorkerOptions } from '../../../src/client/index.ts';
import type { NodeConfigInput } from '../../../src/core/server/config/config.ts';
import { simulated } from '../../core/client/support/simulated.ts';

export const range = (length: number): number[] => Array.from({ length }, (_, i) => i);
export const never = (): Promise<never> => new Promise(() => {});
export const NO_BACKOFF = { backoff: { type: 'fixed', delayMs: 0 } } as const;

export async function simulatedQueue(
  nodes: 1 | 3 = 1,
  queueOptions: QueueOptions = {},
  config: Partial<NodeConfigInput> = {},
) {
  const sim = await simulated(nodes, 1, { topicDefaults: { replicationFactor: nodes }, ...config });
  const { client } = sim.program('app');
  const queue = client.queue('jobs', queueOptions);
  let workers = 0;
  /** Starts a worker on its own machine. Its lists have entries of the form `value#attempt`. */
  const work = (handler: JobHandler = () => {}, options: WorkerOptions = {}) => {
    const program = sim.program(`worker-${++workers}`);
    const log = {
      started: [] as string[],
      completed: [] as string[],
      failed: [] as string[],
      lost: [] as string[],
    };
    const errors: Error[] = [];
    const worker = program.client.queue('jobs', queueOptions).work((job, context) => {
      log.started.push(`${job.value}#${job.attempt}`);
      return handler(job, context);
    }, options);
    for (const name of ['completed', 'failed', 'lost'] as const)
      worker.on(name, ({ job }) => log[name].push(`${job.value}#${job.attempt}`));
    worker.on('error', ({ error }) => errors.push(error));
    return { ...program, ...log, errors, worker };
  };
  const until = async (condition: () => boolean, withinMs = 20_000) => {
    const startMs = sim.world.nowMs;
    while (!condition() && sim.world.nowMs < startMs + withinMs) await sim.wait(10);
    expect(condition(), String(condition)).toBe(true);
  };
  return {
    ...sim,
    client,
    queue,
    work,
    until,
    add: (...values: unknown[]) => sim.run(queue.addMany(values.map((value) => ({ value })))),
    sleep: (ms: number) =>
      new Promise<void>((resolve) => sim.world.node('outside').platform.timers.set(ms, resolve)),
    leader: async () => {
      const [topic] = await sim.run(client.admin().describeTopics(['jobs']));
      return sim.cluster.member(topic?.partitions[0]?.leader ?? -1);
    },
    deadLetters: async () => {
      await sim.wait(1_000);
      return (await sim.run(queue.deadLetters.list())).letters;
    },
  };
}
