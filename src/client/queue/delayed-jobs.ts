/** Lists the delayed jobs and the schedules of a queue, page by page. */

import { jsonSafe } from '../../platform/text/json-safe.ts';
import { DELAY_HEADER, DELAY_HEADER_PREFIX } from '../../protocol/delay-headers.ts';
import { AdminCalls } from '../admin/calls.ts';
import {
  contentOf,
  type DelayEntry,
  delayEntries,
  delayedIdOf,
  delayPage,
  targetOf,
  textOf,
} from '../admin/queues/delay-entries.ts';
import type { DelayedJob, JobSchedule } from './add-types.ts';
import type { QueueContext } from './context.ts';
import { SCHEDULE_PREFIX } from './job-options.ts';
import { PRIORITIES } from './names.ts';

export async function* listDelayed<V>(context: QueueContext<V>): AsyncGenerator<DelayedJob<V>> {
  for await (const entry of delayEntries(new AdminCalls(context.cluster, {}), context.name, 'jobs'))
    yield jsonSafe(await jobOf(context, entry));
}

export async function* listSchedules<V>(context: QueueContext<V>): AsyncGenerator<JobSchedule<V>> {
  for await (const entry of delayEntries(new AdminCalls(context.cluster, {}), context.name, 'schedules'))
    yield await scheduleOf(context, entry);
}

/** Reads single pages and schedules, for the console. */
export class DelayPages<V> {
  readonly #context: QueueContext<V>;
  readonly #calls: AdminCalls;

  constructor(context: QueueContext<V>) {
    this.#context = context;
    this.#calls = new AdminCalls(context.cluster, {});
  }

  async jobs(limit: number, from?: string): Promise<{ jobs: DelayedJob<V>[]; next: string | undefined }> {
    const { entries, next } = await delayPage(this.#calls, this.#context.name, 'jobs', limit, from);
    return { jobs: await Promise.all(entries.map((entry) => jobOf(this.#context, entry))), next };
  }

  async schedules(
    limit: number,
    from?: string,
  ): Promise<{ jobs: JobSchedule<V>[]; next: string | undefined }> {
    const { entries, next } = await delayPage(this.#calls, this.#context.name, 'schedules', limit, from);
    return { jobs: await Promise.all(entries.map((entry) => scheduleOf(this.#context, entry))), next };
  }

  async schedule(id: string): Promise<JobSchedule<V> | undefined> {
    // The key of a schedule from a Kafka producer has no prefix.
    for (const key of [SCHEDULE_PREFIX + id, id])
      for await (const entry of delayEntries(this.#calls, this.#context.name, 'schedules', key))
        if (delayedIdOf(entry) === key) return await scheduleOf(this.#context, entry);
    return undefined;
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
