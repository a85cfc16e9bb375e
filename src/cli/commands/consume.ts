import { once } from 'node:events';
import type { Argv } from 'yargs';
import type { EndGoal } from '../../client/consumer/end-watch.ts';
import type { Consumer, DeserializationError, TopicDescription } from '../../client/node.ts';
import { asError } from '../../platform/as-error.ts';
import { type Connection, explainingTopic, withConnection } from '../connection.ts';
import { type BytesRecord, type ConsumeGoal, consumeRecords } from '../consume/consume-records.ts';
import type { CsvOutputOptions } from '../consume/csv-format.ts';
import { checkUnused, GroupProgress } from '../consume/group-progress.ts';
import { GREP_PLACES, type GrepPlace, recordFilter } from '../consume/record-filter.ts';
import { parseFormat, type RecordFormatter } from '../consume/record-format.ts';
import { RECORD_PARTS, type RecordPart, schemaDeserializer } from '../consume/schema-deserializer.ts';
import {
  checkOffset,
  type LogEnds,
  offsetsOf,
  type Place,
  parseEnd,
  parseStart,
  type Start,
  StartOnce,
} from '../consume/start-position.ts';
import { interruption } from '../interrupt.ts';
import { csvSeparatorOption, integer, oneText, optional } from '../options.ts';
import { note, noteOnce } from '../output.ts';
import { partitionsOf } from '../partitions-of.ts';
import { UsageError } from '../run.ts';
import { typedSchemas } from '../schema-values.ts';

interface Common {
  readonly bootstrap: string;
  readonly json: boolean;
}

interface ConsumeOptions extends Common, CsvOutputOptions {
  readonly topic: string;
  readonly group: string | undefined;
  readonly from: Start | undefined;
  readonly to: Place | undefined;
  readonly partition: number | undefined;
  readonly maxRecords: number | undefined;
  readonly exitAtEnd: boolean;
  readonly isolationLevel: (typeof ISOLATION_LEVELS)[number];
  readonly skipUnreadable: boolean;
  readonly format: string;
  readonly schemas: boolean;
  readonly schemasIn: RecordPart | undefined;
  readonly schemaContext: string | undefined;
  readonly grep: string | undefined;
  readonly grepIn: readonly GrepPlace[] | undefined;
}

/** The choices that are settled before the command begins to read. */
interface Reading extends LogEnds {
  readonly topic: string;
  readonly topicId: string;
  readonly group: string | undefined;
  /** The offset to begin at in each partition; undefined continues at the group's committed offsets. */
  readonly from: ReadonlyMap<number, number> | undefined;
  readonly signal: AbortSignal;
  readonly format: RecordFormatter;
}

type BytesConsumer = Consumer<Uint8Array, Uint8Array>;

const ISOLATION_LEVELS = ['read_uncommitted', 'read_committed'] as const;
const COMMIT_INTERVAL_MS = 1000;
const POLL_RECORDS_MAX = 2000;
const LEAVE_TIMEOUT_MS = 3000;

