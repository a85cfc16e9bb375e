/** The part of a backend that changes and removes jobs, and that changes the queue. */

import type { JobProgress, MinimalJob, RetryOptions } from 'bullmq';
import { AdminCalls } from '../../core/client/admin/calls.ts';
import { applicationTimeMs } from '../../core/platform/time/clock.ts';
import { setQueuePaused } from '../../queues/client/admin/job-control.ts';
import { QUEUE_LIMITS, removeOtherLimits } from '../../queues/client/admin/limits.ts';
import { JobConflictError } from '../../queues/client/claims/call-lane.ts';
import { StatusTopic } from '../../queues/client/tracking/status-topic.ts';
import type { QueueEvent } from '../../queues/protocol/job-calls.ts';
import { jobKeyOf, parseJobKey } from '../../queues/protocol/job-tracking.ts';
import { numberOrNone } from './coercion.ts';
import { conflictError, failing } from './errors.ts';
import { clamped } from './jobs.ts';
import { eventIdOf } from './listening.ts';
import { OtherChanges } from './other-changes.ts';
import { deleteIfUnused } from './queue-deletion.ts';
import { listOf, SETTINGS } from './reading.ts';
import type { QueueScope } from './scope.ts';

const JOBS_PER_CALL = 1_000;
const TIME_MAX = Number.MAX_SAFE_INTEGER;

export class Changing {
  readonly #scope: QueueScope;
  readonly #others: OtherChanges;

  constructor(scope: QueueScope) {
    this.#scope = scope;
    this.#others = new OtherChanges(scope);
  }

