/** Reads the entries of a queue's delay topic, page by page. */

import type { ResponseOf } from '../../../protocol/api.ts';
import { DELAY_HEADER, JOB_ID_HEADER } from '../../../protocol/delay-headers.ts';
import { trackingOf } from '../../../protocol/job-tracking.ts';
import { ListDelayedRecords } from '../../../protocol/messages/list-delayed-records.ts';
import { readUtf8 } from '../../../protocol/utf8.ts';
import { queueTopicNames } from '../../queue/names.ts';
import { checkOwner } from '../../queue/ownership.ts';
import type { AdminCalls } from '../calls.ts';
import { only } from '../retry.ts';
import { findTopic } from './partition-reads.ts';

export type DelayEntry = ResponseOf<typeof ListDelayedRecords>['entries'][number];

/** Returns the id that cancels an entry. A tracked job has a key of its own in the delay topic. */
export const delayedIdOf = (entry: DelayEntry): string =>
  (trackingOf(entry.headers) && textOf(entry, JOB_ID_HEADER)) ?? readUtf8(entry.key);

export const targetOf = (entry: DelayEntry): string | undefined => textOf(entry, DELAY_HEADER.target);

/** Returns the key and the value that the job will have in its queue. */
export const contentOf = (entry: DelayEntry): Record<'key' | 'value', Uint8Array | null> => ({
  key: entry.headers.findLast(({ key }) => key === DELAY_HEADER.key)?.value ?? null,
  value: (textOf(entry, DELAY_HEADER.nullValue) ?? 'false') === 'false' ? entry.value : null,
});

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

export function textOf({ headers }: DelayEntry, name: string): string | undefined {
  const value = headers.findLast(({ key }) => key === name)?.value;
  return value ? readUtf8(value) : undefined;
}
