/** The part of a backend that manages job schedulers. */

import type { JobsOptions, RepeatableOptions } from 'bullmq';
import type { Schedule } from '../../queues/protocol/job-calls.ts';
import { coercedJobOptions, indexRange, numberOrNone } from './coercion.ts';
import { failing } from './errors.ts';
import { contentOf, numberOf } from './jobs.ts';
import type { QueueScope } from './scope.ts';

export const countSchedulers = async ({ session }: QueueScope): Promise<number> =>
  (await session.query('schedules', { start: 1, end: 0 })).total;

export class Schedulers {
  readonly #scope: QueueScope;

  constructor(scope: QueueScope) {
    this.#scope = scope;
  }

  async addJobScheduler(
    id: string,
    nextMillis: number | undefined,
    templateData: string,
    templateOpts: JobsOptions,
    opts: RepeatableOptions,
    jobOpts: JobsOptions,
  ): Promise<[string, number]> {
    this.#scope.warnOfGroup(jobOpts);
    const added = await this.#scope.session
      .change('setSchedule', {
        id: `${id}`,
        nextAt: numberOf(nextMillis),
        everyMs: numberOf(opts.every) || undefined,
        offsetMs: numberOrNone(opts.offset),
        cron: opts.pattern || undefined,
        timeZone: opts.tz || undefined,
        startAt: numberOf(opts.startDate),
        endAt: numberOf(opts.endDate),
        limit: numberOrNone(opts.limit),
        details: JSON.stringify(templateOpts),
        job: contentOf(opts.name, templateData, { ...coercedJobOptions(jobOpts), delay: 0 }),
      })
      .catch(failing({ command: 'addJobScheduler' }));
    return [added.id, added.delayMs];
  }

  updateJobSchedulerNextMillis(
    id: string,
    nextMillis: number | undefined,
    _templateData: string,
    jobOpts: JobsOptions & { repeat?: { count?: number } },
    producerId = '',
  ): Promise<string | null> {
    const job = contentOf('', '', { ...coercedJobOptions(jobOpts), delay: 0 });
    const count = jobOpts.repeat?.count ?? 1;
    return this.#scope.session.change('advanceSchedule', {
      id,
      after: producerId,
      nextAt: numberOf(nextMillis),
      count,
      job,
    });
  }

  /** Returns 0 if the scheduler existed. */
  async removeJobScheduler(id: string): Promise<number> {
    return (await this.#scope.session.change('removeSchedule', { id: `${id}` })) ? 0 : 1;
  }

  async getJobScheduler(id: string): Promise<[string[] | null, string | null]> {
    const schedule = await this.#scope.session.query('schedule', { id: `${id}` });
    return schedule ? [Object.entries(fieldsOf(schedule)).flat(), String(schedule.nextAt)] : [null, null];
  }

  async getJobSchedulerData(id: string): Promise<Record<string, string>> {
    const schedule = await this.#scope.session.query('schedule', { id: `${id}` });
    return schedule ? fieldsOf(schedule) : {};
  }

  async isJobScheduler(id: string): Promise<boolean> {
    return (await this.#scope.session.query('schedule', { id: `${id}` })) !== null;
  }

  getJobSchedulersCount(): Promise<number> {
    return countSchedulers(this.#scope);
  }

  async getJobSchedulersRange(start: number, end: number, asc: boolean): Promise<string[]> {
    const { items } = await this.#scope.session.range('schedules', {
      ...indexRange(start, end),
      isReversed: !asc,
    });
    return items.flat().map(String);
  }
}

function fieldsOf({ job, details, ...schedule }: Schedule): Record<string, string> {
  const fields = {
    name: job.name,
    ic: schedule.count,
    every: schedule.everyMs,
    offset: schedule.offsetMs,
    pattern: schedule.cron,
    tz: schedule.timeZone,
    startDate: schedule.startAt,
    endDate: schedule.endAt,
    limit: schedule.limit,
    data: job.value === '{}' ? undefined : job.value,
    opts: details === '{}' ? undefined : details,
  };
  return Object.fromEntries(
    Object.entries(fields).flatMap(([name, value]) => (value === undefined ? [] : [[name, String(value)]])),
  );
}
