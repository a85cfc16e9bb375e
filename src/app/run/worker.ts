/** Runs a declared worker, and checks its jobs, progress and results. */

import type { Job, WorkerJobContext } from '../../client/queue/types.ts';
import { handlersWithoutSettings } from '../../client/queue/workers/job-runner.ts';
import { type Step, stepsOf } from '../declaration.ts';
import { AppError } from '../errors.ts';
import { parsed, storable, UNCHECKED } from '../schema.ts';
import type { PartContext } from './part.ts';

/** The time for which a job that the schema rejects waits for a worker of another version. */
const DEPLOYMENT_MS = 10 * 60_000;
/** A longer delay can move the job to the delay topic, which would renew its timestamp. */
const POSTPONE_MS = 1_000;
const WARNING_INTERVAL_MS = 10_000;

export async function runWorker(context: PartContext, step: Step<'worker'>): Promise<void> {
  const { handler: _, ...options } = step.options;
  const handler = checkedHandler(context, step);
  // Only `apply` stores settings, so the restart of an old version cannot undo those of a new one.
  handlersWithoutSettings.add(handler);
  // The handle's serde would make each job that it rejects a dead letter at once.
  const worker = context.client.queue(step.name).work(handler, options);
  try {
    await Promise.race([worker.ready(), context.stopping]);
    context.report('running');
    await context.stopping;
  } finally {
    await worker.close({ signal: context.overdue });
  }
}

function checkedHandler(
  { declaration, client, handles, logger }: PartContext,
  { name, options: { handler } }: Step<'worker'>,
): (job: Job, context: WorkerJobContext) => Promise<unknown> {
  const [queue] = stepsOf(declaration, 'queue').filter((step) => step.name === name);
  const { value, result = UNCHECKED, progress = UNCHECKED } = queue.options;
  const { clock } = client.internalCluster().runtime;
  let warnedMs = 0;

  const valueIn = (job: Job, context: WorkerJobContext): unknown => {
    try {
      return parsed(value, job.value, `a job of ${name}`);
    } catch (error) {
      const nowMs = clock.wallMs();
      const isMismatch = error instanceof AppError && error.code === 'INVALID_VALUE';
      if (!isMismatch || nowMs - job.timestamp > DEPLOYMENT_MS) throw error;
      if (nowMs - warnedMs >= WARNING_INTERVAL_MS) {
        warnedMs = nowMs;
        logger.warn(
          { queue: name, job: job.id, reason: error.message },
          'A job waits for a worker of another version',
        );
      }
      return context.postpone(POSTPONE_MS);
    }
  };

  return async (job, context) => {
    const own: Pick<WorkerJobContext, 'progress' | 'update'> & { app: unknown } = {
      app: handles,
      progress: (given, limits) =>
        context.progress(parsed(progress, given, `the progress of ${name}`), limits),
      update: async (given, limits) => context.update(storable(value, given, `a job of ${name}`), limits),
    };
    // The members of a context are lazy getters with private fields, so it can be neither copied nor inherited from.
    const extended = new Proxy(own, { get: (_, key) => Reflect.get(key in own ? own : context, key) });
    const returned = await handler({ ...job, value: valueIn(job, context) as never }, extended as never);
    return parsed(result, returned, `the result of ${name}`);
  };
}
