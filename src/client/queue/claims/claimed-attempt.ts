/** One attempt of our worker at a claimable job: the call of its handler, and the report and event that follow. */

import type { Timer } from '../../../platform/ports.ts';
import { backoffMs } from '../../../platform/time/retry.ts';
import type { ChangeArgs, ClaimableJobView } from '../../../protocol/job-calls.ts';
import { STACKS_HEADER, textBytes } from '../../../protocol/job-tracking.ts';
import { ClientError, isRetriable, UnrecoverableError } from '../../errors.ts';
import { errorText } from '../../share/delivery.ts';
import type { ProcessSpan } from '../../tracing.ts';
import { type AttemptHost, checkPostponement, errorOf, GRACE_MS_MAX, isUnrecoverable } from '../attempt.ts';
import type { QueueContext } from '../context.ts';
import { errorWithCauses } from '../error-report.ts';
import { decodeValue, withValue } from '../job-content.ts';
import { checkValue } from '../job-options.ts';
import { lenientText } from '../replies.ts';
import type { TrackedJobs } from '../tracked-jobs.ts';
import { progressText } from '../tracked-run.ts';
import type { Job, JobContext, JobHandler } from '../types.ts';
import { JobConflictError } from './call-lane.ts';
import type { ClaimSession } from './claim-client.ts';
import { childStatusesOf, logLineOf } from './job-feeds.ts';

const STACKS = { count: 10, chars: 10_000 };
const BACKOFF_MS_MAX = 2 ** 47;

export interface ClaimedAttemptHost<V, R>
  extends Pick<
    AttemptHost<V, R>,
    'time' | 'events' | 'isolate' | 'tracer' | 'onProgressLoss' | 'hold' | 'report' | 'warn'
  > {
  readonly queue: QueueContext<V, R>;
  readonly tracked: TrackedJobs<R>;
}

export class ClaimedAttempt<V, R> {
  readonly id: string;
  readonly lock: string;
  /** The time until which the lock is known to last, by the monotonic clock. */
  lockedUntilMs = 0;
  readonly #host: ClaimedAttemptHost<V, R>;
  readonly #session: ClaimSession;
  readonly #view: ClaimableJobView;
  readonly #onEnded: () => void;
  readonly #controller = new AbortController();
  readonly #span: ProcessSpan | undefined;
  #job: Job<V>;
  #timer: Timer | undefined;
  #hasEnded = false;
  /** Set once the job no longer belongs to this attempt. */
  #loss: Error | undefined;
  #timeout: Error | undefined;
  #postponeMs: number | undefined;
  #suspending: Promise<unknown> | undefined;
  #isSuspended = false;
  /** The progress that waits for the previous one to be stored. A newer value replaces it. */
  #progress: string | undefined;
  #progressSent: Promise<void> | undefined;

