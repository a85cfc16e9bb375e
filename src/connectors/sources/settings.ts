/** Defines and validates the configuration of a source. docs/reference/sources.md is generated from it. */

import * as z from 'zod';
import { asError } from '../../core/platform/as-error.ts';
import { withEdition } from '../../core/platform/editions.ts';
import { queueOf } from '../../integrations/bullmq/names.ts';
import { checkQueueName } from '../../queues/client/names.ts';
import {
  DEFAULT_PREFIX,
  DESTINATION_CHOICE,
  PREFIX_PATTERN,
  TABLE_PATTERN,
  TABLE_RULE,
} from '../outbox/message.ts';
import { passwordKeys } from '../postgres/password.ts';
import { checkedConfig, editionKey, endpointKeys, prepared } from '../runtime/config.ts';
import { DEFAULTS, type Defaults, IMPLIED_REVISION } from './defaults.ts';
import { SourceError } from './errors.ts';

const text = z.string().min(1);
const topic = z
  .string()
  .regex(/^[\w.-]{1,249}$/, 'use 1 to 249 letters, digits, dots, underscores and hyphens');
const format = z.enum(['debezium', 'rows']);
const unchangedToast = z.enum(['require', 'reread', 'placeholder']);
const onMigration = z.enum(['snapshot', 'stale']);

export const tableKeys = {
  table: text.describe(
    '`TABLE` or `SCHEMA.TABLE`, case-sensitive and without quotes; the default schema is `public`, and `*` matches any characters',
  ),
  topic: topic.optional().describe('The topic; defaults to `NAME.SCHEMA.TABLE`'),
  format: format.optional().describe('Overrides the `format` of the source'),
  key: z
    .string("expected a template in quotes, such as '{customer}/{id}'")
    .regex(
      /^[^{}]*\{[^{}]+\}((?![%\w])[ -z|~][^{}]*\{[^{}]+\})*[^{}]*$/,
      'write columns in braces, with a separator such as / or : between them',
    )
    .optional()
    .describe("A template for the record key that includes the primary key, such as `'{customer}/{id}'`"),
  exclude: z.array(text).optional().describe('Columns to omit'),
  columns: z.array(text).min(1).optional().describe('The only columns to capture; new ones are then omitted'),
  primaryKey: z
    .array(text)
    .min(1)
    .optional()
    .describe('The columns that identify a row; defaults to the primary key, a unique index or all columns'),
  only: z
    .boolean()
    .default(false)
    .describe('Captures the table without the tables that inherit from it, like `ONLY` in SQL'),
  unchangedToast: unchangedToast.optional().describe('Overrides `unchangedToast` of the source'),
  onMigration: onMigration.optional().describe('Overrides `onMigration` of the source'),
  onTruncate: z
    .enum(['delete', 'skip'])
    .default('delete')
    .describe('`delete` writes a tombstone for every key of the topic; `skip` only logs a warning'),
  snapshotVersion: z
    .int()
    .min(0)
    .default(1)
    .describe('Change this number to take a new snapshot; 0 takes none'),
};

export const outboxKeys = {
  topics: z.array(topic).optional().describe('The topics that messages may be sent to'),
  queues: z.array(text).optional().describe('The queues that jobs may be added to'),
  prefix: z
    .string()
    .regex(PREFIX_PATTERN)
    .default(DEFAULT_PREFIX)
    .describe('The prefix of the messages; give each outbox of a database its own'),
  table: z
    .string()
    .regex(TABLE_PATTERN, TABLE_RULE)
    .optional()
    .describe(
      'Delivers the rows of this outbox table: `TABLE` or `SCHEMA.TABLE`; the default schema is `public`',
    ),
  retentionMs: z
    .int()
    .min(0)
    .default(7 * 86_400_000)
    .describe(
      'The time for which `table` keeps a delivered row, for a restored cluster or a promoted mirror',
    ),
  redeliverAfter: z.iso
    .datetime({ offset: true, error: 'expected a time with a zone, such as 2026-03-01T09:30:12.418Z' })
    .optional()
    .describe(
      'Delivers the rows of `table` again that were delivered after this time; each value applies once',
    ),
};

