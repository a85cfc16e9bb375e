/** Parses an outbox message. Any database role can write one, so nothing in it is trusted. */

import { string } from '../../core/client/serde.ts';
import { asError } from '../../core/platform/as-error.ts';
import type { JobOptions } from '../../queues/client/adding/add-types.ts';
import {
  checkOptions,
  checkTracked,
  jobInstructions,
  needsTracking,
  placeOf,
  timingOf,
  trackedId,
} from '../../queues/client/adding/job-options.ts';
import type { NewJob } from '../../queues/protocol/job-calls.ts';
import { bytesOfBase64 } from '../../values/base64.ts';
import { ValueError } from '../../values/errors.ts';
import { excerpt, parseJson, printJson } from '../../values/json.ts';
import { isNumeric } from '../../values/numbers.ts';
import { TimeValue } from '../../values/times.ts';
import { type Fields, isFields, type Value } from '../../values/value.ts';
import { bullMqJobOf } from './bullmq-job.ts';

export const DEFAULT_PREFIX = 'odradek';
export const DESTINATION_CHOICE = `outbox: the edition requires table, such as odradek.outbox, in the application and in its source. To use the write-ahead log instead, whose messages are lost with the replication slot, set prefix to ${DEFAULT_PREFIX}`;
export const PREFIX_PATTERN = /^[\w.-]{1,100}$/;
/** Some drivers would take other characters for placeholders. The length leaves room for the names of indexes. */
export const TABLE_PATTERN = /^(\w{1,63}\.)?\w{1,50}$/;
export const TABLE_RULE =
  'use TABLE or SCHEMA.TABLE, with at most 50 letters, digits and underscores in TABLE';

export const MESSAGE_BYTES_MAX = 16 * 2 ** 20;
const CONTENT_FIELDS = ['key', 'value', 'valueBase64', 'headers'];
/** The compiler reports a job option that is missing here. `deduplication` is written as `id` and `deduplicationMs`. */
const JOB_FIELDS = Object.keys({
  id: true,
  jobId: true,
  priority: true,
  delayMs: true,
  at: true,
  replace: true,
  deduplicationMs: true,
  name: true,
  attempts: true,
  backoff: true,
  rerun: true,
} satisfies Record<Exclude<keyof JobOptions, 'key' | 'headers' | 'deduplication'>, true>);
/** Every release rejects a field that it does not know, so no source takes such a message for a plain job. */
const BULLMQ_FIELDS = ['queue', 'bullmq', 'value', 'headers'];
/** Queues and delay topics act on these headers, which could otherwise select another target. */
const RESERVED_HEADER = /^(odradek\.|__dlq\.errors\.)/;

type Headers = (readonly [string, string | null])[];

export type Message =
  | {
      readonly topic: string;
      readonly key: string | null;
      readonly value: Uint8Array | null;
      readonly headers: Headers;
    }
  | JobMessage;

export type JobMessage =
  | {
      readonly queue: string;
      readonly value: Uint8Array | null;
      readonly options: JobOptions;
      readonly receipt: string | undefined;
    }
  | { readonly queue: string; readonly job: NewJob };

/** Quotes a name that matches `TABLE_PATTERN`. It always has a schema, so that `search_path` cannot redirect it. */
export const qualifiedName = (table: string): string =>
  `"${(table.includes('.') ? table : `public.${table}`).replace('.', '"."')}"`;

