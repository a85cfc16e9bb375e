/** Reports an attempt at a claimable job to the job's owner. */

import { errorText, errorWithCauses } from '../../../core/client/error-report.ts';
import {
  ClientError,
  isRetriable,
  isUnrecoverable,
  UnrecoverableError,
} from '../../../core/client/errors.ts';
import { backoffMs } from '../../../core/platform/time/retry.ts';
import type { ChangeArgs, ClaimableJobView } from '../../protocol/job-calls.ts';
import { STACKS_HEADER, textBytes } from '../../protocol/job-tracking.ts';
import type { QueueContext } from '../context.ts';
import { lenientText } from '../replies.ts';
import { decodeValue, withValue } from '../tracking/job-content.ts';
import type { JobStatus } from '../tracking/job-status.ts';
import type { TrackedJobs } from '../tracking/tracked-jobs.ts';
import type { Job, JobHandler } from '../types.ts';
import {
  Attempt,
  type AttemptHost,
  cancelledError,
  errorOf,
  type Outcome,
  type Postponement,
  type Reporter,
} from '../workers/attempt.ts';
import { JobConflictError } from './call-lane.ts';
import type { ClaimSession } from './claim-client.ts';
import { childStatusesOf, logLineOf } from './job-feeds.ts';

const STACKS = { count: 10, chars: 10_000 };
const BACKOFF_MS_MAX = 2 ** 47;

export interface ClaimReporterHost<V, R> extends AttemptHost<V, R> {
  readonly queue: QueueContext<V, R>;
  readonly tracked: TrackedJobs<R>;
}

export class ClaimReporter<V, R> implements Reporter<V, R> {
  job: Job<V>;
  readonly id: string;
  readonly lock: string;
  /** The time until which the lock is known to last, by the monotonic clock. */
  lockedUntilMs = 0;
  readonly #host: ClaimReporterHost<V, R>;
  readonly #session: ClaimSession;
  readonly #view: ClaimableJobView;
  readonly #onEnded: () => void;
  readonly #attempt: Attempt<V, R>;
  /** Set once the job no longer belongs to this attempt. */
  #loss: Error | undefined;
  #isSuspended = false;

  constructor(
    host: ClaimReporterHost<V, R>,
    session: ClaimSession,
    view: ClaimableJobView,
    lock: string,
    onEnded: () => void,
  ) {
    const { id, name } = view;
    const attempt = view.attempts + 1;
    const headers = view.headers.map(([key, text]) => ({ key, value: textBytes(text) }));
    this.id = id;
    this.lock = lock;
    this.#host = host;
    this.#session = session;
    this.#view = view;
    this.#onEnded = onEnded;
    this.job = {
      topic: host.queue.name,
      partition: -1,
      offset: -1,
      headers,
      id,
      name,
      value: undefined as V,
      key: null,
      attempt,
      priority: view.priority > 0 ? 'low' : 'normal',
      timestamp: view.addedAt,
    };
    this.#attempt = new Attempt(host, this);
  }

  async run(handler: JobHandler<V, R>, timeoutMs: number | undefined): Promise<void> {
    const { queue } = this.#host;
    const { failsFor } = this.#view;
    try {
      const value = await decodeValue(queue, queue.name, this.#content()).catch((cause) => {
        if (!isRetriable(cause))
          throw new UnrecoverableError(`the job's value cannot be deserialized (${errorOf(cause).name})`);
        // An outage of the schema registry is not the job's fault, so it costs no attempt.
        return this.#attempt.postpone(1_000);
      });
      this.job = { ...this.job, value };
      if (failsFor !== undefined)
        throw new UnrecoverableError(
          failsFor === 'stalled'
            ? 'the job has lost its worker too often'
            : `the child ${failsFor} has failed`,
        );
      // Handlers of these jobs may spread their context, which would drop its getters.
      const withPlainContext: JobHandler<V, R> = (job, context) => {
        const { signal, transaction, progress, log, postpone, update, waitForChildren, children } = context;
        return handler(job, {
          signal,
          transaction,
          progress,
          log,
          postpone,
          update,
          waitForChildren,
          children,
        });
      };
      if (!this.#attempt.hasEnded) this.#attempt.run(withPlainContext, timeoutMs);
    } catch (thrown) {
      this.#attempt.end(undefined, errorOf(thrown));
    }
  }

