/** The part of a backend that claims jobs and reports their outcomes. */

import type {
  JobJson,
  JobProgress,
  JobState,
  MinimalJob,
  MoveToDelayedOpts,
  MoveToWaitingChildrenOpts,
  RetryJobOpts,
} from 'bullmq';
import { applicationTimeMs } from '../../core/platform/time/clock.ts';
import type { ChangeArgs, Claimed, ClaimRequest } from '../../queues/protocol/job-calls.ts';
import { JOB_CALL_LIMITS } from '../../queues/protocol/messages/job-calls.ts';
import type { Changing } from './changing.ts';
import { claimRequestOf, coercedKeep, type Keep, metricsMinutesOf, stallRuleOf } from './coercion.ts';
import { failing } from './errors.ts';
import { clamped, failureOf, keepRuleOf, nextJobOf } from './jobs.ts';
import { keyOf } from './names.ts';
import type { Reading } from './reading.ts';
import type { QueueScope } from './scope.ts';
import { TicketBridge } from './ticket-bridge.ts';
import { AttemptSpans } from './tracing.ts';

type Finished = { result: unknown[] | undefined; finishedOn: number };

/** The methods that `Working` replaces, because a job of the bridge is not in the owner's store. */
type StoredJobs = Pick<Reading, 'getJobData' | 'getState'> &
  Pick<Changing, 'updateData' | 'updateProgress' | 'addLog'>;

export class Working {
  readonly #scope: QueueScope;
  readonly #stored: StoredJobs;
  /** Set once the queue is known to have jobs that our own API or a Kafka client has added. */
  #bridge: TicketBridge | undefined;
  #spans: AttemptSpans | undefined;
  /** The first due time that the worker knows. */
  #dueAt: number | undefined;

  constructor(scope: QueueScope, stored: StoredJobs) {
    this.#scope = scope;
    this.#stored = stored;
  }

