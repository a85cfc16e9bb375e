/** Reports an attempt at a record: to the owner of a tracked job or the caller of a request, and then to its partition. */

import { errorWithCauses, errorWithStack } from '../../../core/client/error-report.ts';
import { ClientError, isUnrecoverable } from '../../../core/client/errors.ts';
import {
  ENLIST,
  type Transaction,
  type TransactionParticipant,
} from '../../../core/client/producer/transactional-producer.ts';
import type { ProcessSpan } from '../../../core/client/tracing.ts';
import { FEATURE_LEVEL } from '../../../core/protocol/feature-levels.ts';
import { keyHashOf } from '../../../core/protocol/keys/key-hash.ts';
import type { RecordHeader } from '../../../core/protocol/records/record-batch-builder.ts';
import { JOB_ID_HEADER, positionalJobId, REPLY_ID_HEADER } from '../../protocol/delay-headers.ts';
import { JOB_NAME_HEADER, trackingOf } from '../../protocol/job-tracking.ts';
import { ACKNOWLEDGE_TYPE } from '../../protocol/messages/share-acknowledge.ts';
import { JOB_VERDICT } from '../../protocol/messages/update-jobs.ts';
import { logLineOf } from '../claims/job-feeds.ts';
import { PRIORITIES } from '../names.ts';
import { headerText, lenientText, type Reply } from '../replies.ts';
import type { Delivery } from '../share/delivery.ts';
import type { JobStatus } from '../tracking/job-status.ts';
import type { Job, JobHandler, JobPriority } from '../types.ts';
import { unsupported } from '../unsupported.ts';
import {
  Attempt,
  type AttemptHost,
  cancelledError,
  errorOf,
  type Outcome,
  type Postponement,
  type Reporter,
} from './attempt.ts';
import type { TrackedRun, Verdict } from './tracked-run.ts';
import type { TransactionPool } from './transaction-pool.ts';

export interface DeliveryHost<V, R> extends AttemptHost<V, R> {
  readonly transactions: TransactionPool;
  readonly attemptsMax: number;
  /** Sends the reply to a request. Calls `onSent` even if that fails. */
  reply(id: string, reply: Reply<R>, onSent: () => void, span: ProcessSpan | undefined): void;
  /** Starts no prefetched job of a postponed key. */
  holdBack(key: number, delayMs: number): void;
  /** Frees the attempt's slot. */
  onEnded(reporter: DeliveryReporter<V, R>): void;
}

export class AcquiredJob<V> implements Job<V> {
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

export class DeliveryReporter<V, R> implements Reporter<V, R> {
  readonly job: Job<V>;
  readonly startedAtMs: number;
  readonly #host: DeliveryHost<V, R>;
  readonly #delivery: Delivery;
  readonly #attempt: Attempt<V, R>;
  readonly #tracked: TrackedRun<R> | undefined;
  /** Set while `context.transaction` runs. Resolves with its error, if any. */
  #transaction: Promise<Error | undefined> | undefined;
  #result: R | undefined;
  #error: Error | undefined;
  #postponement: Postponement | undefined;
  #isCancelled = false;
  /** Set if the owner of the tracked job has given the lease to another attempt. */
  #lostLease: ClientError | undefined;
  /** True if the owner no longer needs the ticket. */
  #isSpent = false;
  /** The backoff that the owner has chosen, or -1. */
  #backoffMs = -1;
  /** True while the outcome is on its way to the status topic. No event is emitted before it has arrived. */
  #isReporting = false;

  constructor(
    host: DeliveryHost<V, R>,
    delivery: Delivery,
    value: V,
    nowMs: number,
    tracked?: TrackedRun<R>,
  ) {
    this.#tracked = tracked;
    this.startedAtMs = nowMs;
    this.#host = host;
    this.#delivery = delivery;
    this.job = new AcquiredJob(delivery, value, tracked?.grant?.attempt);
    this.#attempt = new Attempt(host, this);
    delivery.observer = this;
  }

  get openTransaction(): Promise<Error | undefined> | undefined {
    return this.#transaction ?? this.#delivery.transaction;
  }

  run(handler: JobHandler<V, R>, timeoutMs: number | undefined): void {
    // A renewal that follows `suspend` is rejected, which is no loss.
    this.#tracked?.watch((verdict) => this.#attempt.suspending || this.#obey(verdict));
    this.#attempt.run(handler, timeoutMs);
  }

