/** The names, headers and records of tracked jobs, which clients and nodes share. */

import { readUtf8, utf8Bytes, writeUtf8 } from '../../core/protocol/bytes/utf8.ts';
import { PartsReader } from '../../core/protocol/encoding/message-parts.ts';
import { packArrays, readMsgpack } from '../../core/protocol/encoding/msgpack.ts';
import { compile } from '../../core/protocol/encoding/schema-compiler.ts';
import { FEATURE_LEVEL } from '../../core/protocol/feature-levels.ts';
import type { RecordHeader } from '../../core/protocol/records/record-batch-builder.ts';
import { type JobCommand, type JobCommandInput, jobCommand } from './messages/update-jobs.ts';

/** Marks a record in a queue as a tracked job. */
export const TRACKING_HEADER = 'odradek.job.tracking';
/** The name of a job that is not claimable. */
export const JOB_NAME_HEADER = 'odradek.job.name';
/** The stack traces of a claimable job's failed attempts, as a JSON array. */
export const STACKS_HEADER = 'bullmq.stacktrace';
/** The keys of a status topic that start with this hold the commands of transactions. */
export const COMMAND_KEY_PREFIX = 'odradek.command:';
/** The keys that start with this, and end with a token, hold the content of a job. The value is its options. */
export const CONTENT_KEY_PREFIX = 'odradek.job:';
/** The keys that start with this, and end with a token, hold a status that must not depend on the job's id. */
export const ASIDE_KEY_PREFIX = 'odradek.status:';

/** The record that a job becomes in its queue. */
export interface JobContent {
  readonly key: Uint8Array | null;
  readonly value: Uint8Array | null;
  readonly headers: readonly RecordHeader[];
}

/** The options that stay with a job. */
export interface StoredJobOptions {
  readonly attempts?: number | undefined;
  readonly backoff?:
    | {
        readonly type: 'fixed' | 'exponential';
        readonly delayMs: number;
        readonly delayMsMax?: number;
        readonly jitter?: number;
      }
    | undefined;
  readonly onChildFailure?: 'fail' | 'cancel' | 'ignore' | undefined;
  readonly delayAfterChildrenMs?: number | undefined;
  /** The schedule that has added the job. */
  readonly schedule?: string | undefined;
  /** True if the job is not added while another job of its schedule is unfinished. */
  readonly skipIfUnfinished?: boolean | undefined;
}

const CONTENT_HEADERS = { key: 'odradek.job.key', value: 'odradek.job.value' };

/** Returns the headers in which a status topic stores a job's content. */
export const contentHeaders = ({ key, value, headers }: JobContent): RecordHeader[] => [
  { key: CONTENT_HEADERS.key, value: key },
  { key: CONTENT_HEADERS.value, value },
  ...headers,
];

/** Reverses `contentHeaders`. Returns undefined for other headers. */
export function contentIn([key, value, ...headers]: readonly RecordHeader[]): JobContent | undefined {
  return key?.key === CONTENT_HEADERS.key && value?.key === CONTENT_HEADERS.value
    ? { key: key.value, value: value.value, headers }
    : undefined;
}

/**
 * The content of `TRACKING_HEADER`, which makes a record in a queue the *ticket* of a job. Its text is these fields in
 * order, separated by spaces. The turn follows the incarnation after a slash, so that workers of earlier releases
 * return it unchanged.
 */
export interface Tracking {
  /** The queue whose status topic tracks the job. In a flow, that is the queue of the root. */
  readonly owner: string;
  /** The start of that topic's id. A topic with another id has never seen the job. */
  readonly incarnation: string;
  /** Numbers the tickets of a job. It is 0 below the feature level of job records. */
  readonly turn: number;
  readonly token: string;
  /** The number of the job's children. */
  readonly children: number;
  /** True for a dead letter, and therefore for a job that was redriven. */
  readonly wasDead: boolean;
}

/** Returns the name of a queue's status topic. */
export const statusTopicOf = (queue: string): string => `${queue}.status`;

/** Returns the id of a child, which is also its token. */
export const childIdOf = (parentToken: string, index: number): string => `${parentToken}.${index}`;

/** Returns the key of a tracked job in its queue's delay topic. */
export const trackedDelayKey = ({ token, turn }: Pick<Tracking, 'token' | 'turn'>): string =>
  `odradek.job:${withTurn(token, turn)}`;

const withTurn = (text: string, turn: number): string => (turn === 0 ? text : `${text}/${turn}`);

export const trackingText = ({ owner, incarnation, turn, token, children, wasDead }: Tracking): string =>
  `${owner} ${withTurn(incarnation, turn)} ${token} ${children} ${wasDead ? 'dead' : 'new'}`;

/** Returns undefined for invalid text, because any producer can write the header. */
export function parseTracking(text: string): Tracking | undefined {
  const match = /^([\w.-]{1,200}) (\S{1,36}?)(?:\/(\d{1,15}))? ([\w.-]{1,256}) (\d{1,5}) (dead|new)$/.exec(
    text,
  );
  if (!match) return undefined;
  const [, owner = '', incarnation = '', turn = 0, token = '', children, origin] = match;
  return {
    owner,
    incarnation,
    turn: Number(turn),
    token,
    children: Number(children),
    wasDead: origin === 'dead',
  };
}

/** Returns the tracking of a record, or undefined if it is not a tracked job. */
export function trackingOf(headers: readonly RecordHeader[]): Tracking | undefined {
  const value = headers.length === 0 ? null : headers.findLast(({ key }) => key === TRACKING_HEADER)?.value;
  return value ? parseTracking(readUtf8(value)) : undefined;
}

export function textBytes(text: string): Uint8Array {
  const bytes = new Uint8Array(utf8Bytes(text));
  writeUtf8(bytes, 0, text);
  return bytes;
}

const commandCodec = compile(jobCommand, 'job command');

/**
 * Returns the record with which a transaction runs a command when it commits. `name` must be unique. `level` is the
 * protocol version whose fields the record has, so the cluster must have reached it.
 */
export const commandRecord = (
  name: string,
  command: JobCommandInput,
  level = FEATURE_LEVEL.trackedJobs,
): { key: Uint8Array; value: Uint8Array } => ({
  key: textBytes(COMMAND_KEY_PREFIX + name),
  value: packArrays([commandCodec.encode(command, [], level)], 0),
});

/** @throws Error if the value is not a command */
export const decodeCommand = (value: Uint8Array): JobCommand =>
  commandCodec.decode((readMsgpack(value) as unknown[])[0], new PartsReader([])) as JobCommand;

/** Like `decodeCommand`, but returns undefined if the value is not a command. Any producer may have written it. */
export function commandIn(value: Uint8Array): JobCommand | undefined {
  try {
    return decodeCommand(value);
  } catch {
    return undefined;
  }
}

/** Returns the key by which the jobs of a flow name a claimable job. The name of a queue has no colon. */
export const jobKeyOf = ({ queue, id }: { readonly queue: string; readonly id: string }): string =>
  `${queue}:${id}`;

export function parseJobKey(key: string): { queue: string; id: string } {
  const at = key.indexOf(':');
  return { queue: key.slice(0, at), id: key.slice(at + 1) };
}