const tableSchema = z.strictObject(tableKeys);

export const sourceKeys = {
  edition: editionKey,
  name: z
    .string()
    .regex(/^[a-z0-9_]{1,55}$/, 'use 1 to 55 lowercase letters, digits and underscores')
    .describe(
      'Identifies the source in the cluster and in PostgreSQL, where its slot and publication are `odradek_NAME`',
    ),
  url: text.describe('The database: `postgres://user:password@host:5432/name?sslmode=require`'),
  ...passwordKeys,
  tables: z
    .array(
      z.preprocess(
        (given: string | z.input<typeof tableSchema>) =>
          typeof given === 'string' ? { table: given } : prepared(given, tableKeys),
        tableSchema,
      ),
    )
    .optional()
    .describe('The tables to capture, each as a name, a pattern or with [table keys](#table-keys)'),
  excludeTables: z.array(text).optional().describe('Names or patterns that the patterns in `tables` skip'),
  outbox: z
    .strictObject(outboxKeys)
    .optional()
    .describe('Enables the outbox, with [outbox keys](#outbox-keys)'),
  format: format
    .default('debezium')
    .describe("`debezium`: Debezium's change events; `rows`: plain rows and tombstones"),
  times: z
    .enum(['epoch', 'iso'])
    .default('epoch')
    .describe("`date`, `time` and `timestamp` in the `debezium` format: Debezium's numbers, or ISO 8601"),
  jsonNull: z
    .enum(['reject', 'allow'])
    .default('reject')
    .describe(
      '`allow` lets the `rows` format write a `json` or `jsonb` value of `null` like SQL NULL; it is the default of the edition',
    ),
  unchangedToast: unchangedToast
    .optional()
    .describe(
      "Large values that an update omits: `require` `REPLICA IDENTITY FULL` (the default for named tables), `reread` the row (for patterns), or write Debezium's `placeholder`",
    ),
  onMigration: onMigration
    .default(DEFAULTS[IMPLIED_REVISION].onMigration)
    .describe('If a topic no longer equals its table: take a new `snapshot`, or only report it as `stale`'),
  guard: z
    .boolean()
    .optional()
    .describe(
      'Whether an event trigger unpublishes a table whose writes a migration would break; true by default with the edition, and otherwise a superuser creates it with the publication',
    ),
  onSlotLost: z
    .enum(['stop', 'recreate'])
    .optional()
    .describe(
      'If the slot is missing or invalidated; defaults to `recreate` with an outbox, and else `stop`',
    ),
  standbyMirror: text
    .optional()
    .describe(
      'The `--name` of a `mirror run --standby`. The slot then keeps each change until that standby cluster has it',
    ),
  standbyWalBytesMax: z
    .int()
    .min(1)
    .default(2 ** 30)
    .describe('The most WAL that the slot keeps for `standbyMirror`; keep it below `max_slot_wal_keep_size`'),
  walRetentionMs: z
    .int()
    .min(1)
    .optional()
    .describe(
      'The time for which the slot keeps delivered changes, so that `--replay` can deliver them again after a restore',
    ),
  walRetentionBytesMax: z
    .int()
    .min(1)
    .default(2 ** 30)
    .describe(
      'The most WAL that the slot keeps for `walRetentionMs`; keep it well below half of `max_slot_wal_keep_size`',
    ),
  partitions: z
    .int()
    .min(1)
    .optional()
    .describe("The partition count of new table and outbox topics; defaults to the cluster's"),
  deadLetterTopic: topic
    .optional()
    .describe('The topic for rejected outbox messages and rows; defaults to `NAME.dead-letters`'),
  onRejectedRow: z
    .enum(['stop', 'dead-letter'])
    .default(DEFAULTS[IMPLIED_REVISION].onRejectedRow)
    .describe('If a row cannot be written exactly: mark its table as stale and go on, or `stop` the source'),
  snapshotRowsMax: z
    .int()
    .min(1)
    .max(100_000)
    .default(8_000)
    .describe('The maximum number of rows per snapshot query'),
  transactionChangesMax: z
    .int()
    .min(1)
    .default(1_000_000)
    .describe('A database transaction with more changes is committed in parts'),
  transactionTimeoutMs: z
    .int()
    .min(1_000)
    .max(86_400_000)
    .default(60_000)
    .describe(
      'The timeout of transactions in the cluster; a database transaction that takes over half of it to copy is committed in parts',
    ),
  truncateWaitMs: z
    .int()
    .min(0)
    .optional()
    .describe(
      'The time for which other changes wait for the tombstones of a large `TRUNCATE`, after which the rest follow in the background; 1000 with the edition, and otherwise unlimited',
    ),
  sessionTimeoutMs: z
    .int()
    .min(1_000)
    .max(3_600_000)
    .default(30_000)
    .describe('The time after which PostgreSQL disconnects a silent instance, so that a standby takes over'),
  startTimeoutMs: z
    .int()
    .min(0)
    .default(30_000)
    .describe(
      'The time for which a starting source retries; once it has started, it retries without a limit',
    ),
  ...endpointKeys,
};

