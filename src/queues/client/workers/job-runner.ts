/** The implementation of `Worker`. It prepares the queue, and starts an attempt whenever a slot and a job are available. */

import { warnUnconfirmed } from '../../../core/client/close-limit.ts';
import type { Time } from '../../../core/client/cluster/rpc.ts';
import type { Emitter } from '../../../core/client/emitter.ts';
import { errorWithCauses } from '../../../core/client/error-report.ts';
import { closedError, isRetriable } from '../../../core/client/errors.ts';
import type { OnLoss } from '../../../core/client/exact-json.ts';
import { lossHandler } from '../../../core/client/json-options.ts';
import type { ConsumerTracer, ProcessSpan } from '../../../core/client/tracing.ts';
import { Alarm, ChangeSignal, untilAborted } from '../../../core/client/waiting.ts';
import { asError } from '../../../core/platform/as-error.ts';
import type { Isolate } from '../../../core/platform/ports.ts';
import { atMost, sleep } from '../../../core/platform/time/retry.ts';
import { REPLY_ID_HEADER } from '../../protocol/delay-headers.ts';
import { ACKNOWLEDGE_TYPE } from '../../protocol/messages/share-acknowledge.ts';
import { JOB_VERDICT } from '../../protocol/messages/update-jobs.ts';
import { Claimer, type ClaimerHost } from '../claims/claimer.ts';
import type { QueueContext } from '../context.ts';
import { PRIORITIES } from '../names.ts';
import { headerText, type Reply, sendReply } from '../replies.ts';
import { configureQueue, readAttempts } from '../settings.ts';
import type { Delivery } from '../share/delivery.ts';
import { ShareMember } from '../share/member.ts';
import type { TrackedJobs } from '../tracking/tracked-jobs.ts';
import type { JobHandler, WorkerEvents, WorkerOptions } from '../types.ts';
import { startJobSpan } from './attempt.ts';
import { AcquiredJob, type DeliveryHost, DeliveryReporter } from './delivery-reporter.ts';
import { Prefetch } from './prefetch.ts';
import { StartTurns } from './start-turns.ts';
import { TrackedRun, type TrackedRunHost, type Verdict } from './tracked-run.ts';
import { TransactionPool } from './transaction-pool.ts';

/** What the public `Worker` passes to its runner. */
export interface WorkerSpec<V, R> {
  readonly handler: JobHandler<V, R>;
  readonly options: WorkerOptions;
  /** Overrides that of `options`, because it may have been changed since `work`. */
  readonly concurrency: number;
  readonly events: Emitter<WorkerEvents<V, R>>;
  readonly isolate: Isolate;
  isPaused(): boolean;
  /** Called when the worker has joined its group, or with the error that prevents it. */
  onReady(error?: Error): void;
}

/** Handlers that never wait for I/O would block the event loop, so the runner yields after this long. */
const TURN_MS_MAX = 5;
/** A fetched job that has not started after this long is returned, because another worker may be idle. */
const BUFFERED_MS_MAX = 250;
const RETRY_MS = 1_000;
const SETTINGS_REFRESH_MS = 10_000;
/** Without `timeoutMs`, a job that has run for this long is reported, because its handler may hang. */
const LONG_RUN_MS = 5 * 60_000;
/** A repeated error or warning is reported once in this interval. */
const REPEAT_MS = 10_000;
/** The time for the last acknowledgements and for leaving the group, without a deadline, after one, and after a signal. */
const LEAVE_MS = { max: 10_000, min: 1_000, aborted: 250 };
/** The time for which free slots wait for a fetched job that had to be returned, before claimable jobs get them. */
const REFETCH_MS_MAX = 500;

/** Another worker may have postponed the key of an overdue job, so the job stays buffered until the member returns it. */
const mayBePostponed = ({ source }: Delivery, isOverdue: boolean): boolean =>
  isOverdue && source.isFair === true;

/** The workers of these handlers run no claimable jobs, because a BullMQ worker beside them does. */
export const unclaimingHandlers = new WeakSet<object>();
/** The workers of these handlers have no options with which to name the queue's settings, so they do not warn of them. */
export const handlersWithoutSettings = new WeakSet<object>();

