import { once } from 'node:events';
import type { Consumer, DeserializationError, TopicDescription } from '../../client/node.ts';
import { type LogEnds, type LogPosition, offsetsOf } from '../../core/client/admin/log-position.ts';
import type { EndGoal } from '../../core/client/consumer/end-watch.ts';
import type { JsonContext } from '../../core/client/json-options.ts';
import { asError } from '../../core/platform/as-error.ts';
import { withEdition } from '../../core/platform/editions.ts';
import { command } from '../command.ts';
import { type Connection, explainingTopic, withConnection } from '../connection.ts';
import { type BytesRecord, type ConsumeGoal, consumeRecords } from '../consume/consume-records.ts';
import type { CsvOutputOptions } from '../consume/csv-format.ts';
import { checkUnused, GroupProgress } from '../consume/group-progress.ts';
import { GREP_PARTS, type GrepPart, recordFilter } from '../consume/record-filter.ts';
import { parseFormat, type RecordFormatter } from '../consume/record-format.ts';
import { RECORD_PARTS, type RecordPart, schemaDeserializer } from '../consume/schema-deserializer.ts';
import { checkOffset, InitialSeek, parseEnd, parseStart, type Start } from '../consume/start-position.ts';
import { interruption } from '../interrupt.ts';
import {
  type CommonOptions,
  commandEdition,
  csvSeparatorOption,
  flag,
  int,
  oneText,
  optionalFlag,
  parsed,
  required,
  text,
} from '../options.ts';
import { note, noteOnce } from '../output.ts';
import { partitionsOf } from '../partitions-of.ts';
import { UsageError } from '../run.ts';
import { typedSchemas } from '../schema-values.ts';

interface ConsumeOptions extends CommonOptions, CsvOutputOptions {
  readonly topic: string;
  readonly group: string | undefined;
  readonly from: Start | undefined;
  readonly to: LogPosition | undefined;
  readonly partition: number | undefined;
  readonly maxRecords: number | undefined;
  readonly exitAtEnd: boolean;
  readonly isolationLevel: (typeof ISOLATION_LEVELS)[number] | undefined;
  readonly skipUnreadable: boolean;
  readonly format: string;
  readonly schemas: boolean;
  readonly schemasIn: RecordPart | undefined;
  readonly schemaContext: string | undefined;
  readonly grep: string | undefined;
  readonly grepIn: readonly GrepPart[] | undefined;
}

/** The settings and offsets that are resolved before consumption starts. */
interface ConsumePlan extends LogEnds {
  readonly topic: string;
  readonly topicId: string;
  readonly group: string | undefined;
  /** The start offset of each partition. If undefined, consumption resumes at the group's committed offsets. */
  readonly from: ReadonlyMap<number, number> | undefined;
  readonly signal: AbortSignal;
  readonly format: RecordFormatter;
}

type BytesConsumer = Consumer<Uint8Array, Uint8Array>;

const ISOLATION_LEVELS = ['read_uncommitted', 'read_committed'] as const;
const COMMIT_INTERVAL_MS = 1000;
const POLL_RECORDS_MAX = 2000;
const LEAVE_TIMEOUT_MS = 3000;

