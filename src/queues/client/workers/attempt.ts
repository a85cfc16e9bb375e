/**
 * One attempt at a job of any kind: the call of its handler, with its context, timeout, signal, span and events. A
 * `Reporter` stores what the attempt does: `delivery-reporter.ts` for a record, `claims/claim-reporter.ts` for a claim.
 */

import type { Time } from '../../../core/client/cluster/rpc.ts';
import type { Emitter } from '../../../core/client/emitter.ts';
import { errorText } from '../../../core/client/error-report.ts';
import { ClientError } from '../../../core/client/errors.ts';
import { type OnLoss, stringifyExact } from '../../../core/client/exact-json.ts';
import { shown } from '../../../core/client/option-rules.ts';
import type { ConsumerTracer, ProcessSpan } from '../../../core/client/tracing.ts';
import {
  type Abortable,
  abortable,
  bounded,
  type CallOptions,
  throwIfAborted,
} from '../../../core/client/waiting.ts';
import type { Isolate, Timer } from '../../../core/platform/ports.ts';
import { utf8Bytes } from '../../../core/protocol/bytes/utf8.ts';
import { JOB_PROGRESS_BYTES_MAX } from '../../protocol/messages/update-jobs.ts';
import { checkValue } from '../adding/job-options.ts';
import { checkOptions } from '../options.ts';
import type { JobStatus } from '../tracking/job-status.ts';
import type {
  Job,
  JobContext,
  JobHandler,
  PostponeOptions,
  WorkerEvents,
  WorkerJobContext,
} from '../types.ts';

export interface AttemptHost<V, R> {
  readonly time: Time;
  readonly events: Emitter<WorkerEvents<V, R>>;
  /** A job starts when another one ends, and must not inherit its async context. */
  readonly isolate: Isolate;
  readonly tracer: ConsumerTracer | undefined;
  readonly onProgressLoss: OnLoss;
  /** Keeps the worker from closing until a promise that never rejects is resolved. */
  hold(work: Promise<unknown>): void;
  report(error: Error): void;
  /** Logs an event that has no listener. */
  warn(message: string, error?: Error, jobId?: string): void;
}

/** What a handler has asked for with `context.postpone`. */
export interface Postponement extends PostponeOptions {
  readonly delayMs: number;
}

/** How an attempt has ended. It has succeeded if it has neither an error nor a postponement. */
export interface Outcome<R> {
  readonly result: R | undefined;
  readonly error: Error | undefined;
  readonly postponement: Postponement | undefined;
}

/** The part of an attempt that depends on where its job is stored. */
export interface Reporter<V, R> extends Pick<WorkerJobContext, 'transaction' | 'log' | 'update'> {
  readonly job: Job<V>;
  /** Set while a transaction contains the job. Resolves with its error, if any. */
  readonly openTransaction?: Promise<Error | undefined> | undefined;
  /** Never rejects. */
  progress(text: string): Promise<void>;
  /** @throws ClientError if the job cannot be postponed in this way, or no longer belongs to the attempt */
  checkPostponement(postponement: Postponement): void;
  /** Resolves with true if the job now waits for its children. */
  suspend(): Promise<boolean>;
  children(): Promise<JobStatus[]>;
  /** Stores the outcome, frees the slot, and later calls one of the attempt's `announce` methods. */
  report(outcome: Outcome<R>): void;
}

/** After a timeout, the job stays locked while its handler stops, so that the next attempt does not overlap it. */
const GRACE_MS_MAX = 5_000;
const POSTPONE_MS_MAX = 365 * 86_400_000;

export function startJobSpan(tracer: ConsumerTracer, job: Job<unknown>): ProcessSpan {
  const { id, topic, partition, offset, headers, attempt } = job;
  return tracer.start({ topic, partition, offset, headers, deliveryCount: attempt }, id);
}

/** Creates its members on first use, because an AbortController costs more than the rest of a short job. */
class LazyContext<V, R> implements WorkerJobContext {
  readonly #attempt: Attempt<V, R>;

  constructor(attempt: Attempt<V, R>) {
    this.#attempt = attempt;
  }

  get signal(): AbortSignal {
    return this.#attempt.controller.signal;
  }

