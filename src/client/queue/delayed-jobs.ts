/** Lists the delayed jobs and the schedules of a queue, page by page. */

import type { ResponseOf } from '../../protocol/api.ts';
import { DELAY_HEADER, DELAY_HEADER_PREFIX } from '../../protocol/delay-headers.ts';
import { ListDelayedRecords } from '../../protocol/messages/list-delayed-records.ts';
import { readUtf8 } from '../../protocol/utf8.ts';
import { AdminCalls } from '../admin/calls.ts';
import { isUnknownTopic, only } from '../admin/retry.ts';
import type { DelayedJob, JobSchedule } from './add-types.ts';
import type { QueueContext } from './context.ts';
import { SCHEDULE_PREFIX } from './job-options.ts';
import { PRIORITIES } from './names.ts';
import { checkOwner } from './ownership.ts';

type Entry = ResponseOf<typeof ListDelayedRecords>['entries'][number];

export async function* listDelayed<V>(context: QueueContext<V>): AsyncGenerator<DelayedJob<V>> {
  for await (const entry of entriesOf(context, false)) yield await jobOf(context, entry);
}

export async function* listSchedules<V>(context: QueueContext<V>): AsyncGenerator<JobSchedule<V>> {
  for await (const entry of entriesOf(context, true)) {
    const job = await jobOf(context, entry);
    yield {
      ...job,
      id: job.id.startsWith(SCHEDULE_PREFIX) ? job.id.slice(SCHEDULE_PREFIX.length) : job.id,
      cron: textOf(entry, DELAY_HEADER.cron) ?? '',
      timeZone: textOf(entry, DELAY_HEADER.timeZone) ?? 'UTC',
      everyMs: Number(textOf(entry, DELAY_HEADER.everyMs)) || null,
      skipIfUnfinished: (textOf(entry, DELAY_HEADER.skip) ?? 'false') !== 'false',
    };
  }
}

async function* entriesOf<V>(
  { cluster, admin, name, topics }: QueueContext<V>,
  schedules: boolean,
): AsyncGenerator<Entry> {
  const topic = topics.delayed;
  try {
    await admin.describeTopics([topic]);
  } catch (error) {
    if (isUnknownTopic(error)) return;
    throw error;
  }
  const calls = new AdminCalls(cluster, {});
  await checkOwner(calls, name, 'delayed');
  let request = { topic, schedules, afterDueMs: -1, afterOffset: -1 };
  do {
    const pages = await calls.sendToLeaders([{ topic, partition: 0 }], (_, { leaderId }) =>
      cluster.send(leaderId as number, ListDelayedRecords, request),
    );
    const { entries, afterDueMs, afterOffset } = only(pages);
    yield* entries;
    request = { topic, schedules, afterDueMs, afterOffset };
  } while (request.afterOffset >= 0);
}

async function jobOf<V>(
  { name, topics, value: serde }: QueueContext<V>,
  entry: Entry,
): Promise<DelayedJob<V>> {
  const headers = entry.headers.filter(({ key }) => !key.startsWith(DELAY_HEADER_PREFIX));
  const decode = async () => {
    if (entry.value === null || (textOf(entry, DELAY_HEADER.nullValue) ?? 'false') !== 'false')
      return null as V;
    await serde.prepareFor?.(entry.value, name, headers);
    return serde.deserialize(entry.value, name, headers);
  };
  const target = textOf(entry, DELAY_HEADER.target);
  return {
    id: readUtf8(entry.key),
    // An undecodable job must not hide the others, and its id is needed to cancel it.
    value: await decode().catch(() => undefined),
    key: textOf(entry, DELAY_HEADER.key) ?? null,
    priority: PRIORITIES.find((priority) => topics[priority] === target) ?? 'normal',
    headers,
    at: entry.dueMs,
  };
}

function textOf({ headers }: Entry, name: string): string | undefined {
  const value = headers.findLast(({ key }) => key === name)?.value;
  return value ? readUtf8(value) : undefined;
}
