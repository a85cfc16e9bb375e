/** Reads the entries of a queue's delay topic, page by page. */

import type { RequestOf, ResponseOf } from '../../../protocol/api.ts';
import { DELAY_HEADER, isLongBackoff, JOB_ID_HEADER } from '../../../protocol/delay-headers.ts';
import { trackingOf } from '../../../protocol/job-tracking.ts';
import {
  DELAYED_IDS_PER_REQUEST_MAX,
  ListDelayedRecords,
} from '../../../protocol/messages/list-delayed-records.ts';
import { readUtf8 } from '../../../protocol/utf8.ts';
import { queueTopicNames } from '../../queue/names.ts';
import { checkOwner } from '../../queue/ownership.ts';
import type { AdminCalls } from '../calls.ts';
import { only } from '../retry.ts';
import { findTopic } from './partition-reads.ts';

export type DelayEntry = ResponseOf<typeof ListDelayedRecords>['entries'][number];

const START = { afterDueMs: -1, afterOffset: -1 };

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

/** Yields the entries of one kind in due order. */
export async function* delayEntries(
  calls: AdminCalls,
  name: string,
  wanted: 'schedules' | 'jobs' | 'retries',
): AsyncGenerator<DelayEntry> {
  const topic = queueTopicNames(name).delayed;
  if (!(await findTopic(calls, topic))) return;
  await checkOwner(calls, name, 'delayed');
  const first = { ...START, topic, schedules: wanted === 'schedules', retries: wanted === 'retries' };
  for await (const entry of entriesFrom(calls, first))
    if (wanted !== 'retries' || isRetry(entry)) yield entry;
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

async function* entriesFrom(
  calls: AdminCalls,
  first: RequestOf<typeof ListDelayedRecords>,
): AsyncGenerator<DelayEntry> {
  let request = first;
  do {
    const pages = await calls.sendToLeaders([{ topic: first.topic, partition: 0 }], (_, { leaderId }) =>
      calls.cluster.send(leaderId as number, ListDelayedRecords, request),
    );
    const { entries, afterDueMs, afterOffset } = only(pages);
    yield* entries;
    request = { ...first, afterDueMs, afterOffset };
  } while (request.afterOffset >= 0);
}

export function textOf({ headers }: DelayEntry, name: string): string | undefined {
  const value = headers.findLast(({ key }) => key === name)?.value;
  return value ? readUtf8(value) : undefined;
}
