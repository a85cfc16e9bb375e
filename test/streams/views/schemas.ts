/** Generates PostgreSQL tables and the transactions that change them. */
import * as fc from 'fast-check';
import pg from 'pg';

/** Each type has few values, so that rows collide, match in joins and share groups. */
export const VALUES = {
  int: ['0', '1', '2', '3', '-4', '10'],
  bigint: ['1', '2', '9007199254740992', '9007199254740993', '-9007199254740995'],
  text: ['ada', 'bob', 'Zoë', 'a b', 'x:y', '{"'],
  uuid: [1, 2, 3, 4, 5].map((n) => `${n}0000000-0000-4000-8000-00000000000a`),
  'numeric(20,2)': ['0.10', '0.20', '19.90', '-5.00', '100.00', '123456789012345678.91'],
  boolean: ['true', 'false'],
} as const;

export type Type = keyof typeof VALUES;

export interface Column {
  readonly name: string;
  readonly type: Type;
}

export interface TableSchema {
  readonly name: string;
  readonly key: readonly Column[];
  /** The columns outside the key. The first is `owner`, which is never null. */
  readonly others: readonly Column[];
  readonly format: 'rows' | 'debezium';
  /** Whether the record key is `{owner}/{KEY}`, which changes with the owner. */
  readonly hasTemplate: boolean;
}

interface Statement {
  readonly kind: 'upsert' | 'update' | 'delete' | 'change key' | 'truncate';
  readonly table: number;
  readonly picks: readonly number[];
}

export type Transaction = readonly Statement[];

/** Generated numbers select from lists, so that every choice is valid and shrinks on its own. */
export const pick = <T>(list: readonly T[], n: number): T => list[n % list.length];

export const choice = fc.noBias(fc.nat(839));

const KEYS: readonly Type[][] = [['int'], ['int'], ['text'], ['bigint'], ['uuid'], ['int', 'text']];

const columnsOf = (prefix: string, types: readonly Type[]): Column[] =>
  types.map((type, at) => ({ name: `${prefix}${at}`, type }));

export const schemas: fc.Arbitrary<TableSchema[]> = fc
  .array(
    fc.record({
      key: fc.constantFrom(...KEYS),
      others: fc.array(fc.constantFrom(...(Object.keys(VALUES) as Type[])), { minLength: 1, maxLength: 3 }),
      format: fc.constantFrom('rows', 'debezium'),
      hasTemplate: fc.boolean(),
    }),
    { minLength: 2, maxLength: 3 },
  )
  .map((tables) =>
    tables.map(({ key, others, format, hasTemplate }, at) => ({
      name: `t${at}`,
      key: columnsOf('k', key),
      others: [{ name: 'owner', type: 'text' }, ...columnsOf('v', ['int', ...others])],
      format,
      hasTemplate,
    })),
  );

const KINDS = { upsert: 24, update: 8, delete: 4, 'change key': 4, truncate: 1 };

export const transactions: fc.Arbitrary<Transaction> = fc.array(
  fc.record({
    kind: fc.oneof(
      ...Object.entries(KINDS).map(([kind, weight]) => ({
        arbitrary: fc.constant(kind as Statement['kind']),
        weight,
      })),
    ),
    table: choice,
    picks: fc.array(choice, { minLength: 7, maxLength: 7 }),
  }),
  { minLength: 1, maxLength: 6 },
);

export const namesOf = (columns: readonly Column[]): string[] => columns.map(({ name }) => name);

/** Selects a column so that its JSON is that of a source, which writes a `numeric` as text. */
export const encodedSqlOf = ({ name, type }: Column): string =>
  type === 'numeric(20,2)' ? `${name}::text` : name;

export function createTable({ name, key, others }: TableSchema): string {
  const columns = [...key, ...others].map((column) => `${column.name} ${column.type}`);
  return `CREATE TABLE ${name} (${columns}, PRIMARY KEY (${namesOf(key)}));
    ALTER TABLE ${name} ALTER owner SET NOT NULL, REPLICA IDENTITY FULL;`;
}

function statementOf(tables: readonly TableSchema[], { kind, table, picks }: Statement): string {
  const { name, key, others } = pick(tables, table);
  const literal = (column: Column, n: number) => {
    const isNullable = column.name.startsWith('v');
    const value = pick([...VALUES[column.type], ...(isNullable ? [null] : [])], n);
    return `${value === null ? 'NULL' : pg.escapeLiteral(value)}::${column.type}`;
  };
  const literals = (columns: readonly Column[], from: number) =>
    columns.map((column, at) => literal(column, picks[from + at]));
  const all = [...key, ...others];
  const tested = pick(all, picks[0]);
  const condition = `${tested.name} IS NOT DISTINCT FROM ${literal(tested, picks[1])}`;
  switch (kind) {
    case 'upsert':
      return `INSERT INTO ${name} VALUES (${literals(all, 0)}) ON CONFLICT (${namesOf(key)})
        DO UPDATE SET ${namesOf(others).map((column) => `${column} = excluded.${column}`)}`;
    case 'update': {
      const changed = pick(others, picks[2]);
      return `UPDATE ${name} SET ${changed.name} = ${literal(changed, picks[3])} WHERE ${condition}`;
    }
    case 'delete':
      return `DELETE FROM ${name} WHERE ${condition}`;
    case 'change key': {
      const [columns, from, to] = [namesOf(key), literals(key, 0), literals(key, 2)];
      return `UPDATE ${name} SET (${columns}) = ROW(${to}) WHERE (${columns}) = (${from})
        AND NOT EXISTS (SELECT FROM ${name} WHERE (${columns}) = (${to}))`;
    }
    case 'truncate':
      return `TRUNCATE ${name}`;
  }
}

export const sqlOf = (tables: readonly TableSchema[], transaction: Transaction): string =>
  `BEGIN; ${transaction.map((statement) => `${statementOf(tables, statement)};`).join(' ')} COMMIT`;
