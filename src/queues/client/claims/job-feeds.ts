/** Reads what the owner keeps beside the statuses of jobs: their logs, their links to children, and the queue's events. */

import { isUnknownTopic } from '../../../core/client/admin/retry.ts';
import { ClientError, isRetriable } from '../../../core/client/errors.ts';
import { check, checkedLater, integer, object, shown } from '../../../core/client/option-rules.ts';
import { abortable, abortedError } from '../../../core/client/waiting.ts';
import { asError } from '../../../core/platform/as-error.ts';
import { KafkaError } from '../../../core/protocol/errors/errors.ts';
import type { ChildState } from '../../protocol/job-calls.ts';
import { parseJobKey } from '../../protocol/job-tracking.ts';
import { JOB_CALL_LIMITS } from '../../protocol/messages/job-calls.ts';
import { lookupId } from '../adding/job-options.ts';
import type { JobEvent, JobEventsOptions } from '../tracking/job-record-types.ts';
import type { JobState, JobStatus } from '../tracking/job-status.ts';
import type { StatusTopic, StoredStatus } from '../tracking/status-topic.ts';
import type { ClaimSession } from './claim-client.ts';

const EVENTS = object({
  after: integer(0, Number.MAX_SAFE_INTEGER),
  signal: checkedLater,
  timeoutMs: checkedLater,
});
const WHOLE = { start: 0, end: -1 };
const CHILD_STATES: readonly (readonly [ChildState, JobState])[] = [
  ['completed', 'completed'],
  ['ignored', 'failed'],
  ['failed', 'failed'],
  ['pending', 'waiting'],
];

export function logLineOf(line: string): string {
  if (typeof line === 'string') return line;
  throw new ClientError('INVALID_RECORD', `log requires a string, not ${shown(line)}`);
}

export async function readLog(session: ClaimSession, id: string): Promise<string[]> {
  try {
    return (await session.range('log', { id: lookupId(id), ...WHOLE })).items;
  } catch (error) {
    if (isUnknownTopic(error)) return [];
    throw error;
  }
}

/** The parent's link has the outcome of a child whose status is gone, or is in a queue that the worker may not read. */
export async function childStatusesOf(
  session: ClaimSession,
  tracked: { topicOf(queue: string): StatusTopic; decode(status: StoredStatus): Promise<JobStatus> },
  parent: string,
): Promise<JobStatus[]> {
  const statusOf = async (key: string, text: string | null, state: JobState): Promise<JobStatus> => {
    const { queue, id } = parseJobKey(key);
    const [found] = await tracked
      .topicOf(queue)
      .read([id])
      .catch((error) =>
        error instanceof KafkaError && error.code === 'TOPIC_AUTHORIZATION_FAILED'
          ? []
          : Promise.reject(error),
      );
    const status = found?.status;
    if (status?.parent === parent && (state === 'waiting' || status.state === state))
      return await tracked.decode(status);
    const outcome =
      text === null ? {} : state === 'completed' ? { result: JSON.parse(text) } : { error: text };
    return { id, queue, state, attempts: 0, addedAt: 0, parent, ...outcome };
  };
  const lists = CHILD_STATES.map(async ([link, state]) => {
    const { items } = await session.range('children', { id: parent, state: link, ...WHOLE });
    return await Promise.all(items.map(([key, text]) => statusOf(key, text, state)));
  });
  return (await Promise.all(lists)).flat();
}

/** Yields events until `closing` or the signal of the options fires. `prepare` creates the status topic. */
export async function* followEvents(
  session: ClaimSession,
  prepare: () => Promise<void> | undefined,
  options: JobEventsOptions,
  closing: AbortSignal,
): AsyncGenerator<JobEvent> {
  check('events', EVENTS, options);
  const { signal } = options;
  const stop = new AbortController();
  const end = () => stop.abort();
  for (const each of [signal, closing]) each?.addEventListener('abort', end);
  try {
    if (signal?.aborted) throw abortedError(signal);
    await abortable(Promise.resolve(prepare()), stop.signal);
    for (let { after } = options; !closing.aborted;) {
      const page = await session
        .wait('events', { after }, JOB_CALL_LIMITS.waitMs, stop.signal)
        .catch((error) => (isRetriable(error) && !isUnknownTopic(error) ? null : Promise.reject(error)));
      if (!page) continue;
      after = page.events.at(-1)?.[0] ?? page.lastId;
      for (const [id, [type, jobId, ...rest]] of page.events) {
        stop.signal.throwIfAborted();
        const fields = rest.flatMap((name, at) => (at % 2 === 0 ? [[name, rest[at + 1] ?? '']] : []));
        yield { id, type, jobId, fields: Object.fromEntries(fields) };
      }
    }
  } catch (error) {
    if (signal?.aborted) throw abortedError(signal);
    if (!closing.aborted) throw asError(error);
  } finally {
    for (const each of [signal, closing]) each?.removeEventListener('abort', end);
  }
}