  constructor(
    host: ClaimedAttemptHost<V, R>,
    session: ClaimSession,
    view: ClaimableJobView,
    lock: string,
    onEnded: () => void,
  ) {
    const { id, name } = view;
    const attempt = view.attempts + 1;
    const headers = view.headers.map(([key, text]) => ({ key, value: textBytes(text) }));
    const record = { topic: host.queue.name, partition: -1, offset: -1, headers };
    this.id = id;
    this.lock = lock;
    this.#host = host;
    this.#session = session;
    this.#view = view;
    this.#onEnded = onEnded;
    this.#job = {
      ...record,
      id,
      name,
      value: undefined as V,
      key: null,
      attempt,
      priority: view.priority > 0 ? 'low' : 'normal',
      timestamp: view.addedAt,
    };
    this.#span = host.tracer?.start({ ...record, deliveryCount: attempt }, id);
  }

  async run(handler: JobHandler<V, R>, timeoutMs: number | undefined): Promise<void> {
    const { queue, time, isolate } = this.#host;
    const { failsFor } = this.#view;
    const span = this.#span;
    try {
      const value = await decodeValue(queue, queue.name, this.#content()).catch((cause) => {
        if (!isRetriable(cause))
          throw new UnrecoverableError(`the job's value cannot be deserialized (${errorOf(cause).name})`);
        // An outage of the schema registry is not the job's fault, so it costs no attempt.
        return this.#postpone(1_000);
      });
      this.#job = { ...this.#job, value };
      if (failsFor !== undefined)
        throw new UnrecoverableError(
          failsFor === 'stalled'
            ? 'the job has lost its worker too often'
            : `the child ${failsFor} has failed`,
        );
      if (this.#hasEnded) return;
      if (timeoutMs !== undefined) this.#timer = time.timers.set(timeoutMs, () => this.#timeOut(timeoutMs));
      const call = () => Promise.resolve(handler(this.#job, this.#context()));
      this.#end(await isolate(span ? () => span.run(call) : call), undefined);
    } catch (thrown) {
      this.#end(undefined, errorOf(thrown));
    }
  }

  /** Stops waiting for the handler, and returns the job without counting the attempt. */
  abandon(reason: Error): void {
    if (!this.#loss && !this.#isSuspended)
      this.#session.change('release', { id: this.id, lock: this.lock, isFirst: true }).catch(() => {});
    this.lose(reason);
    this.#end(undefined, reason);
  }

  lose(reason: Error = this.#lockLost()): void {
    if (this.#hasEnded || this.#loss) return;
    this.#loss = reason;
    this.#controller.abort(reason);
  }

  /** Called if the owner has not renewed the lock. A job that is gone was cancelled. */
  async checkLock(): Promise<void> {
    await this.#suspending;
    if (this.#hasEnded || this.#loss || this.#isSuspended) return;
    const state = await this.#session.query('state', { id: this.id }).catch(() => undefined);
    this.lose(state === null ? this.#cancelled() : this.#lockLost());
  }

  #lockLost(cause?: unknown): ClientError {
    const message = `the job ${this.id} may run again: this attempt has lost its lock`;
    return new ClientError('LOCK_LOST', message, { cause });
  }

  #cancelled(): ClientError {
    return new ClientError('JOB_CANCELLED', `the job ${this.id} was cancelled or replaced`);
  }

  #content() {
    return { key: null, value: textBytes(this.#view.value), headers: this.#job.headers };
  }

  #context(): JobContext {
    const { queue, tracked, onProgressLoss } = this.#host;
    const { id } = this;
    return {
      signal: this.#controller.signal,
      transaction: () =>
        Promise.reject(
          new ClientError(
            'INVALID_STATE',
            `BullMQ has added the job ${id}, so it has no record in a queue that a transaction could acknowledge`,
          ),
        ),
      progress: (value) => {
        const text = progressText(value, onProgressLoss);
        if (this.#hasEnded || this.#loss) return Promise.resolve();
        this.#progress = text;
        this.#progressSent ??= this.#sendProgress();
        return this.#progressSent;
      },
      log: (line) =>
        this.#quietly(
          this.#session.change('log', { id, line: logLineOf(line), keep: this.#view.options.keepLogs }),
        ),
      postpone: (delayMs) => this.#postpone(delayMs),
      update: async (value) => {
        checkValue(value);
        const content = await withValue(queue, queue.name, this.#content(), value as V);
        const text = content.value ? lenientText(content.value) : 'null';
        try {
          JSON.parse(text);
        } catch (cause) {
          const message = 'the value of a job that BullMQ has added must be JSON';
          throw new ClientError('SERIALIZATION_FAILED', message, { cause });
        }
        this.#checkRunning();
        await this.#session.change('update', { id, value: text }).catch((error) => this.#throwFor(error));
      },
      waitForChildren: () => this.#waitForChildren(),
      children: (() => childStatusesOf(this.#session, tracked, id)) as JobContext['children'],
    };
  }

  #checkRunning(): void {
    if (this.#loss) throw this.#loss;
    if (this.#hasEnded || this.#isSuspended)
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
      ? this.#cancelled()
      : this.#lockLost(error);
  }

  /** The job may be gone, which the attempt learns from its next renewal. */
  #quietly(call: Promise<unknown>): Promise<void> {
    return call.then(
      () => {},
      (error) => void (error instanceof JobConflictError || this.#loss || this.#host.report(errorOf(error))),
    );
  }

  async #sendProgress(): Promise<void> {
    for (let progress = this.#progress; progress !== undefined && !this.#loss; progress = this.#progress) {
      this.#progress = undefined;
      await this.#quietly(this.#session.change('progress', { id: this.id, progress }));
    }
    this.#progressSent = undefined;
  }

  #postpone(delayMs: number): never {
    checkPostponement(delayMs);
    this.#checkRunning();
    this.#postponeMs = Math.ceil(delayMs);
    throw new ClientError('ABORTED', `the job is postponed by ${delayMs} ms`);
  }

  async #waitForChildren(): Promise<void> {
    this.#checkRunning();
    const suspending = this.#session.change('suspend', { id: this.id, lock: this.lock }).then((isWaiting) => {
      this.#isSuspended ||= isWaiting;
    });
    this.#suspending = suspending.catch(() => {});
    await suspending.catch((error) => this.#throwFor(error));
    if (this.#isSuspended) throw new ClientError('ABORTED', 'the job waits for its children');
  }

  #timeOut(timeoutMs: number): void {
    const error = new ClientError('TIMED_OUT', `the job did not finish within ${timeoutMs} ms (timeoutMs)`);
    this.#timeout = error;
    this.#timer = this.#host.time.timers.set(Math.min(timeoutMs, GRACE_MS_MAX), () =>
      this.#end(undefined, error),
    );
    this.#controller.abort(error);
  }

  #end(result: R | undefined, thrown: Error | undefined): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    if (this.#timer) this.#host.time.timers.clear(this.#timer);
    const isPutOff = this.#postponeMs !== undefined || this.#isSuspended;
    // A handler that returns after its signal has fired may have stopped halfway.
    const error = this.#loss ?? this.#timeout ?? (isPutOff ? undefined : thrown);
    if (error) this.#span?.fail(error);
    this.#span?.end();
    this.#host.hold(this.#report(result, error).catch((cause) => this.#announceLoss(this.#lossFor(cause))));
    this.#onEnded();
  }

  async #report(result: R | undefined, error: Error | undefined): Promise<void> {
    const { events } = this.#host;
    const [{ id, lock }, job, delayMs] = [this, this.#job, this.#postponeMs];
    if (this.#loss) return this.#announceLoss(this.#loss);
    // Without a wait, the outcome shares its request with the claim of the next job.
    if (this.#suspending ?? this.#progressSent) await Promise.all([this.#suspending, this.#progressSent]);
    if (this.#isSuspended) events.emit('postponed', { job, delayMs: 0 });
    else if (error) await this.#fail(error);
    else if (delayMs === undefined) await this.#complete(result);
    else {
      await this.#session.change('release', { id, lock, delayMs: delayMs || undefined });
      events.emit('postponed', { job, delayMs });
    }
  }

  async #complete(result: R | undefined): Promise<void> {
    const { tracked, events } = this.#host;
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
    events.emit('completed', { job: this.#job, result: result as R });
  }

  async #fail(error: Error): Promise<void> {
    const { options, isLifo: isFirst } = this.#view;
    const [{ id, lock }, job] = [this, this.#job];
    const willRetry = !isUnrecoverable(error) && job.attempt < (options.attempts ?? 1);
    const headers: [string, string][] = [[STACKS_HEADER, this.#stacksWith(error)]];
    const failure = { id, lock, error: errorWithCauses(error), headers };
    await (willRetry
      ? this.#session.change('release', { ...failure, delayMs: this.#backoffMs(), isFirst, isCounted: true })
      : this.#session.change('finish', { ...failure, state: 'failed', keep: options.keepFailed }));
    if (!this.#host.events.emit('failed', { job, error, willRetry }))
      this.#host.warn(willRetry ? 'A job failed' : 'A job failed permanently', error);
  }

  /** As in BullMQ, the jitter shortens the delay. */
  #backoffMs(): number | undefined {
    const { type, delayMs = 0, jitter = 0 } = this.#view.options.backoff ?? {};
    const fullMs = backoffMs(type === 'fixed' ? 1 : this.#job.attempt, delayMs, BACKOFF_MS_MAX);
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
    const { events } = this.#host;
    const job = this.#job;
    if (error instanceof ClientError && error.code === 'JOB_CANCELLED')
      events.emit('failed', { job, error, willRetry: false });
    else if (!events.emit('lost', { job, error })) this.#host.warn('A job lost its lock', error);
  }
}
