/** Lists the delayed jobs and the schedules of a queue, page by page. */

import type { ResponseOf } from '../../protocol/api.ts';
import { DELAY_HEADER, DELAY_HEADER_PREFIX, JOB_ID_HEADER } from '../../protocol/delay-headers.ts';
import { trackingOf } from '../../protocol/job-tracking.ts';
import { ListDelayedRecords } from '../../protocol/messages/list-delayed-records.ts';
import { readUtf8 } from '../../protocol/utf8.ts';
import { AdminCalls } from '../admin/calls.ts';
import { findTopic } from '../admin/queues/partition-reads.ts';
import { only } from '../admin/retry.ts';
import type { DelayedJob, JobSchedule } from './add-types.ts';
import type { QueueContext } from './context.ts';
import { SCHEDULE_PREFIX } from './job-options.ts';
import { PRIORITIES, queueTopicNames } from './names.ts';
import { checkOwner } from './ownership.ts';

export type DelayEntry = ResponseOf<typeof ListDelayedRecords>['entries'][number];

/** Returns the id that cancels an entry. A tracked job has a key of its own in the delay topic. */
export const delayedIdOf = (entry: DelayEntry): string =>
  (trackingOf(entry.headers) && textOf(entry, JOB_ID_HEADER)) ?? readUtf8(entry.key);

export const targetOf = (entry: DelayEntry): string | undefined => textOf(entry, DELAY_HEADER.target);

export async function* listDelayed<V>(context: QueueContext<V>): AsyncGenerator<DelayedJob<V>> {
  for await (const entry of delayEntries(new AdminCalls(context.cluster, {}), context.name, false))
    yield await jobOf(context, entry);
}

export async function* listSchedules<V>(context: QueueContext<V>): AsyncGenerator<JobSchedule<V>> {
  for await (const entry of delayEntries(new AdminCalls(context.cluster, {}), context.name, true)) {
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

export async function* delayEntries(
  calls: AdminCalls,
  name: string,
  schedules: boolean,
): AsyncGenerator<DelayEntry> {
  const { cluster } = calls;
  const topic = queueTopicNames(name).delayed;
  if (!(await findTopic(calls, topic))) return;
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
  entry: DelayEntry,
): Promise<DelayedJob<V>> {
  const headers = entry.headers.filter(({ key }) => !key.startsWith(DELAY_HEADER_PREFIX));
  const decode = async () => {
    if (entry.value === null || (textOf(entry, DELAY_HEADER.nullValue) ?? 'false') !== 'false')
      return null as V;
    await serde.prepareFor?.(entry.value, name, headers);
    return serde.deserialize(entry.value, name, headers);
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

function textOf({ headers }: DelayEntry, name: string): string | undefined {
  const value = headers.findLast(({ key }) => key === name)?.value;
  return value ? readUtf8(value) : undefined;
}