  get transaction(): JobContext['transaction'] {
    return (run, options) =>
      this.#attempt.bounded(options, ({ signal }) =>
        this.#attempt.reporter.transaction((tx) => {
          throwIfAborted(signal);
          return abortable(Promise.resolve(run(tx)), signal);
        }),
      );
  }

  get progress(): JobContext['progress'] {
    return (value, options) => optional(this.#attempt.bounded(options, () => this.#attempt.progress(value)));
  }

  get log(): WorkerJobContext['log'] {
    return (line, options) =>
      optional(this.#attempt.bounded(options, () => this.#attempt.reporter.log(line)));
  }

  get postpone(): JobContext['postpone'] {
    return (delayMs, options) => this.#attempt.postpone(delayMs, options);
  }

  get update(): WorkerJobContext['update'] {
    return (value, options) => this.#attempt.bounded(options, () => this.#attempt.update(value));
  }

  get waitForChildren(): WorkerJobContext['waitForChildren'] {
    return (options) => this.#attempt.bounded(options, () => this.#attempt.waitForChildren());
  }

  get children(): JobContext['children'] {
    return ((options) =>
      this.#attempt.bounded(options, () => this.#attempt.reporter.children())) as JobContext['children'];
  }
}

export class Attempt<V, R> {
  readonly reporter: Reporter<V, R>;
  readonly span: ProcessSpan | undefined;
  hasEnded = false;
  /** Set while the job is being suspended. Resolves with the error of that, if any. */
  suspending: Promise<Error | undefined> | undefined;
  /** Set while progress is being stored. An outcome must not overtake it. */
  progressSent: Promise<void> | undefined;
  readonly #host: AttemptHost<V, R>;
  #controller: AbortController | undefined;
  #timer: Timer | undefined;
  /** The reason for which the attempt fails, whatever its handler does. */
  #error: Error | undefined;
  #postponement: Postponement | undefined;
  /** The progress that waits for the previous one to be stored. A newer value replaces it. */
  #progress: string | undefined;

  constructor(host: AttemptHost<V, R>, reporter: Reporter<V, R>) {
    this.#host = host;
    this.reporter = reporter;
    this.span = host.tracer && startJobSpan(host.tracer, reporter.job);
  }

  get controller(): AbortController {
    this.#controller ??= new AbortController();
    return this.#controller;
  }

  bounded<T>(options: CallOptions | undefined, work: (limit: Abortable) => Promise<T>): Promise<T> {
    return bounded({ runtime: this.#host.time }, options, work);
  }

  run(handler: JobHandler<V, R>, timeoutMs: number | undefined): void {
    if (timeoutMs !== undefined)
      this.#timer = this.#host.time.timers.set(timeoutMs, () => this.#timeOut(timeoutMs));
    let returned: Promise<R>;
    try {
      const call = () => Promise.resolve(handler(this.reporter.job, new LazyContext(this)));
      const { span } = this;
      returned = this.#host.isolate(span ? () => span.run(call) : call);
    } catch (thrown) {
      returned = Promise.reject(thrown);
    }
    returned.then(
      (result) => this.#onReturned(result),
      (thrown) => this.end(undefined, errorOf(thrown)),
    );
  }

  /** Resolves once this value or a later one is stored, or that has failed. */
  progress(value: unknown): Promise<void> {
    const text = progressText(value, this.#host.onProgressLoss);
    if (this.hasEnded) return Promise.resolve();
    this.#progress = text;
    this.progressSent ??= this.#sendProgress();
    return this.progressSent;
  }

  postpone(delayMs: number, options?: PostponeOptions): never {
    checkDelay(delayMs);
    checkOptions('postpone', options ?? {});
    const postponement = { ...options, delayMs: Math.ceil(delayMs) };
    this.reporter.checkPostponement(postponement);
    this.#postponement = postponement;
    throw new ClientError('ABORTED', `the job is postponed by ${delayMs} ms`);
  }

  async update(value: unknown): Promise<void> {
    checkValue(value);
    await this.reporter.update(value);
  }

  async waitForChildren(): Promise<void> {
    const suspending = this.reporter.suspend();
    this.suspending = suspending.then(() => undefined, errorOf);
    try {
      if (!(await suspending)) return;
    } finally {
      this.suspending = undefined;
    }
    this.#postponement = { delayMs: 0 };
    throw new ClientError('ABORTED', 'the job waits for its children');
  }

  /** Fires the signal of a handler that still runs. */
  abort(reason: Error): void {
    if (!this.hasEnded) this.controller.abort(reason);
  }

  /** Like `abort`, but the attempt also fails if its handler returns, because that may have stopped halfway. */
  fail(reason: Error): void {
    this.#error = reason;
    this.abort(reason);
  }

  /** Reports the outcome without waiting for the handler any longer. Only the first call has an effect. */
  end(result: R | undefined, thrown: Error | undefined): void {
    if (this.hasEnded) return;
    this.hasEnded = true;
    const postponement = this.#error ? undefined : this.#postponement;
    const error = this.#error ?? (postponement ? undefined : thrown);
    if (error) this.span?.fail(error);
    this.span?.end();
    if (this.#timer !== undefined) this.#host.time.timers.clear(this.#timer);
    this.reporter.report({ result, error, postponement });
  }

  announceCompleted(result: R | undefined): void {
    this.#host.events.emit('completed', { job: this.reporter.job, result: result as R });
  }

  announcePostponed(delayMs: number): void {
    this.#host.events.emit('postponed', { job: this.reporter.job, delayMs });
  }

  announceFailed(error: Error, willRetry: boolean): void {
    if (!this.#host.events.emit('failed', { job: this.reporter.job, error, willRetry }))
      this.#host.warn(willRetry ? 'A job failed' : 'A job failed permanently', error, this.reporter.job.id);
  }

  announceCancelled(error: Error): void {
    this.#host.events.emit('failed', { job: this.reporter.job, error, willRetry: false });
  }

  announceLost(error: Error): void {
    if (this.#host.events.emit('lost', { job: this.reporter.job, error })) return;
    // The error's stack and its advice about expired locks do not apply to a shutdown.
    if (Object(error.cause).code === 'CLOSED')
      this.#host.warn('The worker closed before a job had finished, so the job runs again');
    else this.#host.warn('A job lost its lock', error, this.reporter.job.id);
  }

  async #sendProgress(): Promise<void> {
    for (let text = this.#progress; text !== undefined; text = this.#progress) {
      this.#progress = undefined;
      await this.reporter.progress(text);
    }
    this.progressSent = undefined;
  }

  #timeOut(timeoutMs: number): void {
    const error = new ClientError('TIMED_OUT', `the job did not finish within ${timeoutMs} ms (timeoutMs)`);
    this.#error ??= error;
    this.#timer = this.#host.time.timers.set(Math.min(timeoutMs, GRACE_MS_MAX), () =>
      this.end(undefined, error),
    );
    this.controller.abort(error);
  }

  #onReturned(result: R): void {
    // Acknowledging the job outside its unfinished transaction could lose the transaction's records.
    const pending = this.reporter.openTransaction ?? this.suspending;
    if (pending === undefined) this.end(result, undefined);
    else void pending.then((error) => this.end(result, error));
  }
}

function checkDelay(delayMs: number): void {
  if (typeof delayMs === 'number' && delayMs >= 0 && delayMs <= POSTPONE_MS_MAX) return;
  const message = `postpone: the delay must be from 0 to ${POSTPONE_MS_MAX} ms, not ${shown(delayMs)}`;
  throw new ClientError('INVALID_CONFIG', message);
}

/** Returns a progress value as JSON. @throws ClientError if it has no JSON form or is too large */
function progressText(value: unknown, onLoss: OnLoss): string {
  let text: string | undefined;
  let cause: unknown;
  try {
    // Progress has always accepted a Set or Map, so no loss counts as total.
    text = stringifyExact(value, (problem) => onLoss(problem));
  } catch (error) {
    cause = error;
  }
  if (text !== undefined && utf8Bytes(text) <= JOB_PROGRESS_BYTES_MAX) return text;
  const message = `progress requires a value with a JSON form of at most ${JOB_PROGRESS_BYTES_MAX} bytes`;
  throw new ClientError('SERIALIZATION_FAILED', message, { cause });
}

export const cancelledError = (id: string): ClientError =>
  new ClientError('JOB_CANCELLED', `the job ${id} was cancelled or replaced`);

export const errorOf = (thrown: unknown): Error =>
  thrown instanceof Error ? thrown : new Error(errorText(thrown), { cause: thrown });

/** Keeps a timeout or an abort from crashing a handler that does not await the call. */
function optional(call: Promise<void>): Promise<void> {
  call.catch(() => {});
  return call;
}
