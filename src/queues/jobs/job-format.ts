/** Converts jobs to and from the records of a status topic. Any producer can write there, so nothing is trusted. */

import { readUtf8, writeUtf8 } from '../../core/protocol/bytes/utf8.ts';
import type { RecordData } from '../../core/protocol/records/record-decoder.ts';
import {
  CONTENT_KEY_PREFIX,
  contentHeaders,
  contentIn,
  type JobContent,
  type StoredJobOptions,
  textBytes,
} from '../protocol/job-tracking.ts';
import { JOB_STATES } from '../protocol/messages/list-jobs.ts';
import { POSTPONE_MS_MAX } from '../protocol/messages/share-acknowledge.ts';
import { FLOW_LIMITS } from '../protocol/messages/update-jobs.ts';
import type { RecordContent } from '../scheduler/routing.ts';
import { copyOf, NO_OPTIONS, TrackedJob } from './tracked-job.ts';

const EMPTY_OBJECT = textBytes('{}');
/** UTF-8 cannot represent it, so a text with one would not find its job again. */
export const LONE_SURROGATE = /\p{Surrogate}/u;
const POOL_BYTES = 64 * 1024;
let pool = new Uint8Array(0);
let pooled = 0;

/** Encodes a text that is soon copied into a batch. A buffer of its own would cost more than building the text. */
export function pooledBytes(content: string): Uint8Array {
  const bytesMax = 3 * content.length;
  if (bytesMax > POOL_BYTES / 4) return textBytes(content);
  if (pooled + bytesMax > pool.length) [pool, pooled] = [new Uint8Array(POOL_BYTES), 0];
  const start = pooled;
  pooled = writeUtf8(pool, start, content);
  return pool.subarray(start, pooled);
}

/**
 * Returns a status record. Its value is the JSON that `JobStatus` of the client describes. Without `isCurrentFormat`,
 * it has only what a leader of an earlier release knows, and that leader expects unsent content in its headers.
 */
export function statusRecord(
  key: string,
  job: TrackedJob,
  isCurrentFormat: boolean,
  content?: JobContent,
): RecordContent {
  const { state, token, topic, partition, offset, request, progress, result } = job;
  const cancelledBy = state === 'cancelled' ? request : undefined;
  const text = JSON.stringify({
    id: job.id,
    queue: job.queue,
    state,
    attempts: job.attempts,
    addedAt: job.addedAt,
    dueAt: state === 'waiting' && !job.unsent ? undefined : job.dueAt,
    startedAt: job.startedAt,
    finishedAt: job.finishedAt,
    error: job.error,
    name: job.name,
    parent: job.parent,
    children: job.children || undefined,
    tracking: isCurrentFormat
      ? {
          token,
          topic,
          partition,
          offset,
          turn: job.turn,
          // The notice of the ticket's position is recognized by this time.
          dueAt: state === 'waiting' && offset < 0 ? job.dueAt : undefined,
          movedPartition: job.movedFrom?.partition,
          movedOffset: job.movedFrom?.offset,
          request,
          lease: job.lease,
          priority: job.priority < 0 ? undefined : job.priority,
          followers: job.followers || undefined,
          earlierAttempts: job.earlierAttempts || undefined,
          isLeaseOpen: job.isLeaseOpen || undefined,
          isUnsent: job.unsent && true,
          isHeld: job.isHeld || undefined,
          isOpen: job.isOpen || undefined,
          isUpdated: job.isUpdated || undefined,
          isDead: job.isDead || undefined,
        }
      : { token, topic, partition, offset, cancelledBy },
  });
  // These two are spliced in as text, so that their numbers are never rounded.
  const raw = (progress === undefined ? '' : `,"progress":${progress}`) + (result ? `,${result}` : '');
  return {
    key: pooledBytes(key),
    value: pooledBytes(raw === '' ? text : `${text.slice(0, -1)}${raw}}`),
    headers: content ? contentHeaders(content) : [],
  };
}

export const contentRecord = ({ token, options }: TrackedJob, content: JobContent): RecordContent => ({
  key: pooledBytes(CONTENT_KEY_PREFIX + token),
  value: options === NO_OPTIONS ? EMPTY_OBJECT : textBytes(JSON.stringify(options)),
  headers: contentHeaders(content),
});

