/** Finds the calls that manage jobs: in the requests of both job APIs, and in the records that clients produce. */

import type { TopicImage } from '../../core/cluster/metadata/image.ts';
import type { AnyApi, RequestOf, ResponseOf } from '../../core/protocol/api.ts';
import { readUtf8 } from '../../core/protocol/bytes/utf8.ts';
import type { Decompressor } from '../../core/protocol/codecs/decompression.ts';
import { readBatchHeader } from '../../core/protocol/records/record-batch.ts';
import { RecordCursor } from '../../core/protocol/records/record-cursor.ts';
import type { Complete } from '../../core/protocol/schema.ts';
import { SCHEMAS_TOPIC } from '../../core/protocol/topics/internal-topics.ts';
import { outcomeOf } from '../../core/server/apis/logging/administrative-changes.ts';
import type { DataChange } from '../../core/server/apis/logging/audit.ts';
import type { Auditor } from '../../core/server/apis/serves.ts';
import { parseJson } from '../jobs/job-format.ts';
import { DELAY_HEADER, SCHEDULE_PREFIX } from '../protocol/delay-headers.ts';
import { JOB_COMMAND_NAMES, jobCallActionOf, jobCommandActionOf } from '../protocol/job-actions.ts';
import type { NewJob } from '../protocol/job-calls.ts';
import { COMMAND_KEY_PREFIX, commandIn } from '../protocol/job-tracking.ts';
import {
  type CallBatch,
  type EncodedCall,
  FAILURE_MARK,
  RunJobCalls,
} from '../protocol/messages/job-calls.ts';
import { JOB_COMMAND, JOB_VERDICT, type JobCommand, UpdateJobs } from '../protocol/messages/update-jobs.ts';

const CALLS_DESCRIBED_MAX = 10;
/** The call of an addition that may take the place of another job. */
const REPLACE = 'replace';
/** Spares nearly every addition a second parse. An escape sequence could spell the option too. */
const MENTIONS_REPLACING = /replaces(?!":false)|\\u00[67]/;
const KEY_BYTES_MAX = 300;
/** Any other argument that is not a number or a flag may hold the data of a job. */
const LOGGED_ARGUMENTS: ReadonlySet<string> = new Set(['id', 'jobId', 'list', 'state', 'cron', 'settings']);

/** The managing calls of one request to one topic. Those with the same name share a line. */
export class JobChanges {
  readonly #topic: string;
  readonly #calls = new Map<string, { count: number; readonly details: (() => object)[] }>();

  constructor(topic: string) {
    this.#topic = topic;
  }

  get isEmpty(): boolean {
    return this.#calls.size === 0;
  }

  add(call: string, detail: () => object): void {
    const known = this.#calls.get(call) ?? { count: 0, details: [] };
    if (known.count++ < CALLS_DESCRIBED_MAX) known.details.push(detail);
    this.#calls.set(call, known);
  }

  addCommand(command: JobCommand, removed?: number): void {
    const { type, id, text, delayMs } = command;
    const detail = type === JOB_COMMAND.clean ? { id, state: text, olderThanMs: delayMs, removed } : { id };
    this.add(mayReplace(command) ? REPLACE : (JOB_COMMAND_NAMES.get(type) ?? 'unknown'), () => detail);
  }

  /** Returns nothing if the request was rejected. */
  after(errorCode: number | undefined, transactionalId?: string): DataChange[] {
    const outcome = outcomeOf({ errorCode });
    if (outcome === undefined) return [];
    return Array.from(this.#calls, ([call, { count, details }]) => ({
      operation: 'write',
      resourceType: 'topic',
      resource: this.#topic,
      call,
      count,
      outcome,
      describe: () => ({ calls: details.map((detail) => detail()), transactionalId }),
    }));
  }
}

interface JobApi {
  manages(request: never): boolean;
  changesIn(request: never, response: never): DataChange[];
}

type Request<Api> = Complete<RequestOf<Api>>;
type Response<Api> = Partial<ResponseOf<Api>> & { readonly errorCode?: number };

/** Returns the deduplication ids whose jobs are to be replaced. `text` is the JSON of a claimable job, or of an `add`. */
function replacedIds(text: string): string[] {
  if (!MENTIONS_REPLACING.test(text)) return [];
  const parsed = Object(parseJson(text));
  const jobs: (Partial<NewJob> | null)[] = Array.isArray(parsed.jobs) ? parsed.jobs : [parsed];
  return jobs.flatMap((job) => (job?.deduplication?.replaces ? [job.deduplication.id] : []));
}

function mayReplace({ type, replace, rerun, jobs }: JobCommand): boolean {
  if (type === JOB_COMMAND.add) return replace || rerun;
  return (
    type === JOB_COMMAND.addClaimable &&
    jobs.some(({ value }) => value && replacedIds(lenient.decode(value)).length > 0)
  );
}

const isManagingCall = (call: EncodedCall): boolean =>
  call.name === 'add' ? replacedIds(call.args).length > 0 : jobCallActionOf(call) === 'manage';
const hasManagingCall = ({ calls }: CallBatch): boolean => calls.some(isManagingCall);
const isManagingCommand = (command: JobCommand): boolean =>
  jobCommandActionOf(command) === 'manage' || mayReplace(command);