  transaction<T>(run: (tx: Transaction) => T | Promise<T>): Promise<T> {
    if (this.#transaction !== undefined)
      return Promise.reject(
        new ClientError('INVALID_STATE', 'a job can have only one transaction at a time'),
      );
    const committed = this.#host.transactions.run(async (tx) => {
      tx.acknowledge(this.job);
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

  progress(text: string): Promise<void> {
    if (this.#isSpent || this.#delivery.error) return Promise.resolve();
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

  checkPostponement({ scope }: Postponement): void {
    if (scope === 'key' && this.job.key === null)
      throw new ClientError('INVALID_STATE', 'postpone: the job has no key; add it with the option key');
    if (scope === 'key' && !this.#delivery.source.isFair)
      throw new ClientError(
        'INVALID_STATE',
        "postpone: a key can be postponed only in a queue with fairness: 'key'",
      );
    if (!this.#delivery.canPostpone) throw unsupported(FEATURE_LEVEL.jobLeases, 'postponing a job requires');
    this.#delivery.checkUndecided();
  }

  async update(value: unknown): Promise<void> {
    if (!this.#tracked)
      throw new ClientError(
        'INVALID_STATE',
        'update requires a tracked job; add it with jobId, or set the queue option track',
      );
    this.#delivery.checkUndecided();
    this.#check(await this.#tracked.update(value));
  }

  async suspend(): Promise<boolean> {
    if (!this.#tracked) return false;
    this.#delivery.checkUndecided();
    if (this.#attempt.progressSent) await this.#attempt.progressSent;
    this.#check(await this.#tracked.suspend());
    if (this.#isSpent) this.#tracked.end();
    return this.#isSpent;
  }

  async children(): Promise<JobStatus[]> {
    if (this.#tracked) return await this.#tracked.children();
    if (!trackingOf(this.job.headers)?.children) return [];
    throw new ClientError(
      'JOB_NOT_FOUND',
      `the job ${this.job.id} has lost its status, so its children are unknown`,
    );
  }

  /** Stops waiting for the handler. Closing the share session then releases the job. */
  abandon(reason: Error): void {
    this.#attempt.abort(reason);
    this.#delivery.lose(reason);
    this.#attempt.end(undefined, reason);
  }

  onSettled(error: ClientError | undefined): void {
    if (error === undefined) {
      if (this.#attempt.hasEnded && !this.#isReporting) this.#announce();
      return;
    }
    this.#attempt.abort(error);
    this.#attempt.announceLost(error);
  }

  report({ result, error, postponement }: Outcome<R>): void {
    this.#result = result;
    this.#error = error;
    this.#postponement = postponement;
    const delivery = this.#delivery;
    if (postponement?.isUnstarted) delivery.isUnstarted = true;
    if (postponement?.scope === 'key' && delivery.record.key) {
      const key = keyHashOf(delivery.record.key);
      delivery.postponeKey(key, postponement.delayMs);
      this.#host.holdBack(key, postponement.delayMs);
    }
    const isCommitted = this.#isCommitted;
    const replyId = headerText(delivery.record.headers, REPLY_ID_HEADER);
    const isDone = error === undefined && postponement === undefined;
    const isFinal = isDone || isCommitted || (error && delivery.state === 'held' && !this.#willRetry);
    this.#tracked?.end();
    // The status and the reply come first, so that a crash in between never leaves a caller waiting.
    if (this.#tracked) this.#host.hold(this.#reportToOwner(this.#tracked));
    else if (replyId !== undefined && isFinal)
      this.#host.reply(
        replyId,
        error ? { error } : { result: result as R },
        () => this.#acknowledge(),
        this.#attempt.span,
      );
    else this.#acknowledge();
    if (isCommitted && !this.#tracked) this.#announce();
    this.#host.onEnded(this);
  }

  /** Acts on what the owner of the tracked job says. */
  #obey({ verdict, number = -1 }: Verdict): void {
    const { id } = this.job;
    this.#backoffMs = number;
    if (verdict === JOB_VERDICT.spent) this.#isSpent = true;
    else if (this.#isCommitted || this.#isCancelled || this.#lostLease) return;
    else if (verdict === JOB_VERDICT.cancelled) {
      this.#isCancelled = true;
      this.#error = cancelledError(id);
      this.#attempt.fail(this.#error);
    } else if (verdict === JOB_VERDICT.lost) {
      this.#lostLease = new ClientError(
        'LOCK_LOST',
        `the job ${id} may run again: this attempt has lost its lease`,
      );
      this.#attempt.abort(this.#lostLease);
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

  async #reportToOwner(tracked: TrackedRun<R>): Promise<void> {
    const delivery = this.#delivery;
    this.#isReporting = true;
    if (this.#attempt.progressSent) await this.#attempt.progressSent;
    if (delivery.transaction) await delivery.transaction;
    const error = this.#error;
    const isCommitted = this.#isCommitted;
    if (isCommitted) await tracked.complete(this.#result);
    else if (!this.#isCancelled && !this.#isSpent && !this.#lostLease) {
      // Without its lock, a handler may have returned only because its signal told it to stop.
      if (delivery.error) await tracked.release();
      else if (error) this.#obey(await tracked.fail(error, this.#willRetry));
      else if (this.#postponement) this.#obey(await tracked.postpone(this.#postponement.delayMs));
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
    else if (this.#postponement) delivery.postpone(this.#postponement.delayMs);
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
      this.job.attempt < (this.#tracked?.grant?.attemptsMax || this.#host.attemptsMax)
    );
  }

  #announce(): void {
    const attempt = this.#attempt;
    const error = this.#error;
    const { type, delayMs, isPrepared } = this.#delivery;
    if (this.#lostLease && !isPrepared) attempt.announceLost(this.#lostLease);
    else if (type === ACKNOWLEDGE_TYPE.accept) {
      // The handler failed after its transaction had committed, which cannot undo the acknowledgement.
      if (error !== undefined) this.#host.report(error);
      attempt.announceCompleted(this.#result);
    } else if (error === undefined) attempt.announcePostponed(delayMs);
    else if (this.#isCancelled) attempt.announceCancelled(error);
    else attempt.announceFailed(error, this.#willRetry);
  }
}