export class JobRunner<V, R> implements DeliveryHost<V, R>, TrackedRunHost<R>, ClaimerHost<V, R> {
  readonly time: Time;
  readonly events: Emitter<WorkerEvents<V, R>>;
  readonly isolate: Isolate;
  readonly transactions: TransactionPool;
  readonly tracer: ConsumerTracer | undefined;
  readonly onProgressLoss: OnLoss;
  readonly tracked: TrackedJobs<R>;
  readonly queue: QueueContext<V, R>;
  attemptsMax = Number.POSITIVE_INFINITY;
  readonly #spec: WorkerSpec<V, R>;
  readonly #member: ShareMember;
  readonly #prefetch: Prefetch;
  readonly #running = new Set<DeliveryReporter<V, R>>();
  readonly #settingsAlarm: Alarm;
  readonly #progress: ChangeSignal;
  readonly #stopListening: readonly (() => void)[];
  readonly #warned = new Map<string, { atMs: number; count: number }>();
  /** When the periodic check first saw each running attempt, or infinity once it has reported it. */
  readonly #seenAtMs = new WeakMap<object, number>();
  /** Exists once a heartbeat has said that the queue may have claimable jobs. */
  #claimer: Claimer<V, R> | undefined;
  /** Fetched and claimable jobs take turns while there are both. */
  #isClaimsTurn = false;
  /** True if a fetched job was returned for lack of a slot, and none has started since. */
  #owesSlot = false;
  #refetchAlarm: Alarm | undefined;
  #lastFailure = { message: '', atMs: 0 };
  /** The number of jobs that occupy a slot while their schema loads, or while their lease or status is checked. */
  #loading = 0;
  /** The number of replies and status changes that are under way. */
  #held = 0;
  #leaseCount = 0;
  #turnEndMs: number | undefined;
  #isConfigured = false;
  #hasStopped = false;
  #closeByMs = Number.POSITIVE_INFINITY;
  /** Fires when `close` no longer waits for the cluster. */
  readonly #giveUp = new AbortController();
  #closing: Promise<void> | undefined;

