/** Shows the delayed jobs and the job schedulers of BullMQ like those of the delay topic. Without `allJobs`, there are none. */

import { AdminCalls } from '../../../core/client/admin/calls.ts';
import { ClientError } from '../../../core/client/errors.ts';
import { throwIfAborted } from '../../../core/client/waiting.ts';
import type { Schedule } from '../../protocol/job-calls.ts';
import { type JobContent, textBytes } from '../../protocol/job-tracking.ts';
import type { DelayedJob, JobSchedule, QueueWriteOptions } from '../adding/add-types.ts';
import { mapped, NO_JOBS, type Pages } from '../admin/pages.ts';
import { StoredJobs } from '../admin/stored-jobs.ts';
import type { QueueContext } from '../context.ts';
import { decodeValue } from '../tracking/job-content.ts';
import { ClaimClient, type ClaimSession } from './claim-client.ts';

export class ClaimableDelays<V> {
  readonly #context: QueueContext<V>;
  readonly #stored: StoredJobs;
  readonly #calls: AdminCalls;
  #opened: ClaimSession | undefined;

  constructor(context: QueueContext<V>, signal?: AbortSignal) {
    this.#context = context;
    this.#calls = new AdminCalls(context.cluster, { signal });
    this.#stored = new StoredJobs(this.#calls, context.name);
  }

  readonly jobs: Pages<DelayedJob<V>> = async (limit, from) => {
    if (!(await this.#count())?.claimable.delayed) return NO_JOBS;
    return await mapped(this.#stored.withContents(this.#stored.claimable('delayed')), ({ status, content }) =>
      this.#jobOf(status.id, status.dueAt ?? 0, status.tracking.priority, content),
    )(limit, from);
  };

  readonly schedules: Pages<JobSchedule<V>> = async (limit, from) => {
    if (!(await this.#hasSchedules())) return NO_JOBS;
    const start = Number(from) || 0;
    const { items, total } = await this.#session.range('schedules', { start, end: start + limit - 1 });
    const found = await Promise.all(items.map(([id]) => this.#read(id)));
    return {
      jobs: found.flatMap((each) => each ?? []),
      next: start + limit < total ? `${start + limit}` : undefined,
    };
  };

  async schedule(id: string): Promise<JobSchedule<V> | undefined> {
    return (await this.#hasSchedules()) ? await this.#read(id) : undefined;
  }

  async unschedule(id: string, { transaction }: QueueWriteOptions): Promise<boolean> {
    if (!(await this.schedule(id))) return false;
    if (transaction)
      throw new ClientError(
        'INVALID_STATE',
        `${id} is a job scheduler of BullMQ, which a transaction cannot remove; call unschedule without one`,
      );
    return await this.#session.change('removeSchedule', { id });
  }

  get #session(): ClaimSession {
    const { cluster, timeoutMs, signal } = this.#calls;
    throwIfAborted(signal);
    this.#opened ??= ClaimClient.of(cluster).session(this.#context.name, {
      timeoutMs,
      mayCreate: false,
      onError() {},
    });
    return this.#opened;
  }

  async #count() {
    return this.#context.cluster.runtime.allJobs ? await this.#stored.count() : undefined;
  }

  async #hasSchedules(): Promise<boolean> {
    const { backlog, claimable = {} } = (await this.#count()) ?? {};
    // Below the feature level of that count, the next job of a scheduler shows that there may be one.
    return backlog ? backlog.schedules > 0 : Object.values(claimable).some(Boolean);
  }

  async #read(id: string): Promise<JobSchedule<V> | undefined> {
    const schedule: Schedule | null = await this.#session.query('schedule', { id });
    if (!schedule) return undefined;
    const { job, nextAt, cron = '', timeZone = 'UTC', everyMs = null } = schedule;
    const headers = (job.headers ?? []).map(([key, text]) => ({ key, value: textBytes(text) }));
    return {
      ...(await this.#jobOf(id, nextAt, job.priority, { key: null, value: textBytes(job.value), headers })),
      cron,
      timeZone,
      everyMs,
      skipIfUnfinished: false,
      track: true,
      bullmq: true,
    };
  }

  async #jobOf(
    id: string,
    at: number,
    priority: number | undefined,
    content: JobContent,
  ): Promise<DelayedJob<V>> {
    // An undecodable job must not hide the others, and its id is needed to cancel it.
    const value = await decodeValue(this.#context, this.#context.name, content).catch(() => undefined);
    return { id, value, key: null, priority: priority ? 'low' : 'normal', headers: content.headers, at };
  }
}