/** @throws ValueError */
export function parseMessage(content: Uint8Array): Message {
  if (content.length > MESSAGE_BYTES_MAX)
    throw new ValueError('', `a message may have at most ${MESSAGE_BYTES_MAX} bytes`);
  const fields = parseJson(checked(() => string.deserialize(content, '')));
  if (!isFields(fields) || fields.has('topic') === fields.has('queue'))
    throw new ValueError('', 'a message must be a JSON object with either topic or queue');
  const known = fields.has('topic')
    ? ['topic', ...CONTENT_FIELDS]
    : fields.has('bullmq')
      ? BULLMQ_FIELDS
      : ['queue', ...CONTENT_FIELDS, ...JOB_FIELDS, 'receipt'];
  for (const name of fields.keys())
    if (!known.includes(name))
      throw new ValueError('', `${excerpt(name)} is not one of the fields ${known.join(', ')}`);
  const target = fields.get('topic') ?? fields.get('queue');
  if (typeof target !== 'string' || target === '')
    throw new ValueError('', 'the topic or queue must be a name');
  const key = textOf('key', fields.get('key'));
  const value = contentOf(fields);
  const headers = headersOf(fields.get('headers') ?? new Map());
  if (fields.has('topic')) return { topic: target, key, value, headers };
  if (fields.has('bullmq')) {
    const data = value ? string.deserialize(value, '') : 'null';
    return checked(() => bullMqJobOf(target, plain(fields.get('bullmq')), data, headers));
  }
  const receipt = textOf('receipt', fields.get('receipt')) ?? undefined;
  if (receipt !== undefined && !/^[\w-]{1,64}$/.test(receipt))
    throw new ValueError('receipt', 'expected 1 to 64 letters, digits, underscores and hyphens');
  const options = { ...jobOptionsOf(fields), key: key ?? undefined, headers };
  checked(() => checkJob(options, receipt !== undefined));
  return { queue: target, value, options, receipt };
}

const plain = (value: Value = null): unknown => JSON.parse(printJson(value));

function textOf(path: string, value: Value = null): string | null {
  if (isNumeric(value)) return String(value);
  if (value === null || (typeof value === 'string' && !/\p{Surrogate}/u.test(value))) return value;
  throw new ValueError(path, `expected a valid string or a number, not ${excerpt(value)}`);
}

function contentOf(fields: Fields): Uint8Array | null {
  const value = fields.get('value');
  const base64 = fields.get('valueBase64');
  if ((value === undefined) === (base64 === undefined))
    throw new ValueError('', 'a message requires either value, which may be null, or valueBase64');
  if (value !== undefined) return value === null ? null : string.serialize(printJson(value), '');
  // PostgreSQL's `encode` breaks lines.
  const bytes = typeof base64 === 'string' && checked(() => bytesOfBase64(base64.replaceAll('\n', '')));
  if (!bytes) throw new ValueError('valueBase64', 'expected base64');
  return bytes;
}

function headersOf(given: Value): Headers {
  if (!isFields(given)) throw new ValueError('headers', 'expected an object');
  return Array.from(given, ([name, value]) => {
    if (RESERVED_HEADER.test(name)) throw new ValueError('headers', `the name ${excerpt(name)} is reserved`);
    return [name, textOf('headers', value)];
  });
}

function jobOptionsOf(fields: Fields): JobOptions {
  const given: Record<string, unknown> = {};
  for (const name of JOB_FIELDS) {
    const value = fields.get(name) ?? null;
    if (value === null) continue;
    if (name === 'id' || name === 'jobId') given[name] = textOf(name, value);
    else if (name === 'at' && typeof value === 'string') given[name] = millisOf(value);
    else if (name === 'backoff') given[name] = plain(value);
    else given[name] = isNumeric(value) ? Number(String(value)) : value;
  }
  const options: JobOptions = given;
  if (typeof (options.replace ?? false) !== 'boolean')
    throw new ValueError('replace', 'expected true or false');
  if (options.jobId !== undefined && (options.id ?? options.deduplicationMs) !== undefined)
    throw new ValueError('jobId', 'it cannot be combined with id or deduplicationMs');
  return options;
}

/** Applies the rules of `queue.add`. */
function checkJob(options: JobOptions, hasReceipt: boolean): void {
  checkOptions('add', options);
  timingOf(options);
  placeOf(options);
  if (hasReceipt && options.id !== undefined)
    throw new TypeError('a job with a receipt is tracked, which excludes deduplication; use jobId');
  if (hasReceipt || needsTracking(options)) checkTracked(options);
  else jobInstructions(options);
  if (options.jobId !== undefined) trackedId(options.jobId);
}

function millisOf(text: string): number {
  const time = TimeValue.parse(text);
  if (time?.kind !== 'timestamp')
    throw new ValueError('at', `${excerpt(text)} is not an ISO 8601 time with a zone`);
  return Number(time.nanos / 1000n) / 1000;
}

function checked<T>(check: () => T): T {
  try {
    return check();
  } catch (cause) {
    throw new ValueError('', asError(cause).message, { cause });
  }
}
