/** Validates the options of jobs and schedules, and translates them to the headers of a delay topic. */

import { ClientError } from '../../../core/client/errors.ts';
import {
  check,
  checkedLater,
  integer,
  object,
  ofType,
  oneOf,
  type Rules,
  rule,
  shown,
  type TableStyle,
} from '../../../core/client/option-rules.ts';
import { string } from '../../../core/client/serde.ts';
import { utf8Bytes } from '../../../core/protocol/bytes/utf8.ts';
import type { RecordHeader, RecordInput } from '../../../core/protocol/records/record-batch-builder.ts';
import {
  DELAY_HEADER,
  DELAY_HEADER_PREFIX,
  DELAY_ID_BYTES_MAX,
  DELAY_MS_MAX,
  EVERY_MS,
  JOB_ID_HEADER,
} from '../../protocol/delay-headers.ts';
import { JOB_NAME_HEADER, TRACKING_HEADER, textBytes, trackingOf } from '../../protocol/job-tracking.ts';
import { POSTPONE_MS_MAX } from '../../protocol/messages/share-acknowledge.ts';
import { bullMqHint } from '../bullmq/bullmq-options.ts';
import { PRIORITIES } from '../names.ts';
import { attempts, backoff } from '../options.ts';
import type { FlowChild, FlowOptions } from '../tracking/flow-types.ts';
import type { JobChanges } from '../tracking/job-record-types.ts';
import type { JobPriority } from '../types.ts';
import type { Deduplication, JobOptions, QueueWriteOptions, ScheduleOptions } from './add-types.ts';

/** Header values by name. */
export type Instructions = Record<string, string>;

const RESERVED_PREFIX = 'odradek.';
const DEDUPLICATION_MS = 300_000;
const PRIORITY_MAX = 2 ** 31 - 1;

const CONTENT = { key: ofType('string'), priority: oneOf(...PRIORITIES), headers: checkedLater };
const priority = rule(
  `${PRIORITIES.map(shown).join(' or ')} or an integer from 0 to ${PRIORITY_MAX}`,
  (given: JobPriority | number) =>
    typeof given === 'number'
      ? Number.isInteger(given) && given >= 0 && given <= PRIORITY_MAX
      : PRIORITIES.includes(given),
);
const TRACKED_CONTENT = {
  ...CONTENT,
  priority,
  attempts,
  backoff,
  name: rule(
    'a string of at most 256 characters',
    (name: string) => typeof name === 'string' && name.length <= 256,
  ),
};
const JOB: Rules<JobOptions<JobPriority | number>> = {
  ...TRACKED_CONTENT,
  rerun: ofType('boolean'),
  deduplication: checkedLater,
  id: checkedLater,
  jobId: checkedLater,
  delayMs: checkedLater,
  at: checkedLater,
  replace: checkedLater,
  deduplicationMs: checkedLater,
};
const CHILD: Rules<FlowChild> = {
  ...TRACKED_CONTENT,
  jobId: checkedLater,
  onChildFailure: oneOf('fail', 'cancel', 'ignore'),
  delayAfterChildrenMs: integer(0, POSTPONE_MS_MAX),
  open: ofType('boolean'),
  inheritKey: ofType('boolean'),
  value: checkedLater,
  delayMs: checkedLater,
  at: checkedLater,
  queue: checkedLater,
  children: rule('an array of jobs', Array.isArray),
};
const { queue: _, ...ROOT } = CHILD;
const CHANGES: Rules<JobChanges<unknown>> = {
  value: checkedLater,
  delayMs: checkedLater,
  at: checkedLater,
  priority,
};
const WRITE: Rules<QueueWriteOptions> = { transaction: checkedLater, signal: checkedLater };
const TIMED = { ...WRITE, timeoutMs: checkedLater };

