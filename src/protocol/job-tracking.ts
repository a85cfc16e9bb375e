/** The names, headers and records of tracked jobs, which clients and nodes share. */

import { PartsReader } from './message-parts.ts';
import { type JobCommand, type JobCommandInput, jobCommand } from './messages/update-jobs.ts';
import { packArrays, readMsgpack } from './msgpack.ts';
import type { RecordHeader } from './record-batch-builder.ts';
import { compile } from './schema-compiler.ts';
import { readUtf8, utf8Bytes, writeUtf8 } from './utf8.ts';

/** Marks a record in a queue as a tracked job. */
export const TRACKING_HEADER = 'odradek.job.tracking';
/** The keys of a status topic that start with this hold the commands of transactions. */
export const COMMAND_KEY_PREFIX = 'odradek.command:';
/** The protocol version whose fields a stored command has. */
const STORED_VERSION = 15;

/** The content of `TRACKING_HEADER`. Its text is these fields in order, separated by spaces. */
export interface Tracking {
  /** The queue whose status topic tracks the job. In a flow, that is the queue of the root. */
  readonly owner: string;
  /** The start of that topic's id. A topic with another id has never seen the job. */
  readonly incarnation: string;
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
export const trackedDelayKey = (token: string): string => `odradek.job:${token}`;

export const trackingText = ({ owner, incarnation, token, children, wasDead }: Tracking): string =>
  `${owner} ${incarnation} ${token} ${children} ${wasDead ? 'dead' : 'new'}`;

/** Returns undefined for invalid text, because any producer can write the header. */
export function parseTracking(text: string): Tracking | undefined {
  const match = /^([\w.-]{1,200}) (\S{1,36}) ([\w.-]{1,256}) (\d{1,5}) (dead|new)$/.exec(text);
  if (!match) return undefined;
  const [, owner = '', incarnation = '', token = '', children, origin] = match;
  return { owner, incarnation, token, children: Number(children), wasDead: origin === 'dead' };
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

/** Returns the record with which a transaction runs a command when it commits. `name` must be unique. */
export const commandRecord = (
  name: string,
  command: JobCommandInput,
): { key: Uint8Array; value: Uint8Array } => ({
  key: textBytes(COMMAND_KEY_PREFIX + name),
  value: packArrays([commandCodec.encode(command, [], STORED_VERSION)], 0),
});

/** @throws Error if the value is not a command */
export const decodeCommand = (value: Uint8Array): JobCommand =>
  commandCodec.decode((readMsgpack(value) as unknown[])[0], new PartsReader([])) as JobCommand;