const schema = z.strictObject({ kind: z.literal('postgres'), ...sourceKeys });

export interface TableSettings extends z.output<typeof tableSchema> {
  readonly schema: string;
  readonly topic: string;
  readonly format: z.output<typeof format>;
  readonly exclude: string[];
  readonly unchangedToast: z.output<typeof unchangedToast>;
  readonly onMigration: z.output<typeof onMigration>;
  /** True for a pattern, and for a table that a pattern has matched. */
  readonly isPattern: boolean;
  /** True if the table stays published for as long as it can be captured, and the source stops once it cannot. */
  readonly isRequired: boolean;
}

/** A valid config, without the defaults that depend on the state of the source. */
interface Given extends Omit<z.output<typeof schema>, 'onMigration' | 'onRejectedRow'> {
  readonly onMigration: Defaults['onMigration'] | undefined;
  readonly onRejectedRow: Defaults['onRejectedRow'] | undefined;
}

export interface Settings extends z.output<typeof schema> {
  readonly tables: TableSettings[];
  /** The name of both the replication slot and the publication. */
  readonly slot: string;
  readonly deadLetterTopic: string;
  readonly stateTopic: string;
  readonly onSlotLost: Defaults['onSlotLost'];
  readonly given: Given;
}

/**
 * Returns the settings of a new source. `StateStore.withStoredDefaults` returns those of an existing one.
 * @throws SourceError `INVALID_CONFIG`, with a message that names every invalid key
 */
export function settingsOf(config: unknown): Settings {
  const { edition, tables, outbox, onMigration, onRejectedRow } = Object(config);
  const filled = tables?.length > 0 ? withEdition(edition, 'capture', Object(config)) : config;
  const data = checkedConfig(schema, withTargetLists(filled), invalid, ([key]) =>
    Object.keys(key === 'tables' ? tableKeys : key === 'outbox' ? outboxKeys : sourceKeys),
  );
  const settings = withDefaults({ ...data, onMigration, onRejectedRow }, DEFAULTS[IMPLIED_REVISION]);
  const problems = [...conflictsOf(settings)];
  if (edition && outbox && (outbox.table ?? outbox.prefix) === undefined) problems.push(DESTINATION_CHOICE);
  if (problems.length > 0) throw invalid(problems);
  return settings;
}