/** `odradek consume TOPIC`. */
export function consumeCommand(cli: Argv<Common>): Argv<Common> {
  return cli.command(
    'consume <topic>',
    'Print the records of a topic, one line each, until Ctrl-C',
    (command: Argv<Common>) =>
      command
        .positional('topic', { type: 'string', demandOption: true, describe: 'The topic to read' })
        .option('group', {
          type: 'string',
          nargs: 1,
          coerce: oneText('--group'),
          describe: 'Share the partitions with the other members of this group, and commit what was printed',
        })
        .option('from', {
          type: 'string',
          nargs: 1,
          coerce: optional('--from', parseStart),
          describe:
            'earliest, latest, committed, an offset, -N (the last N of each partition) or @TIME (ms or ISO 8601); the default is committed with a group (else earliest)',
        })
        .option('to', {
          type: 'string',
          nargs: 1,
          coerce: optional('--to', parseEnd),
          describe: 'Stop before this offset or @TIME, at the latest at the end that there was at the start',
        })
        .option('partition', {
          type: 'string',
          nargs: 1,
          coerce: integer('--partition', 0),
          describe: 'Read this partition alone',
        })
        .option('max-records', {
          alias: 'max',
          type: 'string',
          nargs: 1,
          coerce: integer('--max-records', 1),
          describe: 'Stop after so many records; a group hears of that, and not of "| head"',
        })
        .option('exit-at-end', {
          type: 'boolean',
          default: false,
          describe:
            'Stop at the end offsets that the partitions had at the start (--to latest); with --group once the group has committed them, so it waits for as long as another member does not commit',
        })
        .option('isolation-level', {
          choices: ISOLATION_LEVELS,
          nargs: 1,
          default: 'read_uncommitted' as const,
          describe:
            'read_committed leaves out aborted transactions, and ends the log before the first open one',
        })
        .option('skip-unreadable', {
          type: 'boolean',
          default: false,
          describe: 'Report records and batches that cannot be decoded on standard error, and go on',
        })
        .option('format', {
          type: 'string',
          nargs: 1,
          default: 'value',
          coerce: checkedFormat,
          describe:
            'value, json (all there is; also --json), csv, or tokens: %t topic, %p partition, %o offset, %k key, %v value, %h headers, %T timestamp, %K %S lengths, \\n \\t \\xNN',
        })
        .option('schemas', {
          type: 'boolean',
          default: false,
          describe: 'Show keys and values that have a schema in the registry as JSON',
        })
        .option('schemas-in', {
          choices: RECORD_PARTS,
          nargs: 1,
          describe: 'With --schemas: decode only keys, or only values',
        })
        .option('schema-context', {
          type: 'string',
          nargs: 1,
          coerce: oneText('--schema-context'),
          describe: 'With --schemas: the registry context of the schema ids, such as .team',
        })
        .option('times', {
          choices: ['iso', 'epoch'] as const,
          nargs: 1,
          default: 'iso' as const,
          describe: 'With --schemas: print Avro dates and times in ISO 8601, or as the count of their unit',
        })
        .option('columns', {
          type: 'string',
          nargs: 1,
          coerce: optional('--columns', (text) => text.split(',')),
          describe:
            'With --format csv: fields of the value and the tokens %t %p %o %T %k %v %h, separated by commas; the fields of the first value by default',
        })
        .option('csv-separator', { ...csvSeparatorOption, defaultDescription: ',' })
        .option('spreadsheet', {
          type: 'boolean',
          defaultDescription: 'true',
          describe:
            'With --format csv: put an apostrophe before what a spreadsheet would run or change; --no-spreadsheet prints exact cells',
        })
        .option('grep', {
          type: 'string',
          nargs: 1,
          coerce: oneText('--grep'),
          describe: 'Only records with this text, or /regular expression/i, in key, value or headers',
        })
        .option('grep-in', {
          choices: GREP_PLACES,
          array: true,
          nargs: 1,
          describe: 'Where --grep looks; may be repeated',
        })
        .example("$0 consume flights --from -10 --format '%p:%o %k %v\\n'", 'The last ten, then what comes')
        .example('$0 consume flights --from @2026-01-01 --to @2026-01-02 --json', 'A day')
        .example('$0 consume flights --partition 0 --from 10 --to 20', 'Offsets 10 to 19'),
    consume,
  );
}

/** Async, so that a wrong option rejects instead of throwing and is reported like any other usage error. */
async function consume(options: ConsumeOptions): Promise<void> {
  const { topic, group, grep } = options;
  check(options);
  const matches = grep === undefined ? undefined : recordFilter(grep, options.grepIn);
  await withConnection(options.bootstrap, (connection) =>
    explainingTopic(topic, async () => {
      const reading = await settle(connection, options);
      const recordsMax = options.maxRecords ?? Number.POSITIVE_INFINITY;
      const consumer = connection.client.consumer({
        ...(group !== undefined && { group }),
        ...(options.schemas && (await deserializers(options))),
        autoOffsetReset: 'earliest',
        isolationLevel: options.isolationLevel,
        onDeserializationError: (error) => onUnreadable(error, options.skipUnreadable),
        autoCommitIntervalMs: COMMIT_INTERVAL_MS,
        pollRecordsMax: matches ? POLL_RECORDS_MAX : Math.min(recordsMax, POLL_RECORDS_MAX),
      });
      const to = options.to ?? (options.exitAtEnd ? 'latest' : undefined);
      const end =
        to && endGoal(await offsetsOf(connection.admin, to, reading), reading, connection, consumer);
      const goal: ConsumeGoal = { recordsMax, end, ...(matches && { matches }) };
      await read(connection, consumer, reading, options.partition !== undefined, goal);
    }),
  );
}

function checkedFormat(given: unknown): string {
  const format = oneText('--format')(given) ?? 'value';
  if (format !== 'csv') parseFormat(format);
  return format;
}

const formatOf = ({ json, format }: ConsumeOptions): string => (json ? 'json' : format);

async function deserializers(options: ConsumeOptions) {
  const { bootstrap, schemaContext, schemasIn, times, grep } = options;
  const schemas = await typedSchemas(bootstrap, schemaContext);
  const of = (part: RecordPart) => schemaDeserializer(schemas, part, times, noteOnce());
  const usesKeys = formatOf(options) !== 'value' || grep !== undefined;
  return {
    ...(schemasIn !== 'value' && usesKeys && { key: of('key') }),
    ...(schemasIn !== 'key' && { value: of('value') }),
  };
}