  constructor(queue: QueueContext<V, R>, tracked: TrackedJobs<R>, spec: WorkerSpec<V, R>) {
    const { cluster, name, topics } = queue;
    this.time = cluster.runtime.realTime;
    this.events = spec.events;
    this.isolate = spec.isolate;
    this.transactions = new TransactionPool(cluster, name);
    this.tracer = cluster.runtime.tracer?.consumer(name, spec.options.tracePerRun);
    this.onProgressLoss = lossHandler(cluster.runtime, name);
    this.tracked = tracked;
    this.queue = queue;
    this.#spec = spec;
    this.#prefetch = new Prefetch(spec.concurrency);
    this.#progress = new ChangeSignal(this.time);
    this.#settingsAlarm = new Alarm(this.time, () => void this.#syncSettings());
    this.#member = new ShareMember(cluster, {
      groupId: name,
      topics: new Map(PRIORITIES.map((priority, rank) => [topics[priority], rank])),
      renewsLocks: true,
      bufferedMsMax: BUFFERED_MS_MAX,
      // Fetches continue during claims, or a backlog of claimable jobs would hide the others.
      demand: () =>
        this.isActive
          ? this.#prefetch.demand(this.#busy - (this.#claimer?.claiming ?? 0) + this.#member.buffer.size)
          : 0,
      onRecords: () => {
        this.attemptsMax = this.#member.deliveryCountLimit || this.attemptsMax;
        this.wake();
      },
      onError: (error) => this.onFailure(error),
      onAssigned: () => spec.onReady(),
      onPageLeft: (cause) => {
        for (const attempt of [...this.#running, ...(this.#claimer?.running ?? [])]) attempt.abandon(cause);
      },
      onSurplus: () => {
        this.#prefetch.reset();
        this.#owesSlot = (this.#claimer?.running.size ?? 0) > 0;
      },
      onMayClaim: (mayClaim) => {
        if (this.#claimer) this.#claimer.setEnabled(mayClaim);
        else if (mayClaim && this.#closing === undefined && !unclaimingHandlers.has(spec.handler))
          this.#claimer = new Claimer(this, spec.handler, spec.options);
      },
    });
    this.#stopListening = [
      cluster.onReset(() => {
        this.#isConfigured = false;
        this.#settingsAlarm.set(0);
      }),
      cluster.page.onState((state) => state === 'returned' && this.wake()),
    ];
    void this.#syncSettings();
  }

  /** Starts jobs or, if the worker is paused or closing, returns those that it has fetched. */
  wake(): void {
    if (this.isActive) this.#startJobs(this.time.clock.monotonicMs());
    else this.#member.buffer.release();
    this.#member.wake();
    if (this.#closing !== undefined && this.#claimer) this.#progress.notify();
  }

  setConcurrency(concurrency: number): void {
    const isLower = concurrency < this.#prefetch.concurrency;
    this.#prefetch.concurrency = concurrency;
    const { buffer } = this.#member;
    if (isLower && this.#busy + buffer.size > concurrency + this.#prefetch.target) buffer.release();
    this.wake();
  }

  /** Waits for running jobs and leaves the group. A later call can shorten the wait. */
  async close(timeoutMs = Number.POSITIVE_INFINITY, signal?: AbortSignal): Promise<void> {
    this.#closeByMs = Math.min(this.#closeByMs, this.time.clock.monotonicMs() + timeoutMs);
    this.#progress.notify();
    this.#closing ??= Promise.resolve().then(() => this.#close());
    await untilAborted(this.#closing, signal);
    if (!signal?.aborted) return;
    await atMost(this.time.timers, LEAVE_MS.aborted, this.close(0));
    this.#giveUp.abort();
    await this.#closing;
  }

  onEnded(attempt: DeliveryReporter<V, R>): void {
    const nowMs = this.time.clock.monotonicMs();
    this.#running.delete(attempt);
    this.#prefetch.observe(nowMs - attempt.startedAtMs);
    this.#member.wake();
    if (this.#closing === undefined) this.#startJobs(nowMs);
    else this.#progress.notify();
  }

  holdBack(key: number, delayMs: number): void {
    this.#member.buffer.holdBack(key, delayMs, this.time.clock.monotonicMs());
  }

  reply(id: string, reply: Reply<R>, onSent: () => void, span: ProcessSpan | undefined): void {
    const send = () => sendReply(this.queue, id, reply);
    this.hold((span ? span.run(send) : send()).catch((error) => this.report(asError(error))).then(onSent));
  }

  newLease(): string {
    return `${this.#member.memberId} ${++this.#leaseCount}`;
  }

  hold(work: Promise<unknown>): void {
    this.#held++;
    void work.then(() => {
      this.#held--;
      if (this.#closing !== undefined) this.#progress.notify();
    });
  }

  report(error: Error): void {
    if (!this.events.emit('error', { error })) this.warn('A worker encountered an error', error);
  }

  warn(message: string, err?: Error, job?: string): void {
    const nowMs = this.time.clock.monotonicMs();
    const last = this.#warned.get(message) ?? { atMs: Number.NEGATIVE_INFINITY, count: 0 };
    const count = ++last.count;
    this.#warned.set(message, last);
    // The powers of ten show the size of a burst that ends within the interval.
    if (nowMs < last.atMs + REPEAT_MS && !/^10+$/.test(`${count}`)) return;
    last.atMs = nowMs;
    this.queue.cluster.runtime.warnings.warn({ queue: this.queue.name, job, err, count }, message);
  }

  get isActive(): boolean {
    return (
      this.#isConfigured &&
      this.#closing === undefined &&
      !this.#spec.isPaused() &&
      !this.queue.cluster.page.isLeft
    );
  }

  get hasFreeSlot(): boolean {
    return this.#busy < this.#prefetch.concurrency;
  }

  get #busy(): number {
    const claimer = this.#claimer;
    return this.#running.size + this.#loading + (claimer ? claimer.claiming + claimer.running.size : 0);
  }

  async #close(): Promise<void> {
    const leftMs = () => this.#closeByMs - this.time.clock.monotonicMs();
    this.#settingsAlarm.clear();
    for (const stop of this.#stopListening) stop();
    this.wake();
    while (this.#running.size + (this.#claimer?.running.size ?? 0) + this.#held > 0 && leftMs() > 0)
      await this.#progress.next(this.#closeByMs);
    this.#refetchAlarm?.clear();
    this.#hasStopped = true;
    const { cluster, name: queue } = this.queue;
    if (this.#held > 0)
      warnUnconfirmed(cluster, { queue }, `the last results of jobs of ${queue}; those jobs may run again`);
    const { signal } = this.#giveUp;
    for (const attempt of [...this.#running]) attempt.abandon(closedError('worker'));
    const leaveMs = Math.min(LEAVE_MS.max, Math.max(LEAVE_MS.min, leftMs()));
    await Promise.all([
      this.#member.close(leaveMs, signal),
      this.transactions.close(leaveMs, signal),
      this.#claimer && untilAborted(this.#claimer.close(leaveMs), signal),
    ]);
  }

  /** A timer for each attempt would cost more than a short job. */
  #warnOfLongRuns(): void {
    const { options, handler } = this.#spec;
    if (options.timeoutMs !== undefined || unclaimingHandlers.has(handler)) return;
    const nowMs = this.time.clock.monotonicMs();
    for (const attempt of [...this.#running, ...(this.#claimer?.running ?? [])]) {
      const seenAtMs = this.#seenAtMs.get(attempt) ?? nowMs;
      const isLong = nowMs - seenAtMs >= LONG_RUN_MS;
      this.#seenAtMs.set(attempt, isLong ? Number.POSITIVE_INFINITY : seenAtMs);
      if (isLong)
        this.queue.cluster.runtime.warnings.warn(
          { queue: this.queue.name, job: attempt.job.id },
          "A job has run for five minutes. If its handler hangs, it holds its slot and its key's limits until the worker stops; set timeoutMs",
        );
    }
  }

  async #syncSettings(): Promise<void> {
    this.#warnOfLongRuns();
    try {
      if (this.#isConfigured) {
        // Only older nodes do not report the limit with each fetch.
        if (this.#member.deliveryCountLimit === 0) this.attemptsMax = await readAttempts(this.queue);
      } else await StartTurns.of(this.queue.cluster).run(() => this.#configure());
    } catch (error) {
      this.onFailure(asError(error));
    }
    const pauseMs = this.#isConfigured ? SETTINGS_REFRESH_MS : RETRY_MS;
    if (this.#closing === undefined) this.#settingsAlarm.set(this.time.clock.monotonicMs() + pauseMs);
  }

  async #configure(): Promise<void> {
    if (this.#closing !== undefined) return;
    const { options, handler } = this.#spec;
    this.attemptsMax = await configureQueue(this.queue, options, !handlersWithoutSettings.has(handler));
    if (this.#closing !== undefined) return;
    this.#isConfigured = true;
    this.#member.start();
    this.wake();
  }

  /** Reports the error of an operation that is going to be retried. */
  onFailure(error: Error): void {
    if (this.#closing !== undefined) return;
    this.#spec.onReady(error);
    const nowMs = this.time.clock.monotonicMs();
    if (error.message === this.#lastFailure.message && nowMs < this.#lastFailure.atMs + REPEAT_MS) return;
    this.#lastFailure = { message: error.message, atMs: nowMs };
    this.report(error);
  }

  #startJobs(firstMs: number): void {
    const { buffer } = this.#member;
    for (let isFirst = true; this.hasFreeSlot && this.isActive; isFirst = false) {
      if (this.#claimer?.isReady && this.#takesClaim(firstMs)) {
        this.#isClaimsTurn = false;
        this.#claimer.claim();
        continue;
      }
      if (buffer.size === 0) return;
      const nowMs = isFirst ? firstMs : this.time.clock.monotonicMs();
      if (nowMs >= (this.#turnEndMs ?? this.#beginTurn(nowMs))) return;
      const delivery = buffer.take(nowMs, mayBePostponed);
      if (delivery === undefined) {
        // Whatever keeps the buffered jobs from starting must not hold up the claimable ones.
        if (this.#claimer?.isReady) this.#claimer.claim();
        return;
      }
      this.#isClaimsTurn = true;
      this.#owesSlot = false;
      const loading = delivery.recheck(nowMs) ?? delivery.prepare('value', this.queue.value);
      if (loading === undefined) this.#start(delivery, nowMs);
      else void this.#startAfter(loading, delivery);
    }
  }

  /** Decides whether a free slot goes to a claimable job. */
  #takesClaim(nowMs: number): boolean {
    if (this.#isClaimsTurn) return true;
    if (this.#member.buffer.size > 0) return false;
    if (this.#owesSlot && !this.#refetchAlarm) {
      this.#refetchAlarm = new Alarm(this.time, () => {
        this.#refetchAlarm = undefined;
        this.#owesSlot = false;
        this.wake();
      });
      this.#refetchAlarm.set(nowMs + REFETCH_MS_MAX);
    }
    return !this.#owesSlot;
  }

  #beginTurn(nowMs: number): number {
    // The member goes first, so that finished jobs are acknowledged before another handler can block.
    this.#member.wake();
    this.time.timers.soon(() => {
      this.#turnEndMs = undefined;
      if (this.#member.buffer.size > 0) this.wake();
    });
    this.#turnEndMs = nowMs + TURN_MS_MAX;
    return this.#turnEndMs;
  }

  #start(delivery: Delivery, nowMs: number): void {
    const tracked = TrackedRun.of(this, delivery);
    if (tracked) this.hold(this.#startTracked(delivery, tracked));
    else this.#run(delivery, nowMs, undefined);
  }

  /** A tracked job runs only if its owner grants the lease. It may have been cancelled, or have run already. */
  async #startTracked(delivery: Delivery, tracked: TrackedRun<R>): Promise<void> {
    this.#loading++;
    try {
      const { verdict, text, number = 0 } = await tracked.start();
      const mayRun = verdict === JOB_VERDICT.applied || verdict === JOB_VERDICT.untracked;
      if (tracked.grant?.isUpdated) {
        await tracked.loadContent();
        await delivery
          .prepare('value', this.queue.value)
          ?.catch((error) => isRetriable(error) && Promise.reject(error));
      }
      // The process may have stalled since it has asked.
      delivery.expire(this.time.clock.monotonicMs());
      if (verdict === JOB_VERDICT.failed) delivery.acknowledge(ACKNOWLEDGE_TYPE.reject, text);
      else if (verdict === JOB_VERDICT.lost) await this.#returnLater(delivery);
      else if (verdict === JOB_VERDICT.early) delivery.postpone(number);
      else if (!mayRun) delivery.acknowledge(ACKNOWLEDGE_TYPE.gap);
      else if (delivery.state !== 'held' || this.#hasStopped) this.hold(tracked.release());
      else
        this.#run(
          delivery,
          this.time.clock.monotonicMs(),
          verdict === JOB_VERDICT.applied ? tracked : undefined,
        );
    } catch (error) {
      // An outage of the status topic is not the job's fault, so it costs no attempt.
      this.onFailure(asError(error));
      this.hold(tracked.release());
      await this.#returnLater(delivery);
    }
    this.#loading--;
    this.wake();
  }

  async #returnLater(delivery: Delivery): Promise<void> {
    if (this.#closing === undefined) await sleep(this.time.timers, RETRY_MS);
    delivery.acknowledge(ACKNOWLEDGE_TYPE.unprocessed);
  }

  #run(delivery: Delivery, nowMs: number, tracked: TrackedRun<R> | undefined): void {
    let value: V;
    try {
      value = delivery.deserialize('value', this.queue.value) as V;
    } catch (error) {
      this.#rejectUndecodable(delivery, asError(error), tracked);
      return;
    }
    const attempt = new DeliveryReporter(this, delivery, value, nowMs, tracked);
    this.#running.add(attempt);
    attempt.run(this.#spec.handler, this.#spec.options.timeoutMs);
  }

  async #startAfter(first: Promise<void>, delivery: Delivery): Promise<void> {
    this.#loading++;
    try {
      for (
        let loading: Promise<void> | undefined = first;
        loading;
        loading = delivery.prepare('value', this.queue.value)
      )
        await loading;
      if (this.isActive && delivery.state === 'held') this.#start(delivery, this.time.clock.monotonicMs());
      else delivery.acknowledge(ACKNOWLEDGE_TYPE.unprocessed);
    } catch (error) {
      if (isRetriable(error)) {
        // An outage of the schema registry is not the job's fault, so it costs no attempt.
        this.onFailure(asError(error));
        await sleep(this.time.timers, RETRY_MS);
        delivery.acknowledge(ACKNOWLEDGE_TYPE.unprocessed);
      } else this.#rejectUndecodable(delivery, asError(error));
    }
    this.#loading--;
    this.wake();
  }

  #rejectUndecodable(delivery: Delivery, error: Error, tracked?: TrackedRun<R>): void {
    const span = this.tracer && startJobSpan(this.tracer, new AcquiredJob(delivery, undefined));
    span?.fail(error);
    span?.end();
    const reject = () => delivery.acknowledge(ACKNOWLEDGE_TYPE.reject, errorWithCauses(error));
    const replyId = headerText(delivery.record.headers, REPLY_ID_HEADER);
    const settle = ({ verdict }: Verdict) => {
      if (verdict === JOB_VERDICT.lost) delivery.acknowledge(ACKNOWLEDGE_TYPE.unprocessed);
      else if (verdict === JOB_VERDICT.cancelled || verdict === JOB_VERDICT.spent)
        delivery.acknowledge(ACKNOWLEDGE_TYPE.gap);
      else reject();
    };
    // The error may quote the value.
    const text = "the job's value cannot be deserialized; see its dead letter";
    if (tracked) this.hold(tracked.fail(error, false, text).then(settle));
    else if (replyId === undefined) reject();
    else this.reply(replyId, { error }, reject, span);
    this.report(error);
  }
}
