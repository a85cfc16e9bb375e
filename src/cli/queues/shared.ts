/** The argument and the output formats that the `odradek queues` commands share. */

import type { Admin, JobRecord, Odradek } from '../../client/node.ts';
import { stringifyExact } from '../../core/client/exact-json.ts';
import { bytes } from '../../core/client/serde.ts';
import { EDITION } from '../../core/platform/editions.ts';
import { parseDuration } from '../../core/platform/time/duration.ts';
import { displayQueueName, parseQueueName } from '../../queues/client/bullmq/bullmq-names.ts';
import { type Connection, withConnection } from '../connection.ts';
import { type CommonOptions, commandEdition, int, parsed, required } from '../options.ts';
import { note } from '../output.ts';
import { queueWord } from '../queue-names.ts';
import { contentMembers, utf8Text } from '../record-json.ts';
import { UsageError } from '../run.ts';

export interface QueueArguments extends CommonOptions {
  readonly queue: string;
}

export const queueArgument = {
  ...required("Queue name, or BullMQ's name or prefix:name"),
  coerce: parseQueueName,
};

/** Connects and checks that the queue exists, so that a misspelled name does not look like an empty queue. */
export function withQueue(
  { bootstrap, queue }: QueueArguments,
  work: (connection: Connection) => Promise<void>,
): Promise<void> {
  return withConnection(bootstrap, async (connection) => {
    await connection.admin.describeTopics([queue]).catch((error: Error & { readonly code?: string }) => {
      if (error.code !== 'UNKNOWN_TOPIC_OR_PARTITION') throw error;
      throw new Error(
        `there is no queue "${displayQueueName(queue)}"; "odradek queues list" shows all queues`,
      );
    });
    await work(connection);
  });
}

/** Opens a queue with undecoded values and results, because the CLI does not know the application's serdes. */
export const rawQueue = (client: Odradek, name: string) =>
  client.queue(name, { value: bytes, result: bytes });

export function durationOf(name: string, text: string): number {
  const ms = parseDuration(text);
  if (ms !== undefined) return ms;
  throw new UsageError(`${name} must be a duration, such as 30s, 90m, 1h30m or 7d, not "${text}"`);
}

export const durationOption = (describe: string) =>
  parsed(`${describe}, such as 30s or 7d`, (given, name) => durationOf(name, given));

export const LIMIT = 50;
export const LIMIT_MAX = 1000;
export const limitOption = int(`Maximum number of entries to list (default: ${LIMIT})`, 1, LIMIT_MAX);

/** Formats a job as JSON, with its key, value and headers in the same form as in `odradek consume`. */
export const jobJson = ({
  key,
  value,
  headers,
  ...others
}: Parameters<typeof contentMembers>[0] & { readonly id: string }): string =>
  `${stringifyExact(others).slice(0, -1)},${contentMembers({ key, value, headers })}}`;

/** Returns the JSON of a value that the client has already decoded, such as a result or the value of a flow's child. */
export const asBytes = (value: unknown): Uint8Array | null =>
  value === undefined ? null : value instanceof Uint8Array ? value : Buffer.from(stringifyExact(value));

/** Formats a tracked job as JSON. Its content is left out if the job has none, or if the caller may not read it. */
export function recordJson({ key, value, headers = [], result, ...others }: JobRecord): string {
  const job = {
    ...others,
    ...(result !== undefined && {
      result: result instanceof Uint8Array ? { base64: Buffer.from(result).toString('base64') } : result,
    }),
  };
  if (value === undefined) return stringifyExact(job);
  return jobJson({
    ...job,
    key: typeof key === 'string' ? Buffer.from(key) : null,
    value: value === null ? null : asBytes(value),
    headers,
  });
}

const CELL_LENGTH_MAX = 60;

/** Shortens text for a table cell. `--json` prints it in full. */
export const excerpt = (text: string): string =>
  text.length > CELL_LENGTH_MAX ? `${text.slice(0, CELL_LENGTH_MAX - 3)}...` : text;

export const valueText = (value: Uint8Array | null): string | null =>
  value && excerpt(utf8Text(value) ?? `(${value.length} bytes)`);

/** Formats a timestamp, which in a record can be outside the range of `Date`. */
export const timeText = (ms: number): string => new Date(ms).toJSON()?.replace(/\.\d+Z$/, 'Z') ?? String(ms);

export function ageText(ms: number | null): string | null {
  if (ms === null) return null;
  const units = [
    ['d', 86_400_000],
    ['h', 3_600_000],
    ['min', 60_000],
  ] as const;
  const [unit, unitMs] = units.find(([, size]) => ms >= 2 * size) ?? ['s', 1000];
  return `${Math.floor(ms / unitMs)} ${unit}`;
}

/** Points to the jobs that BullMQ has added, which are in no topic that a list of records could show. */
export async function noteClaimable(admin: Admin, queue: string, states: readonly string[]): Promise<void> {
  if (commandEdition()) return;
  const { claimable = {} } = await admin.describeQueue(queue).catch(() => ({ claimable: {} }));
  for (const [state, count] of Object.entries<number>(claimable))
    if (count > 0 && states.includes(state))
      note(
        `BullMQ has added ${count} more (odradek queues tracked ${queueWord(queue)} --state ${state}); --edition ${EDITION} includes them`,
      );
}
