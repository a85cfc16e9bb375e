/** Validates and builds a job as BullMQ's `Queue.add` does, without that package. */

import {
  between,
  knownOptions,
  object,
  ofType,
  orNull,
  type Rule,
  rule,
} from '../../core/client/option-rules.ts';
import { utf8Bytes } from '../../core/protocol/bytes/utf8.ts';
import { newJobOf, numberOf } from '../../integrations/bullmq/jobs.ts';
import { queueNameOf } from '../../integrations/bullmq/names.ts';
import { trackedId } from '../../queues/client/adding/job-options.ts';
import type { NewJob } from '../../queues/protocol/job-calls.ts';
import type { BullMqJobOptions } from './bullmq-types.ts';

/** The limit of a job's data, and of its options, in a status topic with the default `max.message.bytes`. */
const BYTES_MAX = 4 * 2 ** 20;
const PRIORITY_MAX = 2 ** 21 - 1;

/** The field `bullmq` of a message. */
interface Envelope {
  readonly name: string;
  readonly prefix?: string;
  /** The time of the call. */
  readonly timestamp?: number;
  readonly opts?: BullMqJobOptions;
}

const isObject = (value: unknown): boolean =>
  typeof value === 'object' && value !== null && !Array.isArray(value);
const fields =
  (...args: Parameters<typeof knownOptions>): Rule =>
  (value, path) =>
    rule('an object', isObject)(value, path) ?? knownOptions(...args)(value, path);
const rejected = (reason: string): Rule => orNull((_, path) => `${path} ${reason}`);
const numeric = rule('a number', (value) => !isObject(value) && !Number.isNaN(numberOf(value)));
const numberOr =
  (other: Rule): Rule =>
  (value, path) =>
    (isObject(value) ? other : numeric)(value, path);
const keep = numberOr(fields({ age: numeric, count: numeric, limit: numeric }));
const scheduled = rejected('is not available through the outbox; use upsertJobScheduler');

/** BullMQ keeps the options that it does not know, so only these are checked. */
const OPTIONS = fields({
  parent: rejected('is not available through the outbox; add a job whose processor adds the flow'),
  repeat: scheduled,
  repeatJobKey: scheduled,
  prevMillis: scheduled,
  debounce: rejected('was removed from BullMQ; use deduplication'),
  // Such ids could collide with those that the queue generates.
  jobId: orNull(
    rule(
      'a string that is not an integer and has no colon',
      (id) =>
        typeof id === 'string' &&
        `${Number.parseInt(id, 10)}` !== id &&
        !id.startsWith('0:') &&
        [1, 3].includes(id.split(':').length),
    ),
  ),
  priority: rule(
    `an integer from 0 to ${PRIORITY_MAX}`,
    (n: number) => !n || (Number.isInteger(n) && n > 0 && n <= PRIORITY_MAX),
  ),
  timestamp: numeric,
  delay: numeric,
  attempts: numeric,
  keepLogs: numeric,
  sizeLimit: numeric,
  backoff: numberOr(
    fields({ type: ofType('string'), delay: numeric, jitter: between(0, 1, 'from 0 to 1') }, ['type']),
  ),
  removeOnComplete: keep,
  removeOnFail: keep,
  deduplication: orNull(
    fields(
      {
        id: rule(
          'valid Unicode of 1 to 1,024 bytes',
          (id: string) =>
            Boolean(id) && typeof id !== 'object' && utf8Bytes(`${id}`) <= 1024 && !/\p{Surrogate}/u.test(id),
        ),
        ttl: numeric,
      },
      ['id'],
    ),
  ),
});
const ENVELOPE = {
  name: rule(
    'a string of at most 1,024 characters',
    (name) => typeof name === 'string' && name.length <= 1024,
  ),
  prefix: ofType('string'),
  timestamp: numeric,
  opts: OPTIONS,
};

/**
 * Returns our name of the queue, and the job. Its `addedAt` is 0 if the message has no time.
 * @throws Error if BullMQ or the queue would reject the job
 */
export function bullMqJobOf(
  queueName: string,
  envelope: unknown,
  data: string,
  headers: readonly (readonly [string, string | null])[],
): { queue: string; job: NewJob } {
  const problem = object(ENVELOPE, { required: ['name'] })(envelope, 'bullmq');
  if (problem) throw new TypeError(problem);
  if (queueName.includes(':')) throw new TypeError('the name of a BullMQ queue cannot contain a colon');
  const { name, prefix, timestamp, opts: given = {} } = envelope as Envelope;
  const { jobId, backoff, sizeLimit } = given;
  const opts = {
    attempts: 0,
    ...given,
    backoff: typeof backoff === 'number' ? { type: 'fixed', delay: backoff } : backoff || undefined,
  };
  const json = { name, data, opts, timestamp: numberOf(given.timestamp || timestamp) ?? 0 };
  const job = newJobOf(json as Parameters<typeof newJobOf>[0], jobId ? trackedId(jobId) : undefined);
  for (const [key, value] of headers) {
    // A worker parses these headers.
    if (key.startsWith('bullmq.')) throw new TypeError('headers that start with "bullmq." are reserved');
    if (value !== null) job.headers?.push([key, value]);
  }
  if (sizeLimit && utf8Bytes(data) > sizeLimit)
    throw new RangeError(`the data of the job ${name} exceeds its sizeLimit of ${sizeLimit} bytes`);
  if (largestPartBytes(job) > BYTES_MAX)
    throw new RangeError(`the data and the options of a BullMQ job may each have at most ${BYTES_MAX} bytes`);
  return { queue: queueNameOf(queueName, prefix), job };
}

/** A queue limits the size of a job's value, and separately that of its headers. */
export const largestPartBytes = ({ value, headers = [] }: NewJob): number =>
  Math.max(utf8Bytes(value), utf8Bytes(headers.flat().join('')));
