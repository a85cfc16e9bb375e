/** Decides what keeps a topic from following its table, and how to repair that. It performs no I/O. */

import { quoted } from '../../postgres/database.ts';
import type { Settings, TableName } from '../settings.ts';
import type { Server } from './catalog.ts';
import type { Table } from './row-key.ts';
import { keyColumnsOf } from './table-encoder.ts';
import type { Part } from './tables.ts';

/**
 * - `halts`: the table is not captured.
 * - `corrupts`: some changes are lost, so the topic requires a snapshot afterwards.
 * - `omits`: the topic lacks rows, but is right in those that it has.
 * - `latent`: nothing is wrong yet. It fails only the check, and the first start with this table.
 * - `hint`: it fails nothing.
 */
type Effect = 'halts' | 'corrupts' | 'omits' | 'latent' | 'hint';

export interface Problem {
  readonly effect: Effect;
  /** The label of the metric. */
  readonly cause: string;
  readonly message: string;
  /** A sentence, which may be followed by lines of SQL. */
  readonly repair: string;
  /** True if earlier releases started in spite of it, so that it fails neither the check nor a first start. */
  readonly isTolerated?: boolean;
}

export const withSql = (sentence: string, ...statements: readonly string[]): string =>
  [`${sentence}:`, ...statements.map((sql) => `    ${sql.replaceAll('\n', '\n    ')};`)].join('\n');

export const textOf = ({ message, repair }: Problem): string => `${message}. ${repair}`;

export const makesStale = ({ effect }: Problem): boolean => effect !== 'latent' && effect !== 'hint';

export const missingTable = ({ schema, table, isPattern }: TableName & { isPattern: boolean }): Problem => ({
  effect: 'halts',
  cause: 'missing',
  message: `The table ${schema}.${table} does not exist`,
  repair: isPattern
    ? 'Create it again, or delete its topic, or add it to excludeTables.'
    : table.includes('*') || schema.includes('*')
      ? 'A pattern cannot have a topic, because each table requires its own. Remove topic from it in the config.'
      : 'Create it, or correct tables in the config, where names are case-sensitive and without quotes.',
});

/** `oids` has all tables that the config selects. */
export function problemsOf(
  table: Table,
  oids: ReadonlySet<number>,
  server: Server,
  settings: Settings,
): Problem[] {
  return [
    ...writeProblems(table),
    ...storageProblems(table, oids, settings),
    ...keyProblems(table),
    ...identityProblems(table),
    ...readProblems(table, server),
    ...columnProblems(table),
    ...migrationHazards(table, server, settings),
  ];
}

const setIdentity = (parts: readonly Part[], identity: 'FULL' | 'DEFAULT'): string[] =>
  parts.map(({ name }) => `ALTER TABLE ${name} REPLICA IDENTITY ${identity}`);

/** FULL with a generated column makes PostgreSQL 18 reject writes, so it is advised only where nothing else works. */
function fullIdentityRepair({ columns, name }: Table, parts: readonly Part[]): string {
  const generated = columns.find(({ isGenerated }) => isGenerated);
  if (generated)
    return `Give ${name} a primary key that has all columns of the record key. REPLICA IDENTITY FULL is no remedy, because PostgreSQL 18 rejects writes with it and the generated column ${generated.name}.`;
  return withSql('Run this', ...setIdentity(parts, 'FULL'));
}

/** While the publication holds such a table, the application can neither update nor delete its rows. */
function* writeProblems(table: Table): Generator<Problem> {
  const { name, parts, columns, keyKind } = table;
  const rejecting = parts.filter(({ rejectsWrites }) => rejectsWrites);
  const [first] = rejecting;
  if (!first) return;
  const rule = table.membership
    ? `PostgreSQL rejects updates and deletes of ${first.name} while it is published, because it has`
    : `${name} is not published, because its updates and deletes would then fail: ${first.name} has`;
  const hasKey = rejecting.every(({ primaryKey }) => primaryKey.length > 0);
  const virtual = first.identity === 'f' ? columns.find(({ isVirtual }) => isVirtual) : undefined;
  let repair: string;
  if (hasKey) repair = withSql('Run this', ...setIdentity(rejecting, 'DEFAULT'));
  else if (virtual) repair = `Recreate ${name}.${virtual.name} as STORED.`;
  else if (keyKind === 'lost') repair = 'Add a primary key that is not deferrable.';
  else if (keyKind === 'partitions')
    repair = withSql(
      'Run this',
      ...rejecting.map(
        (part) => `ALTER TABLE ${part.name} ADD PRIMARY KEY (${table.primaryKey.map(quoted).join(', ')})`,
      ),
    );
  else
    repair = fullIdentityRepair(
      table,
      parts.filter(({ identity }) => identity !== 'f'),
    );
  yield {
    effect: table.settings.isRequired && table.membership ? 'omits' : 'halts',
    cause: 'replica-identity',
    message: `${rule} ${virtual ? 'both REPLICA IDENTITY FULL and a virtual column' : 'no replica identity'}`,
    repair,
  };
}