const STYLE: TableStyle = {
  // Jobs may inherit options from a shared object of defaults.
  namesIn(given) {
    const names: string[] = [];
    for (const name in given) if (given[name as never] !== undefined) names.push(name);
    return names;
  },
  unknown: bullMqHint,
};
const CALLS = {
  add: object({ ...JOB, ...TIMED }, STYLE),
  job: object({ ...JOB, value: checkedLater }, STYLE),
  schedule: object(
    {
      ...TRACKED_CONTENT,
      track: ofType('boolean'),
      cron: checkedLater,
      timeZone: checkedLater,
      everyMs: integer(EVERY_MS.min, EVERY_MS.max),
      skipIfUnfinished: ofType('boolean'),
      ...TIMED,
    },
    STYLE,
  ),
  flow: object({ ...ROOT, replace: checkedLater }, STYLE),
  child: object(CHILD, STYLE),
  children: object({ open: ofType('boolean'), signal: checkedLater, timeoutMs: checkedLater }, STYLE),
  update: object(CHANGES, STYLE),
  timed: object(TIMED, STYLE),
};

const DEDUPLICATION = object({ id: ofType('string'), ms: checkedLater }, { ...STYLE, required: ['id'] });

export const invalidJob = (message: string): ClientError =>
  new ClientError('INVALID_RECORD', `queue: ${message}`);

/** Rejects unknown options, because a job with a misspelt delay would run at once. */
export function checkOptions(what: keyof typeof CALLS, options: object): void {
  check('queue', CALLS[what], options, 'INVALID_RECORD');
}

/** The options whose names are also common in the data of a job. */
const DATA_FIELDS = ['id', 'key', 'jobId', 'priority'];
const VALUE_FIRST = "BullMQ's add(name, data, options) is add(data, { name, ...options }) here";

/**
 * Checks the options of `add` with a string, which may be the name of a BullMQ job that is followed by its data.
 * Returns a warning if they are valid, but just as likely to be data.
 */
export function checkOptionsAfterText(
  options: JobOptions,
  third: unknown,
  mayBeName: boolean,
  hasValueSerde: boolean,
): string | undefined {
  if (typeof third === 'object') throw invalidJob(`add has no third argument; ${VALUE_FIRST}`);
  const problem = CALLS.add(options, '');
  if (problem)
    throw invalidJob(
      `${problem}${problem.endsWith('?') ? '' : '.'} If these are not options: ${VALUE_FIRST}`,
    );
  if (options.name !== undefined && !hasValueSerde)
    throw invalidJob(
      `a string with the option name requires the queue option value: json(). If these are not options: ${VALUE_FIRST}`,
    );
  const names = Object.keys(options);
  if (options.id !== undefined && names.length === 1)
    return `add(text, { id }) adds the text as the job's value, and deduplicates it by the id; if that is intended, write deduplication: { id }. ${VALUE_FIRST}`;
  return mayBeName && names.length > 0 && names.every((name) => DATA_FIELDS.includes(name))
    ? `add(text, { ${names.join(', ')} }) adds the text as the job's value, and the object as its options; if that is intended, give the queue the option value: json(). ${VALUE_FIRST}`
    : undefined;
}

/** Returns the key of an id in the delay topic. */
export function delayKey(id: string, prefix = ''): string {
  const bytesMax = DELAY_ID_BYTES_MAX - prefix.length;
  if (typeof id !== 'string' || id === '')
    throw invalidJob(`id must be a non-empty string, not ${shown(id)}`);
  if (utf8Bytes(id) > bytesMax)
    throw invalidJob(`id may have at most ${bytesMax} bytes, not ${utf8Bytes(id)}`);
  return prefix + id;
}

export function checkValue(value: unknown): void {
  if (value === undefined) throw invalidJob('a job requires a value; use null for a job without data');
}

/** Validates an id that is looked up. */
export const lookupId = (id: string): string => delayKey(id);

/** Validates the `jobId` of a new job. */
export function trackedId(jobId: string): string {
  if (typeof jobId !== 'string' || jobId === '')
    throw invalidJob(`jobId must be a non-empty string, not ${shown(jobId)}`);
  // UTF-8 would replace the character, so the stored id would differ from the one that the caller follows.
  if (/\p{Surrogate}/u.test(jobId))
    throw invalidJob(`jobId must be valid Unicode, but ${shown(jobId)} has half of a surrogate pair`);
  if (delayKey(jobId).startsWith(RESERVED_PREFIX))
    throw invalidJob(`ids that start with "${RESERVED_PREFIX}" are reserved`);
  return jobId;
}

/** True for the id that a child in a flow gets by default. */
export const isChildToken = (id: string): boolean => /^[\w-]{22}-\d+(\.\d+)+$/.test(id);

