/** Runs a declared worker, and checks its jobs, progress and results. */

import { ClientError, UnrecoverableError } from '../../client/node.ts';
import { asError } from '../../core/platform/as-error.ts';
import type { Job, WorkerJobContext } from '../../queues/client/types.ts';
import { handlersWithoutSettings } from '../../queues/client/workers/job-runner.ts';
import { type Step, stepsOf } from '../declaration.ts';
import { AppError } from '../errors.ts';
import { matches, parsed, parsedWhole, storable, UNCHECKED } from '../schema.ts';
import type { PartContext } from './part.ts';

/** The time for which a job that the schema rejects waits for a worker of another version. */
const DEPLOYMENT_MS = 10 * 60_000;
/** The time after its start for which a worker leaves earlier jobs with unknown keys to other workers, if there are any. */
const HANDOVER_MS = 60_000;
/** A longer delay can move the job to the delay topic, which would renew its timestamp. */
const POSTPONE_MS = 1_000;
const WARNING_INTERVAL_MS = 10_000;

export async function runWorker(context: PartContext, step: Step<'worker'>): Promise<void> {
  const { handler: _, onFailed, ...options } = step.options;
  const handler = checkedHandler(context, step);
  // Only `apply` stores settings, so the restart of an old version cannot undo those of a new one.
  handlersWithoutSettings.add(handler);
  // The handle's serde would make each job that it rejects a dead letter at once.
  const worker = context.client.queue(step.name).work(handler, options);
  const warn = throttledWarning(context);
  worker.on('error', ({ error }) => {
    context.report(undefined, error.message);
    warn({ queue: step.name, reason: error.message }, 'A worker encountered an error');
  });
  worker.on('failed', async (failure) => {
    const { job, error, willRetry } = failure;
    const fields = { queue: step.name, job: job.id, attempt: job.attempt, err: error };
    const isCancelled = error instanceof ClientError && error.code === 'JOB_CANCELLED';
    if (willRetry) warn(fields, 'A job failed');
    else if (!isCancelled) context.logger.warn(fields, 'A job failed permanently');
    try {
      await onFailed?.(failure);
    } catch (err) {
      warn({ queue: step.name, job: job.id, err }, 'onFailed has thrown');
    }
  });
  try {
    await Promise.race([worker.ready(), context.stopping]);
    context.report('running');
    await context.stopping;
  } finally {
    await worker.close({ signal: context.overdue });
  }
}

function throttledWarning({ client, logger }: PartContext): PartContext['logger']['warn'] {
  const { clock } = client.internalCluster().runtime;
  const nextMs = new Map<string, number>();
  return (fields, message) => {
    if (clock.monotonicMs() < (nextMs.get(message) ?? 0)) return;
    nextMs.set(message, clock.monotonicMs() + WARNING_INTERVAL_MS);
    logger.warn(fields, message);
  };
}

/** Returns a check of whether a queue has no other worker. Concurrent and repeated calls share a response. */
function soleWorkerCheck({ client }: PartContext, queue: string): () => Promise<boolean> {
  const { clock } = client.internalCluster().runtime;
  let last: { readonly atMs: number; readonly isAlone: Promise<boolean> } | undefined;
  return () => {
    if (!last || clock.monotonicMs() >= last.atMs + POSTPONE_MS) {
      const described = client.admin().describeGroups([queue], { timeoutMs: POSTPONE_MS });
      // Without a response, the job only waits until the next check.
      const isAlone = described.then(
        ([group]) => group?.members.length === 1,
        () => false,
      );
      last = { atMs: clock.monotonicMs(), isAlone };
    }
    return last.isAlone;
  };
}

function checkedHandler(
  part: PartContext,
  { name, options: { handler } }: Step<'worker'>,
): (job: Job, context: WorkerJobContext) => Promise<unknown> {
  const { declaration, client, handles } = part;
  const [queue] = stepsOf(declaration, 'queue').filter((step) => step.name === name);
  const { value, result = UNCHECKED, progress = UNCHECKED } = queue.options;
  const { clock } = client.internalCluster().runtime;
  const warn = throttledWarning(part);

  const startedAtMs = clock.wallMs();
  const isAlone = soleWorkerCheck(part, name);
  const what = `a job of ${name}`;

  /**
   * An unknown key is one that this version has removed, or that a newer one has added. A job from before this worker
   * started can only have the latter if an old version restarts during a deployment, beside the new workers.
   */
  const isFromEarlierVersion = async (job: Job): Promise<boolean> =>
    job.timestamp <= startedAtMs &&
    matches(value, job.value, what) &&
    (clock.wallMs() - startedAtMs > HANDOVER_MS || (await isAlone()));

  const valueOfOtherVersion = async (
    job: Job,
    context: WorkerJobContext,
    error: unknown,
  ): Promise<unknown> => {
    if (!(error instanceof AppError && error.code === 'INVALID_VALUE')) throw error;
    const fields = { queue: name, job: job.id, reason: error.message };
    if (clock.wallMs() - job.timestamp > DEPLOYMENT_MS || (await isFromEarlierVersion(job))) {
      const known = parsed(value, job.value, what);
      warn(fields, 'A job runs without the keys that its schema does not know');
      return known;
    }
    warn(fields, 'A job waits for a worker of another version');
    return context.postpone(POSTPONE_MS, { isUnstarted: true });
  };

  return async (job, context) => {
    const own: Pick<WorkerJobContext, 'progress' | 'update'> & { app: unknown } = {
      app: handles,
      progress: (given, limits) =>
        context.progress(parsedWhole(progress, given, `the progress of ${name}`), limits),
      update: async (given, limits) => context.update(storable(value, given, what), limits),
    };
    // The members of a context are lazy getters with private fields, so it can be neither copied nor inherited from.
    const extended = new Proxy(own, { get: (_, key) => Reflect.get(key in own ? own : context, key) });
    let checked: unknown;
    try {
      checked = parsedWhole(value, job.value, what);
    } catch (error) {
      checked = await valueOfOtherVersion(job, context, error);
    }
    // A transaction can acknowledge only the job itself, and not a copy.
    const returned = await handler(Object.assign(job, { value: checked }) as Job<never>, extended as never);
    try {
      return parsedWhole(result, returned, `the result of ${name}`);
    } catch (error) {
      // The handler has succeeded, so a retry would only repeat its side effects.
      throw new UnrecoverableError(asError(error).message);
    }
  };
}