function* storageProblems(table: Table, oids: ReadonlySet<number>, { slot }: Settings): Generator<Problem> {
  const { name, settings } = table;
  for (const part of table.parts) {
    const effect = part.oid === table.oid ? 'halts' : 'corrupts';
    if (!part.isLogged)
      yield {
        effect,
        cause: 'unlogged',
        message: `${part.name} is unlogged`,
        repair: withSql('Remove it from the config, or run this', `ALTER TABLE ${part.name} SET LOGGED`),
      };
    if (part.kind === 'f')
      yield {
        effect: 'halts',
        cause: 'foreign',
        message: `The partition ${part.name} is a foreign table, whose changes PostgreSQL does not log`,
        repair: `List the other partitions in tables instead of ${name}.`,
      };
  }
  if (table.isFiltered)
    yield {
      effect: 'halts',
      cause: 'publication',
      message: `The publication filters the rows or columns of ${name}, so its snapshot would differ from its changes`,
      repair: withSql(
        'Run this',
        ...['DROP', 'ADD'].map((verb) => `ALTER PUBLICATION ${slot} ${verb} TABLE ONLY ${name}`),
      ),
    };
  if (table.ancestors.some((oid) => oids.has(oid)))
    yield {
      effect: 'halts',
      cause: 'config',
      message: `${name} is a partition of another captured table`,
      repair: 'Remove one of them from tables.',
    };
  const child = table.children.find(({ oid }) => !oids.has(oid));
  if (child && !settings.only)
    yield {
      effect: 'omits',
      cause: 'inherited',
      isTolerated: true,
      message: `${child.name} inherits from ${name}, but PostgreSQL logs its rows as those of another table`,
      repair: `Add each inheriting table to tables, by name or by a pattern, for a topic of its own. To capture only the rows of ${name} itself, set only: true for it.`,
    };
}

function* keyProblems(table: Table): Generator<Problem> {
  const { name, columns, captured, primaryKey, keyKind } = table;
  const halts = (message: string, repair: string): Problem => ({
    effect: 'halts',
    cause: 'no-key',
    message,
    repair,
  });
  if (keyKind === 'lost')
    return yield halts(
      `${name} has lost its key`,
      'Add a primary key that is not deferrable, or set primaryKey for it in the config.',
    );
  const key = keyColumnsOf(table);
  if (key.length === 0) yield halts(`${name} has no column to capture`, 'Remove it from the config.');
  for (const column of primaryKey.filter((each) => !key.includes(each)))
    yield halts(
      `The key of ${name} must include {${column}}, or rows would overwrite each other`,
      'Correct key in the config.',
    );
  for (const wanted of key) {
    const column = columns.find((each) => each.name === wanted);
    const subject = `The key column ${wanted} of ${name}`;
    if (!column) yield halts(`${name} has no column ${wanted}`, 'Correct key or primaryKey in the config.');
    else if (column.isGenerated)
      yield halts(
        `${subject} is generated, so PostgreSQL does not replicate it`,
        'Set primaryKey to other columns.',
      );
    else if (!captured.includes(column))
      yield halts(`${subject} cannot be excluded`, 'Correct exclude or columns in the config.');
    else if (column.isNullable && keyKind !== 'row')
      yield {
        effect: 'latent',
        cause: 'no-key',
        message: `${subject} can be null`,
        repair: withSql(
          'Choose another key, or if the application never writes NULL there, run this',
          `ALTER TABLE ${name} ALTER ${quoted(wanted)} SET NOT NULL`,
        ),
      };
  }
}

function* identityProblems(table: Table): Generator<Problem> {
  const { name, captured, primaryKey, parts, settings } = table;
  if (parts.some(({ rejectsWrites }) => rejectsWrites)) return;
  const key = keyColumnsOf(table);
  const partial = parts.filter(({ identity }) => identity !== 'f');
  const needsRow = table.keyKind === 'row' || key.some((column) => !primaryKey.includes(column));
  const lacksKey = ({ kind, identityColumns }: Part): boolean =>
    needsRow || (kind !== 'p' && key.some((column) => !identityColumns.includes(column)));
  // The stream flags the old row by the identity of the parent, which matters only where a key may be null.
  if (partial.some((part) => lacksKey(part) && (part.kind !== 'p' || table.keyKind === 'row')))
    return yield {
      effect: 'corrupts',
      cause: 'replica-identity',
      message: `Updates and deletes of ${name} lack the columns of the previous record key`,
      repair: fullIdentityRepair(table, partial),
      isTolerated: !needsRow && partial.every(({ identity }) => identity === 'i'),
    };
  const large = captured.find((each) => each.isToastable && !primaryKey.includes(each.name));
  if (!large || settings.unchangedToast !== 'require' || !partial.some(({ hasToast }) => hasToast)) return;
  const message = `Updates of ${name} lack unchanged large (TOAST) values, for example in the column ${large.name}`;
  const reread = 'Set unchangedToast: reread, so that the source reads such rows from the table';
  yield table.columns.some(({ isGenerated }) => isGenerated)
    ? {
        effect: 'hint',
        cause: 'replica-identity',
        message,
        repair: 'The source reads such rows from the table.',
      }
    : {
        effect: 'latent',
        cause: 'replica-identity',
        message,
        repair: withSql(
          `${reread}. Or, if each such update must have a record of its own, log whole rows`,
          ...setIdentity(partial, 'FULL'),
        ),
      };
}