  async updateData({ id = '' }: Pick<MinimalJob, 'id'>, data: unknown): Promise<void> {
    const value = JSON.stringify(data) ?? '{}';
    await this.#scope.session
      .change('update', { id, value })
      .catch(this.#others.instead({ command: 'updateData', id }, { value: data === undefined ? {} : data }));
  }

  async updateProgress(id: string, progress: JobProgress): Promise<void> {
    const args = { id: `${id}`, progress: JSON.stringify(progress) ?? '0' };
    await this.#scope.session.change('progress', args).catch(failing({ command: 'updateProgress', id }));
  }

  addLog(id: string, logRow: string, keepLogs?: number): Promise<number> {
    const args = { id: `${id}`, line: `${logRow ?? ''}`, keep: numberOrNone(keepLogs) };
    return this.#scope.session.change('log', args).catch(failing({ command: 'addLog', id }));
  }

  async clearLogs(id: string, keepLogs?: number): Promise<void> {
    await this.#scope.session.change('trimLog', { id: `${id}`, keep: numberOrNone(keepLogs) ?? 0 });
  }

  async changeDelay(id: string, delay: number): Promise<void> {
    const operation = { command: 'changeDelay', id, state: 'delayed' };
    await this.#scope.session
      .change('reschedule', { id, delayMs: clamped(delay) })
      .catch(this.#others.instead(operation, { delayMs: Math.max(0, Math.ceil(delay)) }));
  }

  async changePriority(id: string, priority = 0, lifo = false): Promise<void> {
    const args = { id, priority: Number(priority), isFirst: Boolean(lifo) };
    await this.#scope.session
      .change('reprioritize', args)
      .catch(
        this.#others.instead({ command: 'changePriority', id }, { priority: args.priority || 'normal' }),
      );
  }

  async promote(id: string): Promise<void> {
    await this.#scope.session
      .change('promote', { id })
      .catch(this.#others.instead({ command: 'promote', id, state: 'delayed' }, 'promote'));
  }

  async promoteJobs(count = JOBS_PER_CALL): Promise<number> {
    return await this.#retryAll('delayed', count);
  }

  async retryFinishedJob(
    { id = '', opts }: Pick<MinimalJob, 'id' | 'opts'>,
    state: 'failed' | 'completed',
    { resetAttemptsMade, resetAttemptsStarted }: RetryOptions = {},
  ): Promise<void> {
    const resets = {
      resetsAttempts: Boolean(resetAttemptsMade),
      resetsStarts: Boolean(resetAttemptsStarted),
    };
    await this.#scope.session
      .change('retry', { id, state, isFirst: Boolean(opts.lifo), ...resets })
      .catch(this.#others.instead({ command: 'reprocessJob', id, state }, 'retry'));
  }

  async retryFinishedJobs(
    state: 'failed' | 'completed' = 'failed',
    count = JOBS_PER_CALL,
    timestamp = applicationTimeMs(),
  ): Promise<number> {
    return await this.#retryAll(state, count, clamped(timestamp));
  }

  /** Returns 1 if BullMQ must repeat its call. */
  async #retryAll(
    state: 'failed' | 'completed' | 'delayed',
    count: number,
    untilMs?: number,
  ): Promise<number> {
    const { session, others, link } = this.#scope;
    if (await session.change('retryAll', { state, limit: clamped(count), untilMs: untilMs ?? TIME_MAX }))
      return 1;
    if (await others.mayExist()) await link.whole(this.#others.advance(state, untilMs));
    return 0;
  }

  remove(jobId: string, withChildren: boolean): Promise<number> {
    const id = `${jobId}`;
    const { session, link } = this.#scope;
    const removing = async () => {
      if (withChildren && (await this.#hasLocks(id))) return false;
      // The owner reports success for an unknown job too, and the search for another API's job can be a scan.
      // The hint is current only after the query for locks.
      const mayBeOther = link.cluster.runtime.allJobs && (session.hasOtherJobs !== false || !withChildren);
      const isOwn = mayBeOther && session.query('state', { id });
      const [state, isGone] = await Promise.all([isOwn, session.change('remove', { id, withChildren })]);
      return isGone && (Boolean(state) || (await this.#others.remove(id)));
    };
    return this.#scope.link.order.hold(
      removing().then(Number, failing({ command: 'removeJob', id })),
      (method) => method === 'remove',
    );
  }

  /** Follows the unfinished descendants of a job through their queues. */
  async #hasLocks(id: string): Promise<boolean> {
    const seen = new Set([jobKeyOf({ queue: this.#scope.queue, id })]);
    for (let level = [...seen]; level.length > 0;) {
      const jobs = level.map(parseJobKey);
      const found = await Promise.all(
        Array.from(new Set(jobs.map(({ queue }) => queue)), (queue) =>
          this.#scope.link
            .session(queue)
            .query('locks', { ids: jobs.flatMap((job) => (job.queue === queue ? job.id : [])) }),
        ),
      );
      if (found.some(({ isLocked }) => isLocked)) return true;
      level = found.flatMap(({ others }) => others.filter((key) => !seen.has(key) && seen.add(key)));
    }
    return false;
  }

  async removeUnprocessedChildren(id: string): Promise<void> {
    await this.#scope.session.change('removeIdleChildren', { id });
  }

  async removeChildDependency(id: string, parentKey: string): Promise<boolean> {
    const operation = { command: 'removeChildDependency', id, parentKey };
    const job = await this.#scope.session.query('job', { id });
    if (!job?.parent) throw conflictError(job ? 'missing-parent' : 'missing', operation);
    const state = await this.#scope.link
      .session(job.parent.queue)
      .query('childState', { id: job.parent.id, child: jobKeyOf({ queue: this.#scope.queue, id }) })
      .catch((error) =>
        Promise.reject(
          error instanceof JobConflictError ? conflictError('missing-parent', operation) : error,
        ),
      );
    if (state === 'pending')
      await this.#scope.session.change('leaveParent', { id }).catch(failing(operation));
    return state === 'pending';
  }

  async removeDeduplicationKey(id: string, jobId?: string): Promise<number> {
    return Number(await this.#scope.session.change('endDeduplication', { id: `${id}`, jobId }));
  }

  deleteDeduplicationKey(id: string): Promise<number> {
    return this.removeDeduplicationKey(id);
  }

  async drain(delayed: boolean): Promise<void> {
    while (await this.#scope.session.change('drain', { withDelayed: Boolean(delayed) }));
    if (await this.#scope.others.mayExist())
      await this.#others.drain(delayed ? ['delayed', 'waiting'] : ['waiting']);
  }

  async cleanJobsByState(state: string, untilMs: number, limit = 0): Promise<string[]> {
    const list = listOf(state);
    const idsMax = numberOrNone(limit) || TIME_MAX;
    let ids: string[] = [];
    for (let hasMore = list !== undefined; list && hasMore;) {
      const cleaned = await this.#scope.session.change('clean', {
        list,
        untilMs,
        limit: idsMax - ids.length,
      });
      ids.push(...cleaned.ids);
      hasMore = cleaned.hasMore;
    }
    if (list && (await this.#scope.others.mayExist()))
      ids = ids.concat(await this.#others.clean(list, untilMs, idsMax - ids.length));
    await this.#scope.session.change('publish', { event: ['cleaned', null, 'count', String(ids.length)] });
    return list === 'waiting' || list === 'running' ? ids.reverse() : ids;
  }

  async obliterate({ force, count }: { force: boolean; count: number }): Promise<number> {
    const args = { withRunning: Boolean(force), limit: clamped(count) };
    // BullMQ has just paused the queue, so the hint is current.
    const hasOthers = await this.#scope.others.mayExist();
    if (hasOthers) await this.#others.checkIdle(args.withRunning);
    if (await this.#scope.session.change('obliterate', args).catch(failing({ command: 'obliterate' })))
      return 1;
    if (hasOthers) await this.#others.obliterate();
    let isDeleted = false;
    try {
      isDeleted = this.#scope.link.deletesOnObliterate && (await deleteIfUnused(this.#scope));
    } finally {
      if (!isDeleted) await this.#setPaused(false);
    }
    return 0;
  }

  async pause(isPaused: boolean): Promise<void> {
    await this.#setPaused(isPaused);
    await this.#scope.session.change('publish', { event: [isPaused ? 'paused' : 'resumed', null] });
  }

  /** The queue's own setting is the only one, so our workers, the CLI and the console agree with BullMQ. */
  async #setPaused(isPaused: boolean): Promise<void> {
    const calls = new AdminCalls(this.#scope.link.cluster, {});
    // This creates the queue if it is missing.
    await this.#scope.session.change('configure', { settings: [] });
    await setQueuePaused(calls, this.#scope.queue, isPaused);
    // The owner catches up with the controller before it counts.
    await new StatusTopic(calls, this.#scope.queue).count();
  }

  setQueueMeta(values: Record<string, string | number | null>): Promise<number> {
    const settings = Object.entries(values).map(([field, value]): [string, string | number | null] => [
      SETTINGS[field] ?? field,
      typeof value === 'number' ? String(value) : value,
    ]);
    return this.#scope.session.change('configure', { settings });
  }

  async removeQueueMetaFields(fields: string[]): Promise<number> {
    const { others, queue } = this.#scope;
    const names = fields.map((field) => SETTINGS[field] ?? field);
    const limits = QUEUE_LIMITS.filter(({ settings }) => names.includes(settings[0]));
    const count = await this.setQueueMeta(Object.fromEntries(fields.map((field) => [field, null])));
    await removeOtherLimits(others.calls, queue, limits, 'Odradek');
    return count;
  }

  async setRateLimit(expireTimeMs: number): Promise<void> {
    await this.#scope.session.change('throttle', { ms: clamped(expireTimeMs) });
  }

  async removeRateLimitKey(): Promise<number> {
    return Number(await this.#scope.session.change('throttle', { ms: 0 }));
  }

  trimEvents(maxLength: number): Promise<number> {
    return this.#scope.session.change('trimEvents', { eventsMax: Number(maxLength) });
  }

  async publishEvent(
    { event: name, ...fields }: Record<string, string | number>,
    maxEvents: number,
  ): Promise<string> {
    const event: QueueEvent = [
      `${name}`,
      null,
      ...Object.entries(fields).flatMap(([key, value]) => [key, `${value ?? ''}`]),
    ];
    return eventIdOf(
      await this.#scope.session.change('publish', { event, eventsMax: numberOrNone(maxEvents) }),
    );
  }

  /** Every job is in exactly one state, so none is orphaned. */
  async removeOrphanedJobs(): Promise<number> {
    return 0;
  }

  /** Only BullMQ before version 4 wrote that key. */
  async removeDeprecatedPriorityKey(): Promise<number> {
    return 0;
  }
}
