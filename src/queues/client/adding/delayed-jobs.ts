/** Lists the delayed jobs and the schedules of a queue, page by page. */

import { AdminCalls } from '../../../core/client/admin/calls.ts';
import { jsonSafe } from '../../../core/platform/text/json-safe.ts';
import { DELAY_HEADER, DELAY_HEADER_PREFIX, SCHEDULE_PREFIX } from '../../protocol/delay-headers.ts';
import {
  contentOf,
  type DelayEntry,
  delayEntries,
  delayedIdOf,
  delayPage,
  targetOf,
  textOf,
} from '../admin/delay-entries.ts';
import { batchesOf, joined, type Page, type Pages } from '../admin/pages.ts';
import { ClaimableDelays } from '../claims/claimable-delays.ts';
import type { QueueContext } from '../context.ts';
import { PRIORITIES } from '../names.ts';
import type { DelayedJob, JobSchedule } from './add-types.ts';

export function listDelayed<V>(
  context: QueueContext<V>,
  signal?: AbortSignal,
): AsyncGenerator<DelayedJob<V>> {
  return byDueTime(context, 'jobs', jobOf, new ClaimableDelays(context, signal).jobs, signal);
}

export function listSchedules<V>(
  context: QueueContext<V>,
  signal?: AbortSignal,
): AsyncGenerator<JobSchedule<V>> {
  return byDueTime(context, 'schedules', scheduleOf, new ClaimableDelays(context, signal).schedules, signal);
}

type Convert<V, Job> = (context: QueueContext<V>, entry: DelayEntry) => Promise<Job>;

/** Merges the entries of the delay topic with those of BullMQ. */
async function* byDueTime<V, Job extends DelayedJob<V>>(
  context: QueueContext<V>,
  wanted: 'jobs' | 'schedules',
  convert: Convert<V, Job>,
  claimable: Pages<Job>,
  signal: AbortSignal | undefined,
): AsyncGenerator<Job> {
  const entries = delayEntries(new AdminCalls(context.cluster, { signal }), context.name, wanted);
  let head = await entries.next();
  async function* entriesUntil(dueMs: number) {
    for (; !head.done && head.value.dueMs <= dueMs; head = await entries.next())
      yield jsonSafe(await convert(context, head.value));
  }
  for await (const jobs of batchesOf(claimable))
    for (const job of jobs) {
      yield* entriesUntil(job.at);
      yield jsonSafe(job);
    }
  yield* entriesUntil(Number.POSITIVE_INFINITY);
}

/** Reads single pages and schedules, for the console. Those of BullMQ follow the others. */
export class DelayPages<V> {
  readonly #context: QueueContext<V>;
  readonly #calls: AdminCalls;
  readonly #claimable: ClaimableDelays<V>;

  constructor(context: QueueContext<V>) {
    this.#context = context;
    this.#claimable = new ClaimableDelays(context);
    this.#calls = new AdminCalls(context.cluster, {});
  }

  jobs(limit: number, from?: string): Promise<Page<DelayedJob<V>>> {
    return joined(this.#pages('jobs', jobOf), this.#claimable.jobs)(limit, from);
  }

  schedules(limit: number, from?: string): Promise<Page<JobSchedule<V>>> {
    return joined(this.#pages('schedules', scheduleOf), this.#claimable.schedules)(limit, from);
  }

  async schedule(id: string): Promise<JobSchedule<V> | undefined> {
    // The key of a schedule from a Kafka producer has no prefix.
    for (const key of [SCHEDULE_PREFIX + id, id])
      for await (const entry of delayEntries(this.#calls, this.#context.name, 'schedules', key))
        if (delayedIdOf(entry) === key) return await scheduleOf(this.#context, entry);
    return await this.#claimable.schedule(id);
  }

  #pages<Job>(wanted: 'jobs' | 'schedules', convert: Convert<V, Job>): Pages<Job> {
    return async (limit, from) => {
      const { entries, next } = await delayPage(this.#calls, this.#context.name, wanted, limit, from);
      return { jobs: await Promise.all(entries.map((entry) => convert(this.#context, entry))), next };
    };
  }
}

async function scheduleOf<V>(context: QueueContext<V>, entry: DelayEntry): Promise<JobSchedule<V>> {
  const job = await jobOf(context, entry);
  const options = textOf(entry, DELAY_HEADER.track);
  return jsonSafe({
    ...job,
    id: job.id.startsWith(SCHEDULE_PREFIX) ? job.id.slice(SCHEDULE_PREFIX.length) : job.id,
    cron: textOf(entry, DELAY_HEADER.cron) ?? '',
    timeZone: textOf(entry, DELAY_HEADER.timeZone) ?? 'UTC',
    everyMs: Number(textOf(entry, DELAY_HEADER.everyMs)) || null,
    skipIfUnfinished: (textOf(entry, DELAY_HEADER.skip) ?? 'false') !== 'false',
    ...(options !== undefined && { track: true, options: JSON.parse(options) }),
  });
}

async function jobOf<V>(
  { name, topics, value: serde }: QueueContext<V>,
  entry: DelayEntry,
): Promise<DelayedJob<V>> {
  const headers = entry.headers.filter(({ key }) => !key.startsWith(DELAY_HEADER_PREFIX));
  const decode = async () => {
    const { value } = contentOf(entry);
    if (value === null) return null as V;
    await serde.prepareFor?.(value, name, headers);
    return serde.deserialize(value, name, headers);
  };
  const target = targetOf(entry);
  return {
    id: delayedIdOf(entry),
    // An undecodable job must not hide the others, and its id is needed to cancel it.
    value: await decode().catch(() => undefined),
    key: textOf(entry, DELAY_HEADER.key) ?? null,
    priority: PRIORITIES.find((priority) => topics[priority] === target) ?? 'normal',
    headers,
    at: entry.dueMs,
  };
}