export function withDefaults(data: Given, defaults: Defaults): Settings {
  const { name, tables = [], deadLetterTopic = `${name}.dead-letters` } = data;
  return {
    ...data,
    given: data,
    onMigration: data.onMigration ?? defaults.onMigration,
    onRejectedRow: data.onRejectedRow ?? defaults.onRejectedRow,
    onSlotLost: data.onSlotLost ?? (data.outbox ? defaults.onSlotLost : 'stop'),
    guard: data.guard ?? defaults.guard,
    slot: `odradek_${name}`,
    deadLetterTopic,
    stateTopic: `${name}.source-state`,
    tables: tables.map((given) => {
      const { schema, table } = tableNameOf(given.table);
      // A topic holds one table, so with a topic, a * is part of the table's name.
      const isPattern = given.table.includes('*') && !given.topic;
      const onMigration = given.onMigration ?? data.onMigration;
      const topic = given.topic ?? `${name}.${schema}.${table}`.replace(/[^\w.-]/g, '_');
      return {
        ...given,
        schema,
        table,
        topic,
        format: given.format ?? data.format,
        exclude: given.exclude ?? [],
        unchangedToast: given.unchangedToast ?? data.unchangedToast ?? (isPattern ? 'reread' : 'require'),
        onMigration: onMigration ?? defaults.onMigration,
        isPattern,
        isRequired: defaults.requiresTables && !isPattern && onMigration === undefined,
      };
    }),
  };
}

/** Accepts one name, as `topics` of a sink does, and a list whose entries are all commented out. */
function withTargetLists(config: unknown): unknown {
  const { outbox } = Object(config);
  if (outbox?.topics === undefined && outbox?.queues === undefined) return config;
  const listOf = (given: unknown): unknown => (typeof given === 'string' ? [given] : (given ?? undefined));
  const queues = listOf(outbox.queues);
  return {
    ...Object(config),
    outbox: {
      ...outbox,
      topics: listOf(outbox.topics),
      queues: Array.isArray(queues) ? queues.map(ownQueueName) : queues,
    },
  };
}

/** Translates a name that only BullMQ allows, such as `{mail}` or `prefix:mail`. A mistyped list or a wildcard stays invalid. */
function ownQueueName(name: unknown): unknown {
  try {
    return typeof name === 'string' && /[^\w.,*\s-]/.test(name) ? queueOf(name) : name;
  } catch (error) {
    throw invalid([`outbox: ${asError(error).message}`]);
  }
}

export interface TableName {
  readonly schema: string;
  readonly table: string;
}

export function tableNameOf(text: string): TableName {
  const [, schema = 'public', table = ''] = /^(?:([^.]+)\.)?(.*)$/s.exec(text) ?? [];
  return { schema, table };
}

function* conflictsOf({ tables, outbox, deadLetterTopic, stateTopic }: Settings): Generator<string> {
  const targets = [
    ...tables.map(({ topic, schema, table, isPattern }) => (isPattern ? `${schema}.${table}` : topic)),
    ...(outbox?.topics ?? []),
    ...(outbox?.queues ?? []),
  ];
  if (targets.length === 0) yield 'set tables, outbox.topics or outbox.queues';
  if (outbox?.redeliverAfter && !outbox.table) yield 'outbox: redeliverAfter requires table';
  for (const name of repeated(tables.map(({ schema, table }) => `${schema}.${table}`)))
    yield `tables: ${name} is listed twice`;
  for (const name of repeated([...targets, deadLetterTopic, stateTopic]))
    yield `the topic ${name} is used twice, but each table and outbox target requires its own`;
  for (const { table, format, unchangedToast } of tables)
    if (format === 'rows' && unchangedToast === 'placeholder')
      yield `tables: unchangedToast: placeholder of ${table} requires format: debezium`;
  try {
    outbox?.queues?.forEach(checkQueueName);
  } catch (error) {
    yield `outbox: ${asError(error).message}`;
  }
}

const repeated = (names: readonly string[]): string[] => names.filter((name, at) => names.indexOf(name) < at);

const invalid = (problems: readonly string[]): SourceError =>
  new SourceError('INVALID_CONFIG', problems.join('; '));