/** The APIs whose requests hold calls with actions of their own. */
export const JOB_APIS: Readonly<Record<string, JobApi>> = {
  [RunJobCalls.name]: {
    manages: ({ batches }: Request<typeof RunJobCalls>) => batches.some(hasManagingCall),
    changesIn({ topic, batches }: Request<typeof RunJobCalls>, response: Response<typeof RunJobCalls>) {
      const changes = new JobChanges(topic);
      for (const [index, { calls }] of batches.entries())
        for (const [at, call] of calls.entries()) {
          const results = response.batches?.[index]?.results;
          // A call without a result has not run, and the client sends it again.
          if (!isManagingCall(call) || (results && results[at]?.startsWith(FAILURE_MARK) !== false)) continue;
          if (call.name === 'add')
            for (const id of replacedIds(call.args)) changes.add(REPLACE, () => ({ id }));
          else changes.add(call.name, () => argumentsOf(call));
        }
      return changes.after(response.errorCode);
    },
  },
  [UpdateJobs.name]: {
    manages: ({ commands }: Request<typeof UpdateJobs>) => commands.some(isManagingCommand),
    changesIn({ topic, commands }: Request<typeof UpdateJobs>, response: Response<typeof UpdateJobs>) {
      const changes = new JobChanges(topic);
      for (const [at, command] of commands.entries()) {
        const { errorCode, verdict, number } = response.results?.[at] ?? {};
        // An addition with `rerun` counts as ignored when its value has replaced that of a waiting job.
        if (errorCode || (verdict === JOB_VERDICT.ignored && !command.rerun) || verdict === JOB_VERDICT.busy)
          continue;
        if (isManagingCommand(command)) changes.addCommand(command, number);
      }
      return changes.after(response.errorCode);
    },
  },
};

/** Returns the auditor of one of the `JOB_APIS`. */
export function jobAuditorOf({ name }: AnyApi): Auditor {
  const { manages, changesIn } = JOB_APIS[name] as JobApi;
  return {
    event: 'changed',
    concerns: manages,
    report({ audit }, request, response, from) {
      for (const change of changesIn(request as never, response as never))
        audit.changedData(name, from, change);
    },
  };
}

const argumentsOf = ({ args }: EncodedCall): object =>
  Object.fromEntries(
    Object.entries(Object(parseJson(args))).filter(
      ([name, value]) =>
        LOGGED_ARGUMENTS.has(name) || typeof value === 'number' || typeof value === 'boolean',
    ),
  );

/** True for the topics in which a record can be an instruction rather than data. */
export const takesInstructions = ({ name, config }: TopicImage): boolean =>
  config.delay !== undefined ||
  config.jobs !== undefined ||
  name === SCHEMAS_TOPIC ||
  (name.endsWith('.removed') && name.startsWith('dlq.'));

/** Returns the managing calls that a batch for such a topic stands for. They keep no reference to the batch. */
export function changesInBatch(
  { name, config }: TopicImage,
  batch: Uint8Array,
  decompressor?: Decompressor,
): JobChanges {
  const changes = new JobChanges(name);
  try {
    const cursor = new RecordCursor(batch, readBatchHeader(batch), decompressor);
    while (cursor.next()) {
      if (config.delay) addDelayed(changes, cursor);
      else if (config.jobs) addStatusRecord(changes, cursor);
      else if (name === SCHEMAS_TOPIC) addKeyed(changes, 'write', cursor);
      else addRemoval(changes, cursor);
    }
  } catch {
    // The log rejects a malformed batch. If it accepts this one, the write must not go unnoticed.
    changes.add('write', () => ({}));
  }
  return changes;
}

const lenient = new TextDecoder();
const keyOf = ({ bytes, keyStart, keyEnd }: RecordCursor): string =>
  lenient.decode(bytes.subarray(keyStart, Math.min(keyEnd, keyStart + KEY_BYTES_MAX)));

function addKeyed(changes: JobChanges, call: string, cursor: RecordCursor): void {
  const id = keyOf(cursor);
  changes.add(call, () => ({ id }));
}

function addDelayed(changes: JobChanges, cursor: RecordCursor): void {
  // The first byte spares nearly every delayed job the decoding of its key.
  const isSchedule =
    cursor.bytes[cursor.keyStart] === SCHEDULE_PREFIX.charCodeAt(0) &&
    keyOf(cursor).startsWith(SCHEDULE_PREFIX);
  if (isSchedule) addKeyed(changes, cursor.hasValue ? 'setSchedule' : 'removeSchedule', cursor);
  else if (!cursor.hasValue) addKeyed(changes, 'cancel', cursor);
  else if (cursor.hasKey && hasHeader(cursor, DELAY_HEADER.replace)) addKeyed(changes, REPLACE, cursor);
}

function hasHeader(cursor: RecordCursor, name: string): boolean {
  let isFound = false;
  cursor.readHeaders((start, end) => {
    isFound ||= end - start === name.length && readUtf8(cursor.bytes, start, end) === name;
  });
  return isFound;
}

/** A record that is not a command overwrites what the owner of the queue has stored. */
function addStatusRecord(changes: JobChanges, cursor: RecordCursor): void {
  const { bytes, valueStart, valueEnd } = cursor;
  const command =
    keyOf(cursor).startsWith(COMMAND_KEY_PREFIX) && commandIn(bytes.subarray(valueStart, valueEnd));
  if (!command) addKeyed(changes, 'write', cursor);
  else if (isManagingCommand(command)) changes.addCommand(command);
}

/** Only the client knows why it removes dead letters. Those of earlier releases do not say. */
function addRemoval(changes: JobChanges, cursor: RecordCursor): void {
  const stated: { reason?: string; letters?: number } = {};
  cursor.readHeaders((keyStart, keyEnd, valueStart, valueEnd) => {
    const name = readUtf8(cursor.bytes, keyStart, keyEnd);
    const value = valueStart < 0 ? '' : readUtf8(cursor.bytes, valueStart, valueEnd);
    if (name === 'odradek.removal') stated.reason = value;
    else if (name === 'odradek.removal.count') stated.letters = Number(value);
  });
  changes.add('removeDeadLetters', () => stated);
}
