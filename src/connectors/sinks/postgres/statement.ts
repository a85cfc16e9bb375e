/**
 * Builds the SQL for a batch: one PL/pgSQL block that advances the stored offset and applies the rows in
 * order. Upserts run individually, so that constraints, defaults and triggers apply to every record. The block
 * runs with the role's own search path, so it qualifies every function, type and operator.
 */

import { quoted } from '../../postgres/database.ts';
import { EQUALS, operator, qualifiedType, stringOf } from '../../postgres/names.ts';
import { UNAVAILABLE } from '../debezium.ts';
import { oidOf } from './create-table.ts';
import { checksModifier } from './literals.ts';
import type { Column, Row, Table } from './table.ts';

/** The action of a row and the columns that it sets. Rows with the same shape share one SQL statement. */
export interface Shape {
  readonly action: Row['action'];
  readonly isExact: boolean;
  readonly columns: readonly Column[];
}

/**
 * How a batch uses `odradek_deferred` (see `deferred.ts`). In each stage, a record replaces the deferred records of
 * its key, or waits behind them if it is partial. `defer` also stores the records that fail, and `retry` applies
 * stored ones. Both cost a subtransaction for each row. The rows have the fields of `DEFERRAL_FIELDS`.
 */
export interface Deferral {
  readonly stage: 'replace' | 'defer' | 'retry';
  /** The quoted name of `odradek_deferred`. */
  readonly table: string;
  readonly sink: string;
  readonly topic: string;
  readonly partition: number;
  /** The SQLSTATEs, or their classes, for which a record is deferred. */
  readonly states: readonly string[];
  /** For `retry`, the id of each record. */
  readonly ids?: readonly string[];
}

const TEXT = 'pg_catalog.text';
const DEFERRAL_FIELDS = `d_hash pg_catalog.uuid, d_partial boolean, d_id bigint, d_reason ${TEXT}, d_offset bigint,
  d_key ${TEXT}, d_value ${TEXT}, d_headers pg_catalog.json`;

export interface PositionUpdate {
  /** The quoted name of the `odradek_positions` table, which stores the next offset of each partition. */
  readonly table: string;
  readonly sink: string;
  readonly topicId: string;
  readonly partition: number;
  /**
   * The offset that this process expects to find in `odradek_positions`, or undefined if it expects no row
   * for the partition.
   */
  readonly from: number | undefined;
  readonly to: number;
}

/** The JSON field that holds the index of a row's `Shape`. Column values are in `c0`, `c1` and so on. */
export const SHAPE = 's';
/** A `DO` block cannot have parameters, so the rows are passed in this transaction-local setting. */
export const ROWS_SETTING = 'odradek.rows';
/** The block leaves the positions of the deletes that have matched no row in this setting, separated by commas. */
export const UNMATCHED_SETTING = 'odradek.unmatched';
/**
 * The SQLSTATE raised if the partition's offset in `odradek_positions` is not the one that this process
 * expects.
 */
export const OVERTAKEN = 'OD001';
/** The SQLSTATE raised if the table's columns have changed since this process read them. */
export const TABLE_CHANGED = 'OD002';

/** The SQLSTATE raised if a row depends on a record that has not been applied. */
export const OUT_OF_ORDER = 'OD003';
/** Unique and exclusion violations, which another order of the records may avoid. */
export const CONFLICTS = ['23505', '23P01'];
/** The classes of errors that a row causes: data, constraints, limits, and a trigger's `RAISE`. */
export const ROW_FAULTS = [OUT_OF_ORDER, '22000', '23000', '54000', 'P0000'];

const ROW = 'odradek_row';
const DIFFERS = operator('<>');
const NOTE_UNMATCHED = ` IF NOT FOUND THEN
  odradek_unmatched := pg_catalog.array_append(odradek_unmatched, odradek_at ${operator('-')} 1); END IF;`;

/**
 * Returns an SQL expression that hashes a table's column definitions, to detect changes to the table.
 * @param oid an SQL expression for the table's OID
 */
export const fingerprintOf = (oid: string): string => `
  (SELECT pg_catalog.md5(pg_catalog.string_agg(
      ROW(attrelid, attname, atttypid, atttypmod, atthasdef, attnotnull, attidentity, attgenerated)::${TEXT}, '' ORDER BY attnum))
    FROM pg_catalog.pg_attribute WHERE attrelid ${EQUALS} ${oid})`;

