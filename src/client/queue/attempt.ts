/** One attempt at a job: the call of its handler, and the acknowledgement and event that follow. */

import type { Isolate, Timer } from '../../platform/ports.ts';
import { JOB_ID_HEADER, positionalJobId, REPLY_ID_HEADER } from '../../protocol/delay-headers.ts';
import { FEATURE_LEVEL } from '../../protocol/feature-levels.ts';
import { JOB_NAME_HEADER, trackingOf } from '../../protocol/job-tracking.ts';
import { ACKNOWLEDGE_TYPE } from '../../protocol/messages/share-acknowledge.ts';
import { JOB_VERDICT } from '../../protocol/messages/update-jobs.ts';
import type { RecordHeader } from '../../protocol/record-batch-builder.ts';
import type { Time } from '../cluster/rpc.ts';
import type { Emitter } from '../emitter.ts';
import { ClientError, UnrecoverableError } from '../errors.ts';
import type { OnLoss } from '../exact-json.ts';
import { shown } from '../option-rules.ts';
import { ENLIST, type Transaction, type TransactionParticipant } from '../producer/transactional-producer.ts';
import { type Delivery, errorText } from '../share/delivery.ts';
import type { ConsumerTracer, ProcessSpan } from '../tracing.ts';
import { logLineOf } from './claims/job-feeds.ts';
import { errorWithCauses, errorWithStack } from './error-report.ts';
import { checkValue } from './job-options.ts';
import type { JobStatus } from './job-status.ts';
import { PRIORITIES } from './names.ts';
import { headerText, lenientText, type Reply } from './replies.ts';
import { progressText, type TrackedRun, type Verdict } from './tracked-run.ts';
import type { TransactionPool } from './transaction-pool.ts';
import type { Job, JobContext, JobHandler, JobPriority, WorkerEvents, WorkerJobContext } from './types.ts';
import { unsupported } from './unsupported.ts';

export interface AttemptHost<V, R> {
  readonly time: Time;
  readonly events: Emitter<WorkerEvents<V, R>>;
  /** A job starts when another one ends, and must not inherit its async context. */
  readonly isolate: Isolate;
  readonly transactions: TransactionPool;
  readonly attemptsMax: number;
  readonly tracer: ConsumerTracer | undefined;
  readonly onProgressLoss: OnLoss;
  /** Sends the reply to a request. Calls `onSent` even if that fails. */
  reply(id: string, reply: Reply<R>, onSent: () => void, span: ProcessSpan | undefined): void;
  /** Keeps the worker from closing until a promise that never rejects is resolved. */
  hold(work: Promise<unknown>): void;
  report(error: Error): void;
  /** Logs an event that has no listener. */
  warn(message: string, error?: Error): void;
  /** Frees the attempt's slot. */
  onEnded(attempt: Attempt<V, R>): void;
}

/** After a timeout, the job stays locked while its handler stops, so that the next attempt does not overlap it. */
export const GRACE_MS_MAX = 5_000;
const POSTPONE_MS_MAX = 365 * 86_400_000;

class AcquiredJob<V> implements Job<V> {
  readonly id: string;
  readonly name: string | undefined;
  readonly value: V;
  readonly key: string | null;
  readonly attempt: number;
  readonly priority: JobPriority;
  readonly timestamp: number;
  readonly headers: readonly RecordHeader[];
  readonly topic: string;
  readonly partition: number;
  readonly offset: number;
  readonly #delivery: Delivery;

  constructor(delivery: Delivery, value: V, attempt = delivery.deliveryCount) {
    const { record, source } = delivery;
    this.id =
      headerText(record.headers, JOB_ID_HEADER) ??
      positionalJobId(source.topic, source.partition, record.offset);
    this.name = headerText(record.headers, JOB_NAME_HEADER);
    this.value = value;
    this.key = record.key && lenientText(record.key);
    this.attempt = attempt;
    this.priority = PRIORITIES[source.priority] as JobPriority;
    this.timestamp = record.timestamp;
    this.headers = record.headers;
    this.topic = source.topic;
    this.partition = source.partition;
    this.offset = record.offset;
    this.#delivery = delivery;
  }

  [ENLIST](): TransactionParticipant {
    return this.#delivery.enlist();
  }
}