/** True if the job has an option that only a tracked job can have. */
export const needsTracking = (job: JobOptions): boolean =>
  job.jobId !== undefined ||
  job.attempts !== undefined ||
  job.backoff !== undefined ||
  job.rerun === true ||
  typeof job.priority === 'number';

/** Rejects the combinations of options that a tracked job cannot have. */
export function checkTracked(job: JobOptions): void {
  if (deduplicationOf(job))
    throw invalidJob(
      'deduplication and id cannot be combined with jobId, attempts, backoff, a numeric priority or the queue option track',
    );
  if (job.replace && job.jobId === undefined) throw invalidJob('replace requires a jobId');
  if (job.rerun && (job.replace || job.jobId === undefined))
    throw invalidJob('rerun requires a jobId, and excludes replace');
}

/** Returns the topic of a job, and its numeric priority or -1. */
export function placeOf({ priority = 'normal', key }: JobOptions<JobPriority | number>): {
  role: JobPriority;
  priority: number;
} {
  if (typeof priority !== 'number') return { role: priority, priority: -1 };
  // Only a few of these jobs are in the queue at a time, so one that waits for its key would stop the others.
  if (key !== undefined) throw invalidJob('a job with a key cannot have a numeric priority');
  return { role: 'low', priority };
}

/** Returns the options that the record of a tracked job keeps, as JSON, or null if there are none. */
export function storedOptionsOf(job: JobOptions & FlowOptions): string | null {
  const { attempts: limit, backoff: given, onChildFailure, delayAfterChildrenMs } = job;
  if ((limit ?? given ?? onChildFailure ?? delayAfterChildrenMs) === undefined) return null;
  const own = given && {
    type: given.type,
    delayMs: given.delayMs,
    delayMsMax: given.delayMsMax,
    jitter: given.jitter,
  };
  return JSON.stringify({ attempts: limit, backoff: own, onChildFailure, delayAfterChildrenMs });
}

/** Returns the delay and the due time of a tracked job. Each is 0 unless it is set. */
export function timingOf({ delayMs, at }: JobOptions): { delayMs: number; dueAt: number } {
  if (at !== undefined && delayMs !== undefined) throw invalidJob('set either delayMs or at, not both');
  return {
    delayMs: delayMs === undefined ? 0 : Number(millis('delayMs', delayMs)),
    dueAt: at === undefined ? 0 : Number(millis('at', at?.valueOf(), 'a valid Date or a number')),
  };
}

/** Returns the deduplication of a job, whether it has the option or its deprecated form. */
export function deduplicationOf({
  deduplication,
  id,
  deduplicationMs,
}: JobOptions): Deduplication | undefined {
  if (deduplication === undefined) {
    if (id !== undefined) return { id, ms: deduplicationMs };
    if (deduplicationMs === undefined) return undefined;
    throw invalidJob('deduplicationMs requires an id; use deduplication: { id, ms }');
  }
  if (id !== undefined || deduplicationMs !== undefined)
    throw invalidJob(
      'deduplication cannot be combined with id or deduplicationMs, which are its deprecated form',
    );
  const problem = DEDUPLICATION(deduplication, 'deduplication');
  if (problem) throw invalidJob(problem);
  if (deduplication.ms !== undefined) millis('deduplication.ms', deduplication.ms);
  return deduplication;
}

/** Returns the instructions for the scheduler, or undefined if the job can go directly to its queue. */
export function jobInstructions(job: JobOptions): Instructions | undefined {
  const { delayMs, at, replace } = job;
  const deduplication = deduplicationOf(job);
  const id = deduplication?.id;
  if (id === undefined && replace) throw invalidJob('replace requires an id, in jobId or in deduplication');
  if (id === undefined && at === undefined && (delayMs === undefined || delayMs === 0)) return undefined;
  if (at !== undefined && delayMs !== undefined) throw invalidJob('set either delayMs or at, not both');
  const instructions: Instructions = {};
  if (at === undefined) instructions[DELAY_HEADER.ms] = millis('delayMs', delayMs ?? 0);
  else instructions[DELAY_HEADER.until] = millis('at', at?.valueOf(), 'a valid Date or a number');
  if (id === undefined) return instructions;
  if (delayKey(id).startsWith(RESERVED_PREFIX))
    throw invalidJob(`ids that start with "${RESERVED_PREFIX}" are reserved`);
  instructions[DELAY_HEADER.dedupMs] = millis('deduplicationMs', deduplication?.ms ?? DEDUPLICATION_MS);
  if (replace) instructions[DELAY_HEADER.replace] = 'true';
  return instructions;
}