/** A retry of deferred records has no `move`. */
export function blockFor(
  move: PositionUpdate | undefined,
  table: Table,
  shapes: readonly Shape[],
  deferral?: Deferral,
): string {
  const fence =
    move &&
    `${positionUpdateSql(move)}; ${rejectIf('NOT FOUND', 'another process has moved the position', OVERTAKEN)}`;
  const body = `#variable_conflict use_column
    DECLARE ${ROW} pg_catalog.record; odradek_at integer := 0; odradek_unmatched integer[] := '{}';
    BEGIN
      SET CONSTRAINTS ALL IMMEDIATE;
      ${fence ?? ''}
      ${shapes.length > 0 ? rowWritesSql(table, shapes, deferral) : ''}
      PERFORM pg_catalog.set_config('${UNMATCHED_SETTING}', pg_catalog.array_to_string(odradek_unmatched, ','), true);
    END`;
  return `DO ${stringOf(body)}`;
}

function positionUpdateSql({ table, sink, topicId, partition, from, to }: PositionUpdate): string {
  const key = [stringOf(sink), stringOf(topicId), partition].join(', ');
  return from === undefined
    ? `INSERT INTO ${table} VALUES (${key}, ${to}) ON CONFLICT DO NOTHING`
    : `UPDATE ${table} SET next_offset = ${to} WHERE (sink, topic_id, partition, next_offset) ${EQUALS} (${key}, ${from})`;
}

/**
 * Returns the PL/pgSQL that writes the rows and then checks that the table's columns are unchanged. The check
 * comes last, because the first write takes a lock that blocks further changes to the columns.
 */
function rowWritesSql(table: Table, shapes: readonly Shape[], deferral: Deferral | undefined): string {
  const used = table.columns.filter((column) => shapes.some(({ columns }) => columns.includes(column)));
  const fields = [
    `${SHAPE} integer`,
    ...used.map(({ index }) => `c${index} ${TEXT}`),
    ...(deferral ? [DEFERRAL_FIELDS] : []),
  ].join(', ');
  const rows = `pg_catalog.json_to_recordset(pg_catalog.current_setting('${ROWS_SETTING}')::pg_catalog.json) AS`;
  const guards = used.filter(({ type }) => type.modifier >= 0 && !checksModifier(type)).map(guardOf);
  const [only] = shapes;
  const isBulk =
    shapes.length === 1 && table.primaryKey.length === 0 && !table.hasTriggers && guards.length === 0;
  const branches = shapes.map(
    (shape, number) =>
      `WHEN ${ROW}.${SHAPE} ${EQUALS} ${number} THEN ${statementOf(table, shape)}${shape.action === 'delete' ? NOTE_UNMATCHED : ''}`,
  );
  const write = `${guards.join('\n')} CASE ${branches.join('\n')} END CASE;`;
  const writes =
    isBulk && only
      ? `${insertOf(table, only.columns, 'r')} FROM ${rows} r (${fields});`
      : `FOR ${ROW} IN SELECT * FROM ${rows} r (${fields}) LOOP
          odradek_at := odradek_at ${operator('+')} 1;
          ${deferral ? withDeferral(write, table, deferral) : write}
        END LOOP;`;
  return `${writes}
    IF (${fingerprintOf(oidOf(table.name))} ${EQUALS} '${table.fingerprint}') IS NOT TRUE THEN
      RAISE 'the table has changed' USING ERRCODE = '${TABLE_CHANGED}';
    END IF;`;
}