/** Reads a status record of any release, without its result. Returns undefined for any other record. */
export function jobIn({ value, headers }: Pick<RecordData, 'value' | 'headers'>): TrackedJob | undefined {
  const json = value ? readUtf8(value) : '';
  const stored = Object(parseJson(json));
  const tracking = Object(stored.tracking);
  const { id, queue, state } = stored;
  const { token, topic, partition, offset } = tracking;
  const isValid =
    [id, queue, token, topic].every((each) => typeof each === 'string' && !LONE_SURROGATE.test(each)) &&
    [partition, offset].every(Number.isSafeInteger) &&
    JOB_STATES.includes(state);
  if (!isValid) return undefined;
  const job = new TrackedJob(id, token, queue, topic, integer(stored.addedAt) ?? 0);
  job.state = state;
  job.attempts = integer(stored.attempts) ?? 0;
  job.dueAt = integer(stored.dueAt) ?? integer(tracking.dueAt);
  const [movedPartition, movedOffset] = [integer(tracking.movedPartition), integer(tracking.movedOffset)];
  if (movedPartition !== undefined && movedOffset !== undefined)
    job.movedFrom = { partition: movedPartition, offset: movedOffset };
  job.startedAt = integer(stored.startedAt);
  job.finishedAt = integer(stored.finishedAt);
  job.error = text(stored.error);
  const keepsProgress = stored.progress !== undefined && state !== 'completed' && state !== 'cancelled';
  job.progress = keepsProgress ? memberText(json, 'progress') : undefined;
  job.name = text(stored.name);
  job.parent = text(stored.parent);
  job.children = Math.min(integer(stored.children) ?? 0, FLOW_LIMITS.children);
  job.partition = partition;
  job.offset = offset;
  job.turn = integer(tracking.turn) ?? 0;
  job.request = text(tracking.request) ?? text(tracking.cancelledBy);
  job.lease = text(tracking.lease);
  job.priority = integer(tracking.priority) ?? -1;
  job.followers = integer(tracking.followers) ?? 0;
  job.earlierAttempts = integer(tracking.earlierAttempts) ?? 0;
  job.isLeaseOpen = tracking.isLeaseOpen === true;
  job.isHeld = tracking.isHeld === true && state === 'waiting';
  job.isOpen = tracking.isOpen === true;
  job.isUpdated = tracking.isUpdated === true;
  job.isDead = tracking.isDead === true && state === 'failed';
  const content = contentIn(headers);
  job.content = content && copyOf(content);
  const needsTicket = !job.isFinished || state === 'failed';
  if (needsTicket && (tracking.isUnsent === true || (content && state !== 'waiting-children')))
    job.unsent = job.ticket();
  return job;
}

/** Returns undefined unless the text holds only known, valid options. */
export function parseOptions(json: string | null): StoredJobOptions | undefined {
  if (json === null || json === '{}') return NO_OPTIONS;
  const options = parseJson(json);
  const isTime = (ms: unknown) => (integer(ms) ?? Number.NaN) <= POSTPONE_MS_MAX;
  const isBackoff = (backoff: Record<string, unknown>) =>
    backoff?.type !== undefined &&
    backoff.delayMs !== undefined &&
    hasOnly(backoff, {
      type: (type) => type === 'fixed' || type === 'exponential',
      delayMs: isTime,
      delayMsMax: isTime,
      jitter: (jitter) => typeof jitter === 'number' && jitter >= 0 && jitter <= 1,
    });
  return hasOnly(options, {
    attempts: (attempts) => (integer(attempts) ?? 0) >= 1 && (attempts as number) <= 10_000,
    backoff: (backoff) => isBackoff(backoff as Record<string, unknown>),
    onChildFailure: (policy) => policy === 'fail' || policy === 'cancel' || policy === 'ignore',
    delayAfterChildrenMs: isTime,
    schedule: (id) => typeof id === 'string',
    skipIfUnfinished: (skips) => typeof skips === 'boolean',
  })
    ? options
    : undefined;
}

const hasOnly = (value: unknown, rules: Record<string, (member: unknown) => boolean>): boolean =>
  typeof value === 'object' &&
  value !== null &&
  !Array.isArray(value) &&
  Object.entries(value).every(([name, member]) => Object.hasOwn(rules, name) && rules[name]?.(member));

const integer = (value: unknown): number | undefined =>
  Number.isSafeInteger(value) && (value as number) >= 0 ? (value as number) : undefined;

const text = (value: unknown): string | undefined => (typeof value === 'string' ? value : undefined);

/** Returns a member of a valid JSON object as it is written, because parsing it would round long numbers. */
export function memberText(json: string, name: string): string | undefined {
  let depth = 0;
  let start: number | undefined;
  let previous = '';
  for (const { 0: token, index } of json.matchAll(/"[^"\\]*(?:\\.[^"\\]*)*"|[{}[\]:,]/g)) {
    if (depth === 1 && token === ':' && previous === `"${name}"`) start = index + 1;
    if (depth === 1 && start !== undefined && (token === ',' || token === '}'))
      // The copy keeps the slice from holding the whole status, with its result, in memory.
      return readUtf8(textBytes(json.slice(start, index)));
    if (token === '{' || token === '[') depth++;
    if (token === '}' || token === ']') depth--;
    previous = token;
  }
  return undefined;
}

/** Returns undefined if the text is not JSON. */
export function parseJson(json: string): ReturnType<typeof JSON.parse> {
  try {
    return JSON.parse(json);
  } catch {
    return undefined;
  }
}