function check(options: ConsumeOptions): void {
  const { group, from, to, grep, grepIn } = options;
  if (!options.schemas && (options.schemasIn ?? options.schemaContext) !== undefined)
    throw new UsageError('--schemas-in and --schema-context require --schemas');
  if (
    formatOf(options) !== 'csv' &&
    (options.columns ?? options.csvSeparator ?? options.spreadsheet) !== undefined
  )
    throw new UsageError('--columns, --csv-separator and --spreadsheet require --format csv');
  if (group === '') throw new UsageError('--group is empty');
  if (grep === '') throw new UsageError('--grep is empty');
  if (grepIn !== undefined && grep === undefined) throw new UsageError('--grep-in needs --grep');
  if (from === 'committed' && group === undefined)
    throw new UsageError('--from committed needs --group: only groups commit');
  const value = (place: Start | undefined, name: string) =>
    typeof place === 'object' ? (Object.entries(place).find(([key]) => key === name)?.[1] ?? -1) : -1;
  for (const name of ['offset', 'timestamp']) {
    if (value(to, name) >= 0 && value(from, name) >= value(to, name))
      throw new UsageError('--to is not behind --from: the range is empty');
  }
}

async function settle(connection: Connection, options: ConsumeOptions): Promise<Reading> {
  const { topic, group, isolationLevel } = options;
  const format =
    formatOf(options) === 'csv'
      ? (await import('../consume/csv-format.ts')).csvFormat(options, noteOnce())
      : parseFormat(formatOf(options));
  const { admin } = connection;
  const description = await describe(connection, topic);
  if (group !== undefined && options.partition !== undefined) await checkUnused(admin, group);
  const partitions = partitionsOf(description, options.partition);
  const ends: LogEnds = {
    starts: await admin.listOffsets(partitions, 'earliest'),
    ends: await admin.listOffsets(partitions, 'latest', { isolationLevel }),
  };
  const start = options.from ?? (group === undefined ? 'earliest' : 'committed');
  checkOffset(start, ends);
  const from = start === 'committed' ? undefined : await offsetsOf(admin, start, ends);
  return { ...ends, topic, topicId: description.topicId, group, from, signal: interruption(), format };
}

async function describe({ admin }: Connection, topic: string): Promise<TopicDescription> {
  const [description] = await admin.describeTopics([topic]);
  if (description === undefined) throw new Error(`no broker describes topic "${topic}"`);
  return description;
}

function endGoal(
  to: ReadonlyMap<number, number>,
  { starts, topic, topicId, group, from }: Reading,
  connection: Connection,
  consumer: BytesConsumer,
): EndGoal {
  const offsets: number[] = [];
  for (const { partition, offset: start } of starts) {
    const end = to.get(partition) ?? 0;
    offsets[partition] = end > start ? end : 0;
  }
  const progress = group && new GroupProgress(connection.admin, group, topic, note);
  return {
    offsets,
    check: async () => {
      if ((await describe(connection, topic)).topicId === topicId) return;
      throw new Error(`topic "${topic}" was deleted and made again while it was read: begin again`);
    },
    ...(progress && {
      committed: () => (from === undefined ? progress.committed() : progress.committedBeside(consumer)),
    }),
  };
}

async function read(
  connection: Connection,
  consumer: BytesConsumer,
  reading: Reading,
  onePartition: boolean,
  goal: ConsumeGoal,
): Promise<void> {
  const { topic, group, starts, signal } = reading;
  const start = new StartOnce(consumer, reading.from);
  if (group === undefined || onePartition) {
    await consumer.assign(starts);
    start.place(starts);
  } else {
    consumer.subscribe([topic], {
      onAssigned: async (partitions) => {
        // If the topic was deleted and made again, these offsets belong to other records, so it is read from
        // its start.
        if (reading.from === undefined) return;
        const { topicId } = await describe(connection, topic);
        if (topicId === reading.topicId) start.place(partitions);
      },
    });
  }
  const write = async (records: readonly BytesRecord[]) => {
    await writeOut(reading.format(records), signal);
    return !(signal.aborted && process.stdout.destroyed);
  };
  try {
    await consumeRecords(consumer, write, goal, signal);
    if (group !== undefined) await commitLast(consumer, group);
  } finally {
    await consumer.close({ timeoutMs: LEAVE_TIMEOUT_MS });
  }
}

/**
 * Makes the last commit. A failure of an earlier one is made up for by the next, but the user has to know
 * when the last one fails.
 */
async function commitLast(consumer: BytesConsumer, group: string): Promise<void> {
  try {
    await consumer.commitSync();
  } catch (error) {
    const reason = asError(error).message;
    throw new Error(`group "${group}" may not know how far this got, and read some records again: ${reason}`);
  }
}

function onUnreadable(error: DeserializationError, isSkipped: boolean): void {
  if (!isSkipped)
    throw new Error(`${error.message}; --skip-unreadable goes on behind it`, { cause: error.cause });
  note(`skipped: ${error.message}`);
}

/**
 * Writes a chunk and waits while the reader is behind. A reader that is gone aborts the signal, which ends
 * the wait.
 */
async function writeOut(chunk: Buffer, signal: AbortSignal): Promise<void> {
  if (process.stdout.write(chunk) || signal.aborted) return;
  try {
    await once(process.stdout, 'drain', { signal });
  } catch (error) {
    if (!signal.aborted) throw error;
  }
}