function withDeferral(write: string, table: Table, deferral: Deferral): string {
  const { stage, table: deferred, sink, topic, partition, states } = deferral;
  const key = `${stringOf(sink)}, ${stringOf(topic)}, ${partition}, ${ROW}.d_hash`;
  const own = `id ${EQUALS} ${ROW}.d_id`;
  const earlier = `FROM ${deferred} WHERE (sink, topic, partition, key_hash) ${EQUALS} (${key})${stage === 'retry' ? ` AND id ${operator('<')} ${ROW}.d_id` : ''}`;
  const replace = `IF NOT ${ROW}.d_partial THEN DELETE ${earlier}; END IF;`;
  const behind = rejectIf(
    `EXISTS (SELECT ${earlier})`,
    'an earlier record of this key is deferred',
    OUT_OF_ORDER,
  );
  const apply = `IF ${ROW}.d_partial THEN ${behind} END IF; ${write}`;
  if (stage === 'replace') return `${replace} ${apply}`;
  const caught = stage === 'retry' ? ROW_FAULTS : states;
  const onFault = `EXCEPTION WHEN ${caught.map((state) => `SQLSTATE '${state}'`).join(' OR ')} THEN`;
  if (stage === 'defer')
    return `${replace} BEGIN ${apply} ${onFault}
      IF ${ROW}.d_key IS NULL THEN RAISE; END IF;
      INSERT INTO ${deferred} (sink, topic, partition, key_hash, record_offset, key, value, headers, reason)
        VALUES (${key}, ${ROW}.d_offset, pg_catalog.decode(${ROW}.d_key, 'base64'), pg_catalog.decode(${ROW}.d_value, 'base64'), ${ROW}.d_headers, SQLERRM);
    END;`;
  // Rows that exchange a unique value would wait for each other forever, so the outdated row makes room. With a
  // trigger or a foreign key, that delete could have effects that the later insert does not undo.
  // With a key column, the same goes for record keys that exchange their primary keys.
  const blocking = table.keyColumn === undefined ? CONFLICTS : [...CONFLICTS, OUT_OF_ORDER];
  const eviction = `IF SQLSTATE ${EQUALS} ANY ('{${blocking}}') AND NOT ${ROW}.d_partial THEN
    ${statementOf(table, { action: 'delete', isExact: true, columns: [] })} END IF;`;
  const defersConflicts = states.some((state) => state.startsWith('23'));
  const mayEvict =
    (defersConflicts || table.keyColumn !== undefined) && !table.hasDependents && table.origin !== 'planned';
  // The lock fences a stalled process: the partition's owner replaces a deferred record before it writes the row.
  return `PERFORM FROM ${deferred} WHERE ${own} FOR UPDATE;
    CONTINUE WHEN NOT FOUND;
    BEGIN ${apply} DELETE FROM ${deferred} WHERE ${own}; ${onFault}
      UPDATE ${deferred} SET reason = SQLERRM WHERE ${own} AND reason ${DIFFERS} SQLERRM;
      ${mayEvict ? eviction : ''}
    END;`;
}