export function startJobSpan(tracer: ConsumerTracer, delivery: Delivery): ProcessSpan {
  const { id, topic, partition, offset, headers, attempt } = new AcquiredJob(delivery, undefined);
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
    return (run) => this.#attempt.transaction(run);
  }

  get progress(): JobContext['progress'] {
    return (value) => this.#attempt.progress(value);
  }

  get log(): WorkerJobContext['log'] {
    return (line) => this.#attempt.log(line);
  }

  get postpone(): JobContext['postpone'] {
    return (delayMs) => this.#attempt.postpone(delayMs);
  }

  get update(): WorkerJobContext['update'] {
    return (value) => this.#attempt.update(value);
  }

  get waitForChildren(): WorkerJobContext['waitForChildren'] {
    return () => this.#attempt.waitForChildren();
  }

  get children(): JobContext['children'] {
    return (() => this.#attempt.children()) as JobContext['children'];
  }
}

export class Attempt<V, R> {
  readonly startedAtMs: number;
  readonly #host: AttemptHost<V, R>;
  readonly #delivery: Delivery;
  readonly #job: Job<V>;
  readonly #span: ProcessSpan | undefined;
  readonly #tracked: TrackedRun<R> | undefined;
  #controller: AbortController | undefined;
  #timer: Timer | undefined;
  /** Set while `context.transaction` runs. Resolves with its error, if any. */
  #transaction: Promise<Error | undefined> | undefined;
  #hasEnded = false;
  #result: R | undefined;
  #error: Error | undefined;
  /** The delay that the handler has asked for. */
  #postponeMs: number | undefined;
  #isCancelled = false;
  /** Set if the owner of the tracked job has given the lease to another attempt. */
  #lostLease: ClientError | undefined;
  /** True if the owner no longer needs the ticket. */
  #isSpent = false;
  /** The backoff that the owner has chosen, or -1. */
  #backoffMs = -1;
  #suspending: Promise<Verdict> | undefined;
  /** True while the outcome is on its way to the status topic. No event is emitted before it has arrived. */
  #isReporting = false;

  constructor(host: AttemptHost<V, R>, delivery: Delivery, value: V, nowMs: number, tracked?: TrackedRun<R>) {
    this.#tracked = tracked;
    this.startedAtMs = nowMs;
    this.#host = host;
    this.#delivery = delivery;
    this.#job = new AcquiredJob(delivery, value, tracked?.grant?.attempt);
    this.#span = host.tracer && startJobSpan(host.tracer, delivery);
    delivery.observer = this;
  }

  get controller(): AbortController {
    this.#controller ??= new AbortController();
    return this.#controller;
  }