export const consumeCommand = command(
  'consume <topic>',
  'Print the records of a topic, one per line, until Ctrl-C',
  {
    parameters: {
      topic: required('The topic to read'),
      group: text('Join this consumer group and commit the offsets of printed records'),
      from: parsed(
        'Start at earliest, latest, committed, an offset, -N (the last N records of each partition) or @TIME (ms or ISO 8601). Default: committed with --group, otherwise earliest',
        parseStart,
      ),
      to: parsed(
        'Stop before this offset or @TIME, or at the current end offsets if those come first',
        parseEnd,
      ),
      partition: int('Read only this partition', 0),
      'max-records': {
        ...int(
          'Stop after this many records. With --group, exactly these records are committed, unlike with "| head"',
          1,
        ),
        alias: 'max',
      },
      'exit-at-end': flag(
        'Stop at the current end offsets (same as --to latest). With --group, also wait until the other members have committed those offsets',
      ),
      'isolation-level': {
        choices: ISOLATION_LEVELS,
        nargs: 1,
        defaultDescription: 'read_committed with an edition, else read_uncommitted',
        describe: 'read_committed skips aborted transactions and reads only up to the first open transaction',
      },
      'skip-unreadable': flag(
        'Skip records and batches that cannot be decoded, and report them on standard error',
      ),
      format: {
        type: 'string',
        nargs: 1,
        default: 'value',
        coerce: checkedFormat,
        describe:
          'Output format: value, json (all fields; same as --json), csv, or a format string with %t topic, %p partition, %o offset, %k key, %v value, %h headers, %T timestamp, %K %S lengths, \\n \\t \\xNN',
      },
      schemas: flag('Decode keys and values with their registry schemas and print them as JSON'),
      'schemas-in': {
        choices: RECORD_PARTS,
        nargs: 1,
        describe: 'With --schemas: decode only keys, or only values',
      },
      'schema-context': text('With --schemas: the registry context of the schema ids, such as .team'),
      times: {
        choices: ['iso', 'epoch'] as const,
        nargs: 1,
        default: 'iso' as const,
        describe: 'With --schemas: print Avro dates and times in ISO 8601 or as the stored integer',
      },
      columns: parsed(
        'With --format csv: comma-separated value fields and tokens (%t %p %o %T %k %v %h). Default: the fields of the first value',
        (text) => text.split(','),
      ),
      'csv-separator': { ...csvSeparatorOption, defaultDescription: ',' },
      spreadsheet: {
        ...optionalFlag(
          'With --format csv: add an apostrophe to cells that a spreadsheet would evaluate or alter; --no-spreadsheet prints cells unchanged',
        ),
        defaultDescription: 'true',
      },
      grep: text(
        'Print only records whose key, value or headers match this text or /regular expression/i. If a path such as /api/img can be either, a line on stderr says how it was read',
      ),
      'grep-in': {
        choices: GREP_PARTS,
        array: true,
        nargs: 1,
        describe: 'Part of the record that --grep searches; may be repeated',
      },
    },
    examples: {
      'Print the last ten records of each partition, then follow new records':
        "$0 consume flights --from -10 --format '%p:%o %k %v\\n'",
      'Print the records of one day': '$0 consume flights --from @2026-01-01 --to @2026-01-02 --json',
      'Print offsets 10 to 19': '$0 consume flights --partition 0 --from 10 --to 20',
    },
    run: consume,
  },
);

/**
 * Runs `consume`. It is async so that an invalid option rejects the promise, which is reported as a usage
 * error.
 */
async function consume(given: ConsumeOptions): Promise<void> {
  const options = withEdition(commandEdition(), 'consumer', given);
  const { topic, group, grep } = options;
  check(options);
  const matches = grep === undefined ? undefined : recordFilter(grep, note, options.grepIn);
  await withConnection(options.bootstrap, (connection) =>
    explainingTopic(topic, async () => {
      const plan = await planConsume(connection, options);
      const recordsMax = options.maxRecords ?? Number.POSITIVE_INFINITY;
      const consumer = connection.client.consumer({
        ...(group !== undefined && { group }),
        ...(options.schemas && (await deserializers(options, connection.client.internalCluster().runtime))),
        autoOffsetReset: 'earliest',
        ...(options.isolationLevel && { isolationLevel: options.isolationLevel }),
        // A script needs an exit status, not a wait for the registry or the password.
        autoRecover: false,
        onDeserializationError: (error) => onUnreadable(error, options.skipUnreadable),
        autoCommitIntervalMs: COMMIT_INTERVAL_MS,
        pollRecordsMax: matches ? POLL_RECORDS_MAX : Math.min(recordsMax, POLL_RECORDS_MAX),
      });
      const to = options.to ?? (options.exitAtEnd ? 'latest' : undefined);
      const end = to && endGoal(await offsetsOf(connection.admin, to, plan), plan, connection, consumer);
      const goal: ConsumeGoal = { recordsMax, end, ...(matches && { matches }) };
      await read(connection, consumer, plan, options.partition !== undefined, goal);
    }),
  );
}