/** Returns the instructions for a schedule. The broker validates the expression and the time zone. */
export function scheduleInstructions(id: string, options: ScheduleOptions): Instructions {
  const { cron, timeZone = 'UTC', everyMs, skipIfUnfinished } = options;
  const common: Instructions = { [JOB_ID_HEADER]: id };
  if (skipIfUnfinished) common[DELAY_HEADER.skip] = 'true';
  if (options.track ?? needsTracking(options)) {
    const { priority } = placeOf(options);
    const stored = JSON.parse(storedOptionsOf(options) ?? '{}');
    common[DELAY_HEADER.track] = JSON.stringify(priority < 0 ? stored : { ...stored, priority });
  } else if (needsTracking(options))
    throw invalidJob('attempts, backoff and a numeric priority cannot be combined with track: false');
  if (everyMs !== undefined) {
    if (cron !== undefined || options.timeZone !== undefined)
      throw invalidJob('set either everyMs, or cron and timeZone');
    return { [DELAY_HEADER.everyMs]: String(everyMs), ...common };
  }
  if (typeof cron !== 'string')
    throw invalidJob(`cron must be a string such as '0 9 * * *', not ${shown(cron)}; or set everyMs`);
  if (typeof timeZone !== 'string')
    throw invalidJob(`timeZone must be a string such as 'Europe/Berlin', not ${shown(timeZone)}`);
  return { [DELAY_HEADER.cron]: cron, [DELAY_HEADER.timeZone]: timeZone, ...common };
}

/** Rejects headers that the scheduler would read as instructions. */
export function checkHeaders(headers: readonly RecordHeader[]): void {
  if (headers.some(({ key }) => key.startsWith(DELAY_HEADER_PREFIX)))
    throw invalidJob(`headers that start with "${DELAY_HEADER_PREFIX}" are reserved; use the job's options`);
}

/** Removes the tracking of another job, whose headers a handler may have passed on. The new job would be skipped. */
export const withoutTracking = (headers: readonly RecordHeader[]): readonly RecordHeader[] =>
  headers.length > 0 && trackingOf(headers)
    ? headers.filter(({ key }) => key !== TRACKING_HEADER && key !== JOB_ID_HEADER)
    : headers;

/** Sets the header with a job's name. A handler may have copied another job's headers, including its name. */
export const withName = (
  headers: readonly RecordHeader[],
  name: string | undefined,
): readonly RecordHeader[] =>
  name === undefined
    ? headers
    : [
        ...headers.filter(({ key }) => key !== JOB_NAME_HEADER),
        { key: JOB_NAME_HEADER, value: textBytes(name) },
      ];

/** Returns a job's value and headers in the delay topic. The `target` is omitted for the queue's main topic. */
export function delayedContent(
  job: Omit<RecordInput, 'timestamp'>,
  instructions: Instructions,
  target: string | undefined,
): { value: Uint8Array; headers: RecordHeader[] } {
  const headers = [...(job.headers ?? [])];
  const put = (key: string, text: string) => headers.push({ key, value: string.serialize(text, '') });
  for (const header in instructions) put(header, instructions[header] as string);
  if (target !== undefined) put(DELAY_HEADER.target, target);
  if (job.key) headers.push({ key: DELAY_HEADER.key, value: job.key });
  if (job.value === null) put(DELAY_HEADER.nullValue, 'true');
  return { value: job.value ?? new Uint8Array(0), headers };
}

/** Fractions are rounded up, so that no job is early. */
function millis(name: string, value: number, type = 'a number'): string {
  if (typeof value === 'number' && value >= 0 && value <= DELAY_MS_MAX) return String(Math.ceil(value));
  throw invalidJob(`${name} must be ${type} of milliseconds from 0 to ${DELAY_MS_MAX}, not ${shown(value)}`);
}
