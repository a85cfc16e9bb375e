/** The argument and the output formats that the `odradek queues` commands share. */

import type { Argv } from 'yargs';
import { type Connection, withConnection } from '../connection.ts';
import { type CommonOptions, integer, NUMERIC } from '../options.ts';
import { contentMembers, utf8Text } from '../record-json.ts';

export interface QueueArguments extends CommonOptions {
  readonly queue: string;
}

export const named = (command: Argv<CommonOptions>) =>
  command.positional('queue', { type: 'string', demandOption: true, describe: 'Queue name' });

/** Connects and checks that the queue exists, so that a misspelled name does not look like an empty queue. */
export function withQueue(
  { bootstrap, queue }: QueueArguments,
  work: (connection: Connection) => Promise<void>,
): Promise<void> {
  return withConnection(bootstrap, async (connection) => {
    await connection.admin.describeTopics([queue]).catch((error: Error & { readonly code?: string }) => {
      if (error.code !== 'UNKNOWN_TOPIC_OR_PARTITION') throw error;
      throw new Error(`there is no queue "${queue}"; "odradek queues list" shows all queues`);
    });
    await work(connection);
  });
}

export const LIMIT = 50;
export const LIMIT_MAX = 1000;
export const limitOption = {
  ...NUMERIC,
  nargs: 1,
  coerce: integer('--limit', 1, LIMIT_MAX),
  describe: `Maximum number of entries to list (default: ${LIMIT})`,
} as const;

/** Formats a job as JSON, with its key, value and headers in the same form as in `odradek consume`. */
export const jobJson = ({
  key,
  value,
  headers,
  ...others
}: Parameters<typeof contentMembers>[0] & { readonly id: string }): string =>
  `${JSON.stringify(others).slice(0, -1)},${contentMembers({ key, value, headers })}}`;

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