function checkedFormat(given: unknown): string {
  const format = oneText('--format')(given) ?? 'value';
  if (format !== 'csv') parseFormat(format);
  return format;
}

const formatOf = ({ json, format }: ConsumeOptions): string => (json ? 'json' : format);

async function deserializers(options: ConsumeOptions, client: JsonContext) {
  const { bootstrap, schemaContext, schemasIn, times, grep } = options;
  const schemas = await typedSchemas(bootstrap, schemaContext, client);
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
  if (grepIn !== undefined && grep === undefined) throw new UsageError('--grep-in requires --grep');
  if (from === 'committed' && group === undefined) throw new UsageError('--from committed requires --group');
  const value = (position: Start | undefined, name: string) =>
    typeof position === 'object' ? (Object.entries(position).find(([key]) => key === name)?.[1] ?? -1) : -1;
  for (const name of ['offset', 'timestamp']) {
    if (value(to, name) >= 0 && value(from, name) >= value(to, name))
      throw new UsageError('--to must be after --from: the range is empty');
  }
}

async function planConsume(connection: Connection, options: ConsumeOptions): Promise<ConsumePlan> {
  const { topic, group, isolationLevel = 'read_uncommitted' } = options;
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
  const [description] = await admin.describeTopics([topic], { isForUse: true, purpose: 'toRead' });
  if (description === undefined) throw new Error(`the cluster returned no metadata for topic "${topic}"`);
  return description;
}

function endGoal(
  to: ReadonlyMap<number, number>,
  { starts, topic, topicId, group, from }: ConsumePlan,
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
      throw new Error(
        `topic "${topic}" was deleted and recreated while it was being read; run the command again`,
      );
    },
    ...(progress && {
      committed: () => (from === undefined ? progress.committed() : progress.committedOnceStable(consumer)),
    }),
  };
}

async function read(
  connection: Connection,
  consumer: BytesConsumer,
  plan: ConsumePlan,
  onePartition: boolean,
  goal: ConsumeGoal,
): Promise<void> {
  const { topic, group, starts, signal } = plan;
  const start = new InitialSeek(consumer, plan.from);
  if (group === undefined || onePartition) {
    await consumer.assign(starts);
    start.apply(starts);
  } else {
    consumer.subscribe([topic], {
      onAssigned: async (partitions) => {
        // Seek to the `--from` offsets only if the topic id is unchanged. If the topic was deleted and
        // recreated, those offsets refer to the old topic, and the new one is read from the beginning.
        if (plan.from === undefined) return;
        const { topicId } = await describe(connection, topic);
        if (topicId === plan.topicId) start.apply(partitions);
      },
    });
  }
  const write = async (records: readonly BytesRecord[]) => {
    await writeOut(plan.format(records), signal);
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
 * Commits the final offsets. Unlike a failed periodic commit, a failure here is reported, because no later
 * commit follows.
 */
async function commitLast(consumer: BytesConsumer, group: string): Promise<void> {
  try {
    await consumer.commitSync();
  } catch (error) {
    const reason = asError(error).message;
    throw new Error(
      `the final commit for group "${group}" failed, so some records may be consumed again: ${reason}`,
    );
  }
}

function onUnreadable(error: DeserializationError, isSkipped: boolean): void {
  if (!isSkipped)
    throw new Error(`${error.message}; use --skip-unreadable to skip it`, { cause: error.cause });
  note(`skipped: ${error.message}`);
}

/** Writes a chunk to standard output, respecting backpressure. If the pipe closes, `signal` aborts the wait. */
async function writeOut(chunk: Buffer, signal: AbortSignal): Promise<void> {
  if (process.stdout.write(chunk) || signal.aborted) return;
  try {
    await once(process.stdout, 'drain', { signal });
  } catch (error) {
    if (!signal.aborted) throw error;
  }
}
