/** Reads the entries of a queue's delay topic, page by page, and promotes them. */

import type { AdminCalls } from '../../../core/client/admin/calls.ts';
import { only } from '../../../core/client/admin/retry.ts';
import type { RequestOf, ResponseOf } from '../../../core/protocol/api.ts';
import { readUtf8 } from '../../../core/protocol/bytes/utf8.ts';
import { KafkaError } from '../../../core/protocol/errors/errors.ts';
import { FEATURE_LEVEL } from '../../../core/protocol/feature-levels.ts';
import { DELAY_HEADER, isLongBackoff, JOB_ID_HEADER } from '../../protocol/delay-headers.ts';
import { textBytes, trackingOf } from '../../protocol/job-tracking.ts';
import {
  DELAYED_IDS_PER_REQUEST_MAX,
  DELAYED_PAGE_ENTRIES_MAX,
  ListDelayedRecords,
} from '../../protocol/messages/list-delayed-records.ts';
import { PromoteDelayedRecords } from '../../protocol/messages/promote-delayed-records.ts';
import { lookupId } from '../adding/job-options.ts';
import { checkQueueName, queueTopicNames } from '../names.ts';
import { checkOwner } from '../ownership.ts';
import { unsupported } from '../unsupported.ts';
import { atLeader, findTopic, partitionsOf } from './partition-reads.ts';

export type DelayEntry = ResponseOf<typeof ListDelayedRecords>['entries'][number];

type PageRequest = RequestOf<typeof ListDelayedRecords>;
type Wanted = 'schedules' | 'jobs' | 'retries';

const START = { afterDueMs: -1, afterOffset: -1 };
/**
 * A list that fits the first page is one snapshot. Each further page is twice as large, because the leader reads whole
 * batches, and more entries of a large page share one.
 */
const FIRST_PAGE_ENTRIES = 1_000;

/** True for a job in a long backoff. */
export const isRetry = ({ key, headers }: DelayEntry): boolean =>
  isLongBackoff(headers) && readUtf8(key).startsWith('odradek.');

/** Returns the id that cancels an entry. A tracked job and a retry have a key of their own in the delay topic. */
export const delayedIdOf = (entry: DelayEntry): string =>
  (trackingOf(entry.headers) || isRetry(entry) ? textOf(entry, JOB_ID_HEADER) : undefined) ??
  readUtf8(entry.key);

export const targetOf = (entry: DelayEntry): string | undefined => textOf(entry, DELAY_HEADER.target);

/** Returns the key and the value that the job will have in its queue. */
export const contentOf = (entry: DelayEntry): Record<'key' | 'value', Uint8Array | null> => ({
  key: entry.headers.findLast(({ key }) => key === DELAY_HEADER.key)?.value ?? null,
  value: (textOf(entry, DELAY_HEADER.nullValue) ?? 'false') === 'false' ? entry.value : null,
});

/** Yields the entries of one kind in due order. With `id`, it may omit those that have another key and job id. */
export async function* delayEntries(
  calls: AdminCalls,
  name: string,
  wanted: Wanted,
  id?: string,
): AsyncGenerator<DelayEntry> {
  const first = await firstRequest(calls, name, wanted);
  if (!first) return;
  for await (const entry of entriesFrom(calls, { ...first, id: id === undefined ? null : textBytes(id) }))
    if (wanted !== 'retries' || isRetry(entry)) yield entry;
}

/** Returns one page. `from` is the `next` of the previous page. An older leader ignores `limit`. */
export async function delayPage(
  calls: AdminCalls,
  name: string,
  wanted: 'schedules' | 'jobs',
  limit: number,
  from = '',
): Promise<{ entries: DelayEntry[]; next: string | undefined }> {
  const first = await firstRequest(calls, name, wanted);
  if (!first) return { entries: [], next: undefined };
  const [, afterDueMs = -1, afterOffset = -1] = /^(\d{1,16}):(\d{1,15})$/.exec(from)?.map(Number) ?? [];
  const page = await requestPage(calls, { ...first, afterDueMs, afterOffset, limit });
  const next = page.afterOffset < 0 ? undefined : `${page.afterDueMs}:${page.afterOffset}`;
  return { entries: page.entries, next };
}

/** Returns undefined if the queue has no delay topic. */
async function firstRequest(
  calls: AdminCalls,
  name: string,
  wanted: Wanted,
): Promise<PageRequest | undefined> {
  const topic = queueTopicNames(name).delayed;
  if (!(await findTopic(calls, topic))) return undefined;
  await checkOwner(calls, name, 'delayed');
  return { ...START, topic, schedules: wanted === 'schedules', retries: wanted === 'retries' };
}

/** Yields the jobs in a long backoff that have one of these ids. */
export async function* retriesWithIds(
  calls: AdminCalls,
  topic: string,
  ids: readonly string[],
): AsyncGenerator<DelayEntry> {
  for (let at = 0; at < ids.length; at += DELAYED_IDS_PER_REQUEST_MAX)
    yield* entriesFrom(calls, {
      ...START,
      topic,
      schedules: false,
      ids: ids.slice(at, at + DELAYED_IDS_PER_REQUEST_MAX),
    });
}

async function* entriesFrom(calls: AdminCalls, first: PageRequest): AsyncGenerator<DelayEntry> {
  let request = { ...first, limit: FIRST_PAGE_ENTRIES };
  do {
    const { entries, afterDueMs, afterOffset } = await requestPage(calls, request);
    yield* entries;
    const limit = Math.min(2 * request.limit, DELAYED_PAGE_ENTRIES_MAX);
    request = { ...first, afterDueMs, afterOffset, limit };
  } while (request.afterOffset >= 0);
}

async function requestPage(calls: AdminCalls, request: PageRequest) {
  const pages = await calls.sendToLeaders([{ topic: request.topic, partition: 0 }], (_, { leaderId }) =>
    calls.cluster.send(leaderId as number, ListDelayedRecords, request),
  );
  return only(pages);
}

export function textOf({ headers }: DelayEntry, name: string): string | undefined {
  const value = headers.findLast(({ key }) => key === name)?.value;
  return value ? readUtf8(value) : undefined;
}

/**
 * Ends the delay or the long backoff of an untracked job. Returns true once the job is in its queue, and false if the
 * delay topic has no job with this id. That includes a job that an earlier request has promoted, if its response was lost.
 */
export async function promoteDelayed(calls: AdminCalls, queue: string, id: string): Promise<boolean> {
  checkQueueName(queue);
  const request = { topic: queueTopicNames(queue).delayed, id: lookupId(id) };
  const [of] = partitionsOf(await findTopic(calls, request.topic));
  if (!of) return false;
  await checkOwner(calls, queue, 'delayed');
  try {
    return (
      await atLeader(calls, of, (leader, _metadata, _topicId, attempt) =>
        calls.cluster.send(leader, PromoteDelayedRecords, request, attempt),
      )
    ).promoted;
  } catch (error) {
    const isTooOld = error instanceof KafkaError && error.code === 'UNSUPPORTED_VERSION';
    throw isTooOld ? unsupported(FEATURE_LEVEL.jobRecords, 'promoting a job requires') : error;
  }
}