  async close(force = false): Promise<void> {
    if (!this.#scope.ownsLink) return;
    await this.#scope.link.close(force, async (signal) => await this.#bridge?.close(signal));
    this.#spans?.close();
  }

  disconnect(): Promise<void> {
    return this.close(true);
  }

  /** A worker calls this when it pauses or closes, and `reconnectBlocking` once its jobs have finished. */
  async disconnectBlocking(): Promise<void> {
    this.#scope.link.interrupt(true);
    this.#scope.link.rejoin();
    this.#bridge?.pause();
  }

  async reconnectBlocking(): Promise<void> {
    this.#scope.link.interrupt(false);
  }

  async waitForJob(blockTimeout: number): Promise<{ member: string; score: number } | null> {
    const { signal, id: client } = this.#scope.link;
    // The worker was resumed before its pause had completed. This error makes it call `reconnectBlocking`.
    signal.throwIfAborted();
    const args = { client, dueAt: this.#dueAt, knowsPlainJobs: this.#bridge !== undefined };
    const waitMs = Math.ceil(Math.min(blockTimeout * 1_000, JOB_CALL_LIMITS.waitMs));
    const wait = (stop: AbortSignal) => this.#scope.session.wait('work', args, waitMs, stop);
    const work = await (this.#bridge ? this.#bridge.unlessReady(wait, signal) : wait(signal)).catch(
      (error) => (signal.aborted ? null : Promise.reject(error)),
    );
    this.#dueAt = work?.dueAt || undefined;
    if (work?.hasPlainJobs) this.#openBridge();
    return work?.dueAt === undefined ? null : { member: '0', score: work.dueAt };
  }

  async moveToActive(token: string, name?: string): Promise<unknown[]> {
    // A worker also calls this after the wait that its pause or close has ended.
    if (this.#scope.link.signal.aborted) return [];
    const request = claimRequestOf(this.#scope.opts, token, name);
    return (await this.#bridge?.take(request)) ?? (await this.#claim(request, token));
  }

  async #claim(request: ClaimRequest, token: string): Promise<unknown[]> {
    const { link, session } = this.#scope;
    const claiming = session.change('claim', request);
    try {
      return this.#next(await link.unlessUnreachable(claiming));
    } catch (error) {
      // The claim of a paused worker can still succeed, and its job must not stall.
      claiming.then(({ job }) => job && this.moveJobFromActiveToWait(job.id, token)).catch(() => {});
      throw error;
    }
  }

  async moveToCompleted(
    job: Pick<MinimalJob, 'id'>,
    returnValue: unknown,
    keep: Keep,
    token: string,
    fetchNext: boolean,
  ): Promise<Finished> {
    const result = JSON.stringify(returnValue) ?? 'null';
    const rule = keepRuleOf(coercedKeep(keep === undefined ? this.#scope.opts.removeOnComplete : keep));
    return await this.#finish(
      job,
      { id: job.id ?? '', lock: token, state: 'completed', result, keep: rule },
      fetchNext,
    );
  }

  moveToFailed(
    job: Pick<MinimalJob, 'id'>,
    failedReason: string,
    keep: Keep,
    token: string,
    fetchNext: boolean,
    fields?: Record<string, string>,
  ): Promise<Finished> {
    const rule = keepRuleOf(coercedKeep(keep === undefined ? this.#scope.opts.removeOnFail : keep));
    const failure = failureOf({ stacktrace: '[]', ...fields, failedReason });
    return this.#finish(
      job,
      { id: job.id ?? '', lock: token, state: 'failed', keep: rule, ...failure },
      fetchNext,
    );
  }

  async moveToDelayed(
    id: string,
    _timestamp: number,
    delay: number,
    token = '0',
    { skipAttempt, fieldsToUpdate, fetchNext }: MoveToDelayedOpts = {},
  ): Promise<unknown[] | undefined> {
    const next = this.#nextClaim(token, fetchNext);
    const args = {
      id,
      lock: token,
      delayMs: clamped(delay),
      isCounted: !skipAttempt,
      ...failureOf(fieldsToUpdate),
      next,
    };
    const claimed = await this.#release('moveToDelayed', args);
    return next && claimed.job ? this.#next(claimed) : [];
  }

  async retryJob(
    id: string,
    lifo: boolean,
    token = '0',
    { fieldsToUpdate }: RetryJobOpts = {},
  ): Promise<void> {
    await this.#release('retryJob', {
      id,
      lock: token,
      isFirst: Boolean(lifo),
      isCounted: true,
      ...failureOf(fieldsToUpdate),
    });
  }

  async moveJobFromActiveToWait(id: string, token = '0'): Promise<number> {
    return (
      (await this.#release('moveJobFromActiveToWait', { id, lock: token, isFirst: true })).throttledMs ?? 0
    );
  }

  async moveToWaitingChildren(
    id: string,
    token = '0',
    { child }: MoveToWaitingChildrenOpts = {},
  ): Promise<boolean> {
    const isWaiting = await this.#scope.session
      .change('suspend', {
        id,
        lock: token,
        child: child && keyOf({ id: child.id, queue: this.#scope.storedKey(child.queue) }),
      })
      .catch(failing({ command: 'moveToWaitingChildren', id }));
    if (isWaiting) this.#spans?.end(id);
    return isWaiting;
  }

  async extendLock(id: string, token: string, duration: number): Promise<number> {
    return 1 - (await this.extendLocks([id], [token], duration)).length;
  }

  async extendLocks(ids: string[], tokens: string[], duration: number): Promise<string[]> {
    const all = ids.map((id, at): [string, string] => [id, tokens[at] ?? '']);
    const lost = await this.#scope.session.renew({
      locks: all.filter(([id]) => !this.#bridge?.get(id)),
      lockMs: clamped(duration),
    });
    return [...lost, ...ids.filter((id) => this.#bridge?.get(id)?.context.signal.aborted)];
  }

  async moveStalledJobsToWait(): Promise<string[]> {
    // A worker that always has claimable jobs never waits, so it would not learn of the others.
    const work = this.#bridge ? null : this.#scope.session.query('work', { client: this.#scope.link.id });
    const args = stallRuleOf(this.#scope.opts);
    const [stalled, known] = await Promise.all([this.#scope.session.change('recoverStalled', args), work]);
    if (known?.hasPlainJobs) this.#openBridge();
    return stalled;
  }

  async getJobData(id: string): Promise<JobJson | undefined> {
    return this.#bridge?.get(id)?.json ?? (await this.#stored.getJobData(id));
  }

  async getState(id: string): Promise<JobState | 'unknown'> {
    return this.#bridge?.get(id) ? 'active' : await this.#stored.getState(id);
  }

  updateData(job: Pick<MinimalJob, 'id'>, data: unknown): Promise<void> {
    return this.#bridge?.get(job.id ?? '')?.context.update(data) ?? this.#stored.updateData(job, data);
  }

  updateProgress(id: string, progress: JobProgress): Promise<void> {
    return this.#bridge?.progress(id, progress) ?? this.#stored.updateProgress(id, progress);
  }

  /** A job that is not tracked has no log. Our worker then warns instead of failing the job. */
  addLog(id: string, logRow: string, keepLogs?: number): Promise<number> {
    const held = this.#bridge?.get(id);
    return this.#stored
      .addLog(id, logRow, keepLogs)
      .catch((error) =>
        held && error.code === -1 ? held.context.log(`${logRow}`).then(() => 0) : Promise.reject(error),
      );
  }

  /** The jobs of the bridge go first. The worker asks for one once it has been given no other. */
  #nextClaim(token: string, isWanted: boolean | undefined): ClaimRequest | undefined {
    return isWanted && !this.#scope.link.closing && !this.#bridge?.hasReady
      ? claimRequestOf(this.#scope.opts, token)
      : undefined;
  }

  #next(claimed: Claimed): unknown[] {
    const { job, dueAt } = claimed;
    const { tracer } = this.#scope.link.cluster.runtime;
    this.#dueAt = dueAt;
    if (job && tracer) {
      this.#spans ??= new AttemptSpans(tracer, this.#scope.queue);
      this.#spans.start(job);
    }
    const next = nextJobOf(claimed);
    if (job) this.#scope.shownJob(next[0] as JobJson);
    return next;
  }

  async #finish(job: object, args: ChangeArgs<'finish'>, fetchNext: boolean): Promise<Finished> {
    const { id, lock, error } = args;
    const finishedOn = applicationTimeMs();
    args.metricsMinutes = metricsMinutesOf(this.#scope.opts);
    if (this.#bridge?.get(id)) return { result: await this.#bridge.finish(job, args), finishedOn };
    const { link, session } = this.#scope;
    const isClosing = () => Boolean((job as { queue?: { closing?: unknown } }).queue?.closing);
    args.next = this.#nextClaim(lock, fetchNext);
    const claimed = await link
      .unlessUnreachable(session.change('finish', args), isClosing)
      .catch(async (error) => {
        // Unless its backend is closed, BullMQ would go on to fail a job that has completed.
        if (link.isUnreachable && isClosing()) await this.close();
        return failing({ command: 'moveToFinished', id })(error);
      });
    this.#spans?.end(id, error);
    return { result: args.next ? this.#next(claimed) : fetchNext ? undefined : [], finishedOn };
  }

  async #release(command: string, args: ChangeArgs<'release'>): Promise<Claimed> {
    if (this.#bridge?.get(args.id)) return await this.#bridge.release(args);
    const claimed = await this.#scope.link
      .unlessUnreachable(this.#scope.session.change('release', args))
      .catch(failing({ command, id: args.id }));
    this.#spans?.end(args.id, args.error);
    return claimed;
  }

  #openBridge(): void {
    if (this.#scope.link.role === 'worker' && !this.#scope.link.signal.aborted)
      this.#bridge ??= new TicketBridge(
        this.#scope.link,
        this.#scope.queue,
        this.#scope.opts.concurrency ?? 1,
      );
  }
}