/** The stream requires no privilege, so these matter only once rows must be read. */
function* readProblems(table: Table, { role }: Server): Generator<Problem> {
  const { name, captured, columns, settings } = table;
  const unreadable = (message: string, sql: string): Problem => ({
    effect: 'latent',
    cause: 'unreadable',
    message,
    repair: withSql('Run this', sql),
  });
  // The operators of another schema matter only if they compare the key, and not another unique column.
  const hasUserKey = columns.some(
    (column) =>
      table.primaryKey.includes(column.name) && table.usedTypes[column.type]?.every(({ labels }) => !labels),
  );
  for (const schema of table.deniedSchemas.filter((each) => hasUserKey || name.startsWith(`${each}.`)))
    yield unreadable(
      `The role ${role} may not use the schema ${schema}`,
      `GRANT USAGE ON SCHEMA ${schema} TO ${role}`,
    );
  if (settings.snapshotVersion === 0) return;
  if (table.hasRowSecurity)
    yield {
      effect: 'latent',
      cause: 'unreadable',
      message: `Row security would hide rows of ${name} from a snapshot`,
      // The attribute turns off every policy for the role, and the owner of a table is usually the application.
      repair: table.isOwned
        ? 'Give the source a role of its own with BYPASSRLS. Never give that to a role that the application uses.'
        : withSql(`If only the source uses the role ${role}, run this`, `ALTER ROLE ${role} BYPASSRLS`),
    };
  const denied = captured.filter(({ canSelect }) => !canSelect);
  if (denied.length === 0) return;
  const isNarrow = columns.some((each) => !each.isGenerated && !captured.includes(each));
  const list = isNarrow ? ` (${denied.map((each) => quoted(each.name)).join(', ')})` : '';
  yield unreadable(
    `The role ${role} may not read ${name}, which a snapshot requires`,
    `GRANT SELECT${list} ON ${name} TO ${role}`,
  );
}

function* columnProblems({ keyKind, name, columns, settings, untraced }: Table): Generator<Problem> {
  if (untraced)
    yield {
      effect: 'halts',
      cause: 'config',
      message: `${name} was replaced by a table without the excluded column ${untraced}, which may have another name now`,
      repair: 'Correct exclude for it in the config, and restart the source.',
    };
  // The columns of a pattern need not exist in each of its tables.
  for (const list of settings.isPattern ? [] : (['exclude', 'columns'] as const))
    for (const wanted of settings[list] ?? [])
      if (!columns.some((column) => column.name === wanted))
        yield {
          effect: 'latent',
          cause: 'config',
          message: `${name} has no column ${wanted}`,
          repair: `Correct ${list} in the config.`,
        };
  if (keyKind === 'row')
    yield {
      effect: 'hint',
      cause: 'identical-rows',
      message: `${name} has no key, so views and copies show identical rows only once`,
      repair: 'Add a primary key to keep them apart.',
    };
  for (const column of columns)
    if (
      column.isGenerated &&
      !settings.exclude.includes(column.name) &&
      (settings.columns?.includes(column.name) ?? true)
    )
      yield {
        effect: 'hint',
        cause: 'generated',
        message: `The generated column ${column.name} of ${name} is omitted, because PostgreSQL does not replicate it`,
        repair: 'Add it to exclude to silence this warning.',
      };
}

/** States that work now, but in which a later step would make the application's writes fail. */
function* migrationHazards(table: Table, { hasGuard }: Server, { slot }: Settings): Generator<Problem> {
  const { name, parts, columns } = table;
  const full = parts.filter(({ identity }) => identity === 'f');
  const generated = columns.find(({ isGenerated, isVirtual }) => isGenerated && !isVirtual);
  if (generated && full.length > 0) {
    const needsFull = table.keyKind !== 'unique' || keyColumnsOf(table).length > table.primaryKey.length;
    const upgrade = `run the source with --remove before the upgrade, or ALTER PUBLICATION ${slot} SET (publish_generated_columns = stored) before the application reconnects`;
    yield {
      effect: 'hint',
      cause: 'upgrade',
      message: `After an upgrade to PostgreSQL 18, updates and deletes of ${name} would fail, because it has both REPLICA IDENTITY FULL and the generated column ${generated.name}`,
      repair:
        needsFull || full.some(({ primaryKey }) => primaryKey.length === 0)
          ? `To prevent that, ${upgrade}.`
          : withSql(`Either ${upgrade}, or run this now`, ...setIdentity(full, 'DEFAULT')),
    };
  }
  const indexed = parts.filter(({ identity, rejectsWrites }) => identity === 'i' && !rejectsWrites);
  if (indexed.length > 0 && !hasGuard)
    yield {
      effect: 'hint',
      cause: 'replica-identity',
      message: `Updates and deletes of ${name} will fail if a migration drops the index of its replica identity`,
      repair:
        'Set guard: true, or run ALTER TABLE with REPLICA IDENTITY DEFAULT in the migration that adds a primary key.',
    };
}
