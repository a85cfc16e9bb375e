/**
 * Lets a BullMQ worker run the jobs that our API or a Kafka client has added. One of our workers fetches them, and its
 * handler lasts until BullMQ reports the outcome. Their locks, retries and dead letters are therefore the queue's own.
 */

import type { JobJson, MinimalQueue } from 'bullmq';
import { UnrecoverableError } from '../../core/client/errors.ts';
import { stringifyExact } from '../../core/client/exact-json.ts';
import { hasCode } from '../../core/client/fitted-send.ts';
import { applicationTimeMs } from '../../core/platform/time/clock.ts';
import type { Queue } from '../../queues/client/queue.ts';
import { headerText } from '../../queues/client/replies.ts';
import type { Job, JobContext } from '../../queues/client/types.ts';
import { handlersWithoutSettings, unclaimingHandlers } from '../../queues/client/workers/job-runner.ts';
import type { Worker } from '../../queues/client/workers/worker.ts';
import type { ChangeArgs, Claimed, ClaimRequest, QueueEvent } from '../../queues/protocol/job-calls.ts';
import { JOB_NAME_HEADER, trackingOf } from '../../queues/protocol/job-tracking.ts';
import type { Connection } from './connection.ts';
import { conflictError } from './errors.ts';
import { DEFAULT_NAME } from './jobs.ts';

const CONCURRENCY_MAX = 10_000;
const CLOSE_MS = 1_000;

const slotsFor = (concurrency: number): number => Math.min(CONCURRENCY_MAX, Math.ceil(concurrency));

interface Held {
  readonly json: JobJson;
  readonly context: JobContext;
  readonly isTracked: boolean;
  /** Ends the handler with what `outcome` returns or throws. */
  end(outcome: () => unknown): void;
}

export class TicketBridge {
  readonly #link: Connection;
  readonly #queue: Queue;
  readonly #worker: Worker;
  /** The jobs that BullMQ has yet to take, and those that it runs. */
  readonly #ready: Held[] = [];
  readonly #running = new Map<string, Held>();
  /** The failures that BullMQ has reported to the application. */
  readonly #reported = new WeakSet<Error>();
  /** The errors of BullMQ's jobs, from the `failed` events of its worker. */
  readonly #thrown = new WeakMap<object, unknown>();
  #isListening = false;
  #onReady: (() => void) | undefined;