  run(handler: JobHandler<V, R>, timeoutMs: number | undefined): void {
    if (timeoutMs !== undefined)
      this.#timer = this.#host.time.timers.set(timeoutMs, () => this.#timeOut(timeoutMs));
    // A renewal that follows `suspend` is rejected, which is no loss.
    this.#tracked?.watch((verdict) => this.#suspending || this.#obey(verdict));
    let returned: Promise<R>;
    try {
      const call = () => Promise.resolve(handler(this.#job, new LazyContext(this)));
      const span = this.#span;
      returned = this.#host.isolate(span ? () => span.run(call) : call);
    } catch (thrown) {
      returned = Promise.reject(thrown);
    }
    returned.then(
      (result) => this.#onReturned(result),
      (thrown) => this.#end(undefined, errorOf(thrown)),
    );
  }

  transaction<T>(run: (tx: Transaction) => T | Promise<T>): Promise<T> {
    if (this.#transaction !== undefined)
      return Promise.reject(
        new ClientError('INVALID_STATE', 'a job can have only one transaction at a time'),
      );
    const committed = this.#host.transactions.run(async (tx) => {
      tx.acknowledge(this.#job);
      const result = await run(tx);
      if (this.#tracked) this.#check(await this.#tracked.renew());
      return result;
    });
    const ended = (error?: Error) => {
      this.#transaction = undefined;
      return error;
    };
    this.#transaction = committed.then(
      () => ended(),
      (thrown) => ended(errorOf(thrown)),
    );
    // The derived promise reports an unhandled rejection if the handler ignores the failure.
    return committed.then();
  }

  progress(value: unknown): Promise<void> {
    const text = progressText(value, this.#host.onProgressLoss);
    if (this.#tracked) return this.#tracked.progress(text);
    this.#host.warn(
      'The progress of a job is stored only if it has a jobId, or its queue has the option track',
    );
    return Promise.resolve();
  }

  log(line: string): Promise<void> {
    const logged = this.#tracked?.log(logLineOf(line));
    if (logged) this.#host.hold(logged);
    else
      this.#host.warn('The log of a job is stored only if it has a jobId, or its queue has the option track');
    return logged ?? Promise.resolve();
  }

  postpone(delayMs: number): never {
    checkPostponement(delayMs);
    if (!this.#delivery.canPostpone) throw unsupported(FEATURE_LEVEL.jobLeases, 'postponing a job requires');
    this.#delivery.checkUndecided();
    if (!this.#hasEnded) this.#postponeMs = Math.ceil(delayMs);
    throw new ClientError('ABORTED', `the job is postponed by ${delayMs} ms`);
  }

  async update(value: unknown): Promise<void> {
    checkValue(value);
    if (!this.#tracked)
      throw new ClientError(
        'INVALID_STATE',
        'update requires a tracked job; add it with jobId, or set the queue option track',
      );
    this.#delivery.checkUndecided();
    this.#check(await this.#tracked.update(value));
  }

  async waitForChildren(): Promise<void> {
    if (!this.#tracked) return;
    this.#delivery.checkUndecided();
    this.#suspending = this.#tracked.suspend();
    try {
      this.#check(await this.#suspending);
    } finally {
      this.#suspending = undefined;
    }
    if (!this.#isSpent) return;
    this.#tracked.end();
    this.#postponeMs = 0;
    throw new ClientError('ABORTED', 'the job waits for its children');
  }

  async children(): Promise<JobStatus[]> {
    if (this.#tracked) return await this.#tracked.children();
    if (!trackingOf(this.#job.headers)?.children) return [];
    throw new ClientError(
      'JOB_NOT_FOUND',
      `the job ${this.#job.id} has lost its status, so its children are unknown`,
    );
  }

  /** Stops waiting for the handler. Closing the share session then releases the job. */
  abandon(reason: Error): void {
    this.controller.abort(reason);
    this.#delivery.lose(reason);
    this.#end(undefined, reason);
  }

  onSettled(error: ClientError | undefined): void {
    if (error === undefined) {
      if (this.#hasEnded && !this.#isReporting) this.#announce();
      return;
    }
    if (!this.#hasEnded) this.controller.abort(error);
    this.#announceLoss(error);
  }

  /** Acts on what the owner of the tracked job says. */
  #obey({ verdict, number = -1 }: Verdict): void {
    const { id } = this.#job;
    this.#backoffMs = number;
    if (verdict === JOB_VERDICT.spent) this.#isSpent = true;
    else if (this.#isCommitted || this.#isCancelled || this.#lostLease) return;
    else if (verdict === JOB_VERDICT.cancelled) {
      this.#isCancelled = true;
      this.#error = new ClientError('JOB_CANCELLED', `the job ${id} was cancelled or replaced`);
      if (!this.#hasEnded) this.controller.abort(this.#error);
    } else if (verdict === JOB_VERDICT.lost) {
      this.#lostLease = new ClientError(
        'LOCK_LOST',
        `the job ${id} may run again: this attempt has lost its lease`,
      );
      if (!this.#hasEnded) this.controller.abort(this.#lostLease);
    }
  }

  /** Like `obey`, but also throws if the attempt must stop. */
  #check(verdict: Verdict): void {
    this.#obey(verdict);
    const error = this.#isCancelled ? this.#error : this.#lostLease;
    if (error) throw error;
  }

  get #isCommitted(): boolean {
    return this.#delivery.state === 'settled' && this.#delivery.error === undefined;
  }

  #timeOut(timeoutMs: number): void {
    const error = new ClientError('TIMED_OUT', `the job did not finish within ${timeoutMs} ms (timeoutMs)`);
    this.#error ??= error;
    this.#timer = this.#host.time.timers.set(Math.min(timeoutMs, GRACE_MS_MAX), () =>
      this.#end(undefined, error),
    );
    this.controller.abort(error);
  }

  #onReturned(result: R): void {
    // Acknowledging the job outside its unfinished transaction could lose the transaction's records.
    const pending =
      this.#transaction ?? this.#delivery.transaction ?? this.#suspending?.then(() => undefined, errorOf);
    if (pending === undefined) this.#end(result, undefined);
    else void pending.then((error) => this.#end(result, error));
  }

  #end(result: R | undefined, thrown: Error | undefined): void {
    if (this.#hasEnded) return;
    // A handler that returns after its timeout may have stopped halfway.
    if (this.#error) this.#postponeMs = undefined;
    const error = this.#error ?? (this.#postponeMs === undefined ? thrown : undefined);
    this.#hasEnded = true;
    this.#result = result;
    this.#error = error;
    if (error) this.#span?.fail(error);
    this.#span?.end();
    if (this.#timer !== undefined) this.#host.time.timers.clear(this.#timer);
    const delivery = this.#delivery;
    const isCommitted = this.#isCommitted;
    const replyId = headerText(delivery.record.headers, REPLY_ID_HEADER);
    const isDone = error === undefined && this.#postponeMs === undefined;
    const isFinal = isDone || isCommitted || (error && delivery.state === 'held' && !this.#willRetry);
    this.#tracked?.end();
    // The status and the reply come first, so that a crash in between never leaves a caller waiting.
    if (this.#tracked) this.#host.hold(this.#report(this.#tracked));
    else if (replyId !== undefined && isFinal)
      this.#host.reply(
        replyId,
        error ? { error } : { result: result as R },
        () => this.#acknowledge(),
        this.#span,
      );
    else this.#acknowledge();
    if (isCommitted && !this.#tracked) this.#announce();
    this.#host.onEnded(this);
  }

  async #report(tracked: TrackedRun<R>): Promise<void> {
    const delivery = this.#delivery;
    this.#isReporting = true;
    if (delivery.transaction) await delivery.transaction;
    const error = this.#error;
    const isCommitted = this.#isCommitted;
    if (isCommitted) await tracked.complete(this.#result);
    else if (!this.#isCancelled && !this.#isSpent && !this.#lostLease) {
      // Without its lock, a handler may have returned only because its signal told it to stop.
      if (delivery.error) await tracked.release();
      else if (error) this.#obey(await tracked.fail(error, this.#willRetry));
      else if (this.#postponeMs !== undefined) this.#obey(await tracked.postpone(this.#postponeMs));
      else {
        const outcome = await tracked.complete(this.#result);
        delivery.isRecorded = outcome.verdict === JOB_VERDICT.applied;
        this.#obey(outcome);
      }
    }
    this.#isReporting = false;
    if (isCommitted) this.#announce();
    else this.#acknowledge();
  }

  #acknowledge(): void {
    const delivery = this.#delivery;
    const error = this.#error;
    // If a commit that is under way fails, the job is held again and still needs its outcome.
    if (delivery.state === 'sent') void delivery.transaction?.then(() => this.#acknowledge());
    else if (this.#lostLease) delivery.acknowledge(ACKNOWLEDGE_TYPE.unprocessed);
    else if (this.#isCancelled || this.#isSpent) delivery.acknowledge(ACKNOWLEDGE_TYPE.gap);
    else if (error && this.#backoffMs >= 0) delivery.postpone(this.#backoffMs, errorWithCauses(error));
    else if (this.#postponeMs !== undefined) delivery.postpone(this.#postponeMs);
    else if (error === undefined) delivery.acknowledge(ACKNOWLEDGE_TYPE.accept);
    else
      delivery.acknowledge(
        // The share partition knows only the queue's limit on attempts.
        isUnrecoverable(error) || (!this.#willRetry && this.#tracked?.grant?.attemptsMax)
          ? ACKNOWLEDGE_TYPE.reject
          : ACKNOWLEDGE_TYPE.release,
        this.#willRetry ? errorWithCauses(error) : errorWithStack(error),
      );
  }

  get #willRetry(): boolean {
    return (
      !this.#isCancelled &&
      !isUnrecoverable(this.#error) &&
      this.#job.attempt < (this.#tracked?.grant?.attemptsMax || this.#host.attemptsMax)
    );
  }

  #announce(): void {
    const { events } = this.#host;
    const job = this.#job;
    const error = this.#error;
    const { type, delayMs } = this.#delivery;
    if (this.#lostLease && !this.#delivery.isPrepared) {
      this.#announceLoss(this.#lostLease);
      return;
    }
    if (error === undefined && type !== ACKNOWLEDGE_TYPE.accept) {
      events.emit('postponed', { job, delayMs });
      return;
    }
    if (error !== undefined && type !== ACKNOWLEDGE_TYPE.accept) {
      if (!events.emit('failed', { job, error, willRetry: this.#willRetry }) && !this.#isCancelled)
        this.#host.warn(this.#willRetry ? 'A job failed' : 'A job failed permanently', error);
      return;
    }
    // The handler failed after its transaction had committed, which cannot undo the acknowledgement.
    if (error !== undefined) this.#host.report(error);
    events.emit('completed', { job, result: this.#result as R });
  }

  #announceLoss(error: ClientError): void {
    if (!this.#host.events.emit('lost', { job: this.#job, error }))
      this.#host.warn('A job lost its lock', error);
  }
}

export function checkPostponement(delayMs: number): void {
  if (typeof delayMs === 'number' && delayMs >= 0 && delayMs <= POSTPONE_MS_MAX) return;
  const message = `postpone: the delay must be from 0 to ${POSTPONE_MS_MAX} ms, not ${shown(delayMs)}`;
  throw new ClientError('INVALID_CONFIG', message);
}

/** Also compares the name, because an application may contain several copies of this package. */
export const isUnrecoverable = (error: Error | undefined): boolean =>
  error instanceof UnrecoverableError || error?.name === 'UnrecoverableError';

export const errorOf = (thrown: unknown): Error =>
  thrown instanceof Error ? thrown : new Error(errorText(thrown), { cause: thrown });