function statementOf(table: Table, { action, isExact, columns }: Shape): string {
  const { name, primaryKey } = table;
  if (action === 'defer') return `RAISE USING MESSAGE = ${ROW}.d_reason, ERRCODE = '${OUT_OF_ORDER}';`;
  if (primaryKey.length === 0) return `${insertOf(table, columns, ROW)};`;
  const isKey = (column: Column): boolean => primaryKey.includes(column.name);
  // No index serves IS NOT DISTINCT FROM.
  const match = (column: Column): string =>
    column.takesNullKey
      ? `(${equation(column)} OR ${quoted(column.name)} IS NULL AND ${ROW}.c${column.index} IS NULL)`
      : equation(column);
  const keys = table.columns.filter(isKey);
  const equal = keys.map(match).join(' AND ');
  const keyColumn = table.keyColumn === undefined ? undefined : table.byName.get(table.keyColumn);
  const sameText = table.columns
    .filter((column) => isExact && !keyColumn && column.isLoose && isKey(column))
    .map((column) => {
      const [stored, given] = [`${quoted(column.name)}::${TEXT}`, declaredTextOf(column)];
      return `COALESCE(${stored} COLLATE pg_catalog."C" ${EQUALS} ${given}, ${stored} IS NULL AND ${given} IS NULL)`;
    })
    .join(' AND ');
  const where = sameText ? `${equal} AND ${sameText}` : equal;
  // No UPDATE can set such a column, so a row in which it has changed is deleted and inserted again.
  const identities = columns.filter((column) => !isKey(column) && column.generated === 'identity');
  const sameIdentity = identities.map(equation).join(' AND ');
  const others = columns.filter((column) => !isKey(column) && !identities.includes(column));
  const deletion = `DELETE FROM ${name} t WHERE ${keyColumn ? equation(keyColumn) : where};`;
  // A row that moves to another record key must leave its old one first, or that key's tombstone could come too late.
  const owner = keyColumn && !isKey(keyColumn) ? keyColumn : undefined;
  const isOwn = owner && `COALESCE(t.${equation(owner)}, true)`;
  switch (action) {
    case 'delete':
      return deletion;
    case 'delete-existing': {
      const reason =
        'the tombstone matches no row, and its key looks encoded: set keys: json or keys: schema';
      return `${deletion} ${rejectIf('NOT FOUND', reason)}`;
    }
    case 'update': {
      const sets = others.map((column) => `${quoted(column.name)} = ${fieldOf(column, ROW)}`).join(', ');
      const update = sets ? `UPDATE ${name} t SET ${sets}` : `PERFORM FROM ${name} t`;
      const lacking = table.columns
        .filter((column) => !columns.includes(column))
        .map((column) => column.name);
      const reason = `${lacking.join(', ')}: there is no such row, and ${UNAVAILABLE}`;
      return `${update} WHERE ${where}${isOwn ? ` AND ${isOwn}` : ''}${sameIdentity && ` AND ${sameIdentity}`}; ${rejectIf('NOT FOUND', reason, OUT_OF_ORDER)}`;
    }
    default: {
      const sets = others
        .map((column) => `${quoted(column.name)} = EXCLUDED.${quoted(column.name)}`)
        .join(', ');
      const conflict = `ON CONFLICT (${primaryKey.map(quoted).join(', ')})`;
      const reason = 'the table still has a row whose key is equal but is written differently';
      return [
        // A row with NULL in its primary key is replaced too, because the insert may not conflict with it.
        keyColumn &&
          primaryKey.join() !== keyColumn.name &&
          `DELETE FROM ${name} t WHERE ${equation(keyColumn)} AND (${keys.map(equation).join(' AND ')}) IS NOT TRUE;`,
        sameIdentity && `DELETE FROM ${name} t WHERE ${where} AND NOT (${sameIdentity});`,
        `${insertOf(table, columns, ROW)} ${conflict} DO ${sets ? `UPDATE SET ${sets}` : 'NOTHING'}${isOwn ? ` WHERE ${isOwn}` : ''};`,
        isOwn &&
          rejectIf(
            'NOT FOUND',
            'the row with this primary key still belongs to another record key',
            OUT_OF_ORDER,
          ),
        // Only after the upsert is the row locked, and visible even if another partition has just inserted it.
        sameText &&
          rejectIf(
            `EXISTS (SELECT FROM ${name} t WHERE ${equal} AND NOT (${sameText}))`,
            reason,
            OUT_OF_ORDER,
          ),
      ]
        .filter(Boolean)
        .join(' ');
    }
  }
}

function insertOf({ name }: Table, columns: readonly Column[], row: string): string {
  const names = columns.map((column) => quoted(column.name)).join(', ');
  const values = columns.map((column) => fieldOf(column, row)).join(', ');
  return `INSERT INTO ${name} AS t ${names && `(${names}) OVERRIDING SYSTEM VALUE`} SELECT ${values}`;
}

/**
 * Returns the SQL cast from text to a column's type. It omits any length or precision, because an explicit
 * cast to `varchar(20)` truncates silently. Money is cast through `numeric`, so that the locale does not
 * matter.
 */
export const castTo = ({ type }: Column): string =>
  `${type.kind === 'money' ? '::numeric' : ''}::${qualifiedType(type.sql)}`;

const fieldOf = (column: Column, row: string): string => `${row}.c${column.index}${castTo(column)}`;

/** The text of a field once the column's length, precision or domain has been applied. */
const declaredTextOf = (column: Column): string =>
  `${fieldOf(column, ROW)}::${qualifiedType(column.declared)}::${TEXT}`;

function equation(column: Column): string {
  const { name, operators } = column;
  const cast = operators ? `::${operators.type}` : '';
  return `${quoted(name)}${cast} ${operators?.equal ?? EQUALS} ${fieldOf(column, ROW)}${cast}`;
}

function guardOf(column: Column): string {
  const reason = `${column.name}: the value would be changed to fit ${column.declared}`;
  return rejectIf(`${fieldOf(column, ROW)}::${TEXT} ${DIFFERS} ${declaredTextOf(column)}`, reason);
}

const rejectIf = (condition: string, reason: string, state = 'P0001'): string =>
  `IF ${condition} THEN RAISE USING MESSAGE = ${stringOf(reason)}, ERRCODE = '${state}'; END IF;`;