  constructor(link: Connection, queue: string, concurrency: number) {
    this.#link = link;
    this.#queue = link.client.queue(queue);
    const handler = (job: Job, context: JobContext) => this.#hold(job, context);
    unclaimingHandlers.add(handler);
    handlersWithoutSettings.add(handler);
    this.#worker = this.#queue.work(handler, {
      concurrency: slotsFor(concurrency),
    });
    this.#worker.on('error', ({ error }) => link.report(error));
    this.#worker.on('failed', ({ job, error }) => {
      if (this.#reported.has(error) || hasCode(error, ['JOB_CANCELLED'])) return;
      const message = `the job ${job.id} of the queue ${queue} has failed outside the processor: ${error.message}`;
      link.report(new Error(message, { cause: error }));
    });
  }

  get hasReady(): boolean {
    return this.#ready.length > 0;
  }

  get(id: string): Held | undefined {
    return this.#running.get(id);
  }

  /** Like `wait`, but returns null as soon as a job is ready here that the queue may start. */
  async unlessReady<T>(wait: (signal: AbortSignal) => Promise<T>, signal: AbortSignal): Promise<T | null> {
    const stop = new AbortController();
    const end = () => stop.abort();
    this.#offerSlot();
    this.#onReady = end;
    signal.addEventListener('abort', end);
    try {
      return signal.aborted || this.hasReady ? null : await wait(stop.signal);
    } catch (error) {
      if (!stop.signal.aborted) throw error;
      return null;
    } finally {
      signal.removeEventListener('abort', end);
    }
  }

  /** Returns the response to `moveToActive`, unless no job is ready. */
  async take({ rateLimit, worker }: ClaimRequest): Promise<unknown[] | undefined> {
    if (!this.#link.signal.aborted) this.#offerSlot();
    if (!this.hasReady) return undefined;
    const { isGranted, throttledMs } = await this.#link.unlessUnreachable(
      this.#session.change('permit', { rateLimit }),
    );
    // Another worker may be free of the limit, and a job that waits here would keep its lock meanwhile.
    if (!isGranted) this.#giveBack(throttledMs || CLOSE_MS / 4);
    const held = this.#ready.shift();
    if (!held) return throttledMs > 0 ? [null, 0, throttledMs, 0] : undefined;
    const { json } = held;
    Object.assign(json, { processedOn: applicationTimeMs(), processedBy: worker });
    this.#running.set(json.id, held);
    this.#publish(['active', json.id, 'prev', 'waiting']);
    return [json, json.id, 0, 0];
  }

  progress(id: string, progress: unknown): Promise<void> | undefined {
    const stored = this.get(id)?.context.progress(progress);
    if (stored) this.#publish(['progress', id, 'data', stringifyExact(progress)]);
    return stored;
  }

  /** The queue decides whether a failed job is retried, unless its error is an `UnrecoverableError`. */
  async finish(
    job: object,
    { id, state, result = 'null', error = '', headers, metricsMinutes, keep }: ChangeArgs<'finish'>,
  ): Promise<undefined> {
    const [stack = ''] = (JSON.parse(headers?.[0]?.[1] ?? '[]') as string[]).slice(-1);
    const { concurrency } = (job as { queue?: { concurrency?: number } }).queue ?? {};
    if (concurrency) this.#resize(concurrency);
    // A plain job leaves nothing behind when it completes.
    if (keep && (state === 'failed' || this.get(id)?.isTracked))
      this.#link.cluster.warnOnce(
        `odradek/bullmq: removeOnComplete and removeOnFail do not remove the jobs that another API has added to ${this.#queue.name}; set the queue's statusRetentionMs and deadLetterRetentionMs, or call clean`,
      );
    const thrown = state === 'failed' && this.#thrownBy(job);
    this.#end(id, 'moveToFinished', async () => {
      if (state === 'completed') return JSON.parse(result);
      const isFinal = stack.startsWith('UnrecoverableError') || isUnrecoverable(await thrown);
      const failure = Object.assign(isFinal ? new UnrecoverableError(error) : new Error(error), { stack });
      this.#reported.add(failure);
      throw failure;
    });
    const isDone = state === 'completed';
    this.#publish(
      [state, id, isDone ? 'returnvalue' : 'failedReason', isDone ? result : error, 'prev', 'active'],
      metricsMinutes,
    );
  }

  async release({ id, delayMs = 0 }: ChangeArgs<'release'>): Promise<Claimed> {
    const { context } = this.get(id) as Held;
    this.#end(id, 'moveToDelayed', () => context.postpone(delayMs));
    return { throttledMs: (await this.#link.unlessUnreachable(this.#session.query('throttledMs', {}))) ?? 0 };
  }

  /** Returns the jobs that BullMQ has not taken, and fetches no others until it asks for one. */
  pause(): void {
    this.#worker.pause();
    this.#giveBack(0);
  }

  async close(signal: AbortSignal | undefined): Promise<void> {
    this.pause();
    await this.#queue.close({ timeoutMs: this.#running.size > 0 ? 0 : CLOSE_MS, signal });
  }

  get #session() {
    return this.#link.session(this.#queue.name);
  }

  /**
   * BullMQ asks for a job only if it has a free slot. Nothing else shows a backend that `worker.concurrency` has risen,
   * until a finished job leads to the worker.
   */
  #offerSlot(): void {
    this.#resize(Math.max(this.#worker.concurrency, this.#running.size + 1));
    this.#worker.resume();
  }

  #resize(concurrency: number): void {
    const slots = slotsFor(concurrency);
    if (slots !== this.#worker.concurrency) this.#worker.concurrency = slots;
  }

  /** A backend gets only the text of an error. BullMQ's worker emits the error itself, later in the same turn. */
  #thrownBy(job: object): Promise<unknown> {
    if (!this.#isListening)
      (job as { queue?: MinimalQueue }).queue?.on('failed', (failed?: object, error?: unknown) => {
        if (failed) this.#thrown.set(failed, error);
      });
    this.#isListening = true;
    const { timers } = this.#link.cluster.runtime;
    return new Promise((resolve) => timers.soon(() => resolve(this.#thrown.get(job))));
  }

  #hold(job: Job, context: JobContext): Promise<unknown> {
    const json = {
      id: job.id,
      name: headerText(job.headers, JOB_NAME_HEADER) ?? DEFAULT_NAME,
      data: stringifyExact(job.value),
      opts: {},
      progress: 0,
      delay: 0,
      priority: 0,
      timestamp: job.timestamp,
      attemptsStarted: job.attempt,
      attemptsMade: job.attempt - 1,
      stalledCounter: 0,
    } as JobJson;
    // A job whose lock was lost can return while BullMQ still runs it.
    if (this.#link.signal.aborted || this.#running.has(job.id)) context.postpone(CLOSE_MS / 4);
    return new Promise((resolve) => {
      const held = {
        json,
        context,
        isTracked: trackingOf(job.headers) !== undefined,
        end: (outcome: () => unknown) => resolve(Promise.resolve().then(outcome)),
      };
      context.signal.addEventListener('abort', () => {
        if (this.#ready.includes(held))
          this.#ready
            .splice(this.#ready.indexOf(held), 1)[0]
            ?.end(() => Promise.reject(context.signal.reason));
      });
      this.#ready.push(held);
      this.#onReady?.();
    });
  }

  #end(id: string, command: string, outcome: () => unknown): void {
    const { context, end } = this.get(id) as Held;
    this.#running.delete(id);
    end(outcome);
    if (context.signal.aborted) throw conflictError('unlocked', { command, id });
  }

  #giveBack(delayMs: number): void {
    for (const { context, end } of this.#ready.splice(0)) end(() => context.postpone(delayMs));
  }

  #publish(event: QueueEvent, metricsMinutes?: number): void {
    this.#session.change('publish', { event, metricsMinutes }).catch((error) => this.#link.report(error));
  }
}

/** It compares names, because the application has its own copy of BullMQ's class. */
function isUnrecoverable(error: unknown): boolean {
  for (let each = error; typeof each === 'object' && each !== null; each = Object.getPrototypeOf(each))
    if ([(each as Error).name, each.constructor?.name].includes('UnrecoverableError')) return true;
  return false;
}