  /** Stops waiting for the handler, and returns the job without counting the attempt. */
  abandon(reason: Error): void {
    if (!this.#loss && !this.#isSuspended)
      this.#session.change('release', { id: this.id, lock: this.lock, isFirst: true }).catch(() => {});
    this.lose(reason);
    this.#attempt.end(undefined, reason);
  }

  lose(reason: Error = this.#lockLost()): void {
    if (this.#attempt.hasEnded || this.#loss) return;
    this.#loss = reason;
    this.#attempt.fail(reason);
  }

  /** Called if the owner has not renewed the lock. A job that is gone was cancelled. */
  async checkLock(): Promise<void> {
    await this.#attempt.suspending;
    if (this.#attempt.hasEnded || this.#loss || this.#isSuspended) return;
    const state = await this.#session.query('state', { id: this.id }).catch(() => undefined);
    this.lose(state === null ? cancelledError(this.id) : this.#lockLost());
  }

  transaction(): Promise<never> {
    const message = `BullMQ has added the job ${this.id}, so it has no record in a queue that a transaction could acknowledge`;
    return Promise.reject(new ClientError('INVALID_STATE', message));
  }

  async progress(progress: string): Promise<void> {
    if (!this.#loss) await this.#quietly(this.#session.change('progress', { id: this.id, progress }));
  }

  log(line: string): Promise<void> {
    return this.#quietly(
      this.#session.change('log', { id: this.id, line: logLineOf(line), keep: this.#view.options.keepLogs }),
    );
  }

  checkPostponement({ scope }: Postponement): void {
    if (scope === 'key')
      throw new ClientError(
        'INVALID_STATE',
        'postpone: a job that BullMQ has added has no key; omit the option scope',
      );
    this.#checkRunning();
  }

  async update(value: unknown): Promise<void> {
    const { queue } = this.#host;
    const content = await withValue(queue, queue.name, this.#content(), value as V);
    const text = content.value ? lenientText(content.value) : 'null';
    try {
      JSON.parse(text);
    } catch (cause) {
      const message = 'the value of a job that BullMQ has added must be JSON';
      throw new ClientError('SERIALIZATION_FAILED', message, { cause });
    }
    this.#checkRunning();
    await this.#session
      .change('update', { id: this.id, value: text })
      .catch((error) => this.#throwFor(error));
  }

  async suspend(): Promise<boolean> {
    this.#checkRunning();
    const { id, lock } = this;
    if (await this.#session.change('suspend', { id, lock }).catch((error) => this.#throwFor(error)))
      this.#isSuspended = true;
    return this.#isSuspended;
  }

  children(): Promise<JobStatus[]> {
    return childStatusesOf(this.#session, this.#host.tracked, this.id);
  }

  report(outcome: Outcome<R>): void {
    this.#host.hold(this.#store(outcome).catch((cause) => this.#announceLoss(this.#lossFor(cause))));
    this.#onEnded();
  }

  #lockLost(cause?: unknown): ClientError {
    const message = `the job ${this.id} may run again: this attempt has lost its lock`;
    return new ClientError('LOCK_LOST', message, { cause });
  }

  #content() {
    return { key: null, value: textBytes(this.#view.value), headers: this.job.headers };
  }

  #checkRunning(): void {
    if (this.#loss) throw this.#loss;
    if (this.#attempt.hasEnded || this.#isSuspended)
      throw new ClientError('INVALID_STATE', `this attempt at the job ${this.id} has ended`);
  }

  #throwFor(error: unknown): never {
    if (!(error instanceof JobConflictError)) throw error;
    if (error.reason === 'failed-children')
      throw new UnrecoverableError(`a child of the job ${this.id} has failed`);
    const loss = this.#lossFor(error);
    this.lose(loss);
    throw loss;
  }

  #lossFor(error: unknown): ClientError {
    return error instanceof JobConflictError && error.reason === 'missing'
      ? cancelledError(this.id)
      : this.#lockLost(error);
  }

  /** The job may be gone, which the attempt learns from its next renewal. */
  #quietly(call: Promise<unknown>): Promise<void> {
    return call.then(
      () => {},
      (error) => void (error instanceof JobConflictError || this.#loss || this.#host.report(errorOf(error))),
    );
  }

  async #store({ result, error, postponement }: Outcome<R>): Promise<void> {
    const { suspending, progressSent } = this.#attempt;
    if (this.#loss) return this.#announceLoss(this.#loss);
    // Without a wait, the outcome shares its request with the claim of the next job.
    if (suspending ?? progressSent) await Promise.all([suspending, progressSent]);
    if (this.#isSuspended) this.#attempt.announcePostponed(0);
    else if (error) await this.#fail(error);
    else if (postponement) {
      const { delayMs } = postponement;
      await this.#session.change('release', { id: this.id, lock: this.lock, delayMs: delayMs || undefined });
      this.#attempt.announcePostponed(delayMs);
    } else await this.#complete(result);
  }

  async #complete(result: R | undefined): Promise<void> {
    const { tracked } = this.#host;
    const { id, lock } = this;
    const finish = (fields: Partial<ChangeArgs<'finish'>>) =>
      this.#session.change('finish', {
        id,
        lock,
        state: 'completed',
        keep: this.#view.options.keepCompleted,
        ...fields,
      });
    try {
      try {
        const preparing = result !== undefined && tracked.prepareResult();
        if (preparing) await preparing;
        const { text, isSerialized } = result === undefined ? {} : tracked.encode(result);
        await finish({ result: text ?? undefined, isSerialized });
      } catch (cause) {
        if (cause instanceof JobConflictError || isRetriable(cause)) throw cause;
        await finish({});
        const message = `the job ${id}: its handler succeeded, but the result could not be stored: ${errorText(cause)}`;
        this.#host.report(new ClientError('SERIALIZATION_FAILED', message, { cause }));
      }
    } catch (error) {
      const reason = error instanceof JobConflictError && error.reason;
      if (reason === 'failed-children')
        return await this.#fail(new UnrecoverableError(`a child of the job ${id} has failed`));
      if (reason !== 'pending-children') throw error;
      const message = `the job ${id} has unfinished children; call waitForChildren before returning`;
      return await this.#fail(new ClientError('INVALID_STATE', message));
    }
    this.#attempt.announceCompleted(result);
  }

  async #fail(error: Error): Promise<void> {
    const { options, isLifo: isFirst } = this.#view;
    const { id, lock, job } = this;
    const willRetry = !isUnrecoverable(error) && job.attempt < (options.attempts ?? 1);
    const headers: [string, string][] = [[STACKS_HEADER, this.#stacksWith(error)]];
    const failure = { id, lock, error: errorWithCauses(error), headers };
    await (willRetry
      ? this.#session.change('release', { ...failure, delayMs: this.#backoffMs(), isFirst, isCounted: true })
      : this.#session.change('finish', { ...failure, state: 'failed', keep: options.keepFailed }));
    this.#attempt.announceFailed(error, willRetry);
  }

  /** As in BullMQ, the jitter shortens the delay. */
  #backoffMs(): number | undefined {
    const { type, delayMs = 0, jitter = 0 } = this.#view.options.backoff ?? {};
    const fullMs = backoffMs(type === 'fixed' ? 1 : this.job.attempt, delayMs, BACKOFF_MS_MAX);
    const { random } = this.#host.queue.cluster.runtime;
    return Math.floor(fullMs * (1 - Math.min(1, jitter) * random.float())) || undefined;
  }

  #stacksWith(error: Error): string {
    let stacks: unknown[] = [];
    try {
      const earlier = JSON.parse(this.#view.headers.find(([key]) => key === STACKS_HEADER)?.[1] ?? '[]');
      if (Array.isArray(earlier)) stacks = earlier;
      stacks.push(error.stack ?? errorText(error));
    } catch {
      // Any caller can write the header, and a getter of the thrown value can throw.
      stacks.push(errorText(error));
    }
    return JSON.stringify(stacks.slice(-STACKS.count).map((stack) => String(stack).slice(0, STACKS.chars)));
  }

  #announceLoss(error: Error): void {
    if (error instanceof ClientError && error.code === 'JOB_CANCELLED')
      this.#attempt.announceCancelled(error);
    else this.#attempt.announceLost(error);
  }
}
