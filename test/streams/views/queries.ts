/** Generates queries, and translates each of them twice: into SQL, and into the operators of a table. */
import * as fc from 'fast-check';
import pg from 'pg';
import {
  count,
  countDistinct,
  type Key,
  max,
  mean,
  min,
  sum,
  type Table,
} from '../../../src/streams/index.ts';
import {
  type Column,
  choice,
  encodedSqlOf,
  namesOf,
  pick,
  type TableSchema,
  type Type,
  VALUES,
} from './schemas.ts';

/** The types of the columns are generated, so the compiler cannot know them. */
export type Row = Record<string, never>;
export type Rows = Table<Row, unknown>;

const SIMPLE_STEPS = ['filter', 'group', 'group by two', 'prefix key', 'replace key', 'top'] as const;
const JOINS = ['join', 'leftJoin', 'outerJoin'] as const;

interface Step {
  readonly kind: (typeof SIMPLE_STEPS)[number] | (typeof JOINS)[number];
  readonly picks: readonly number[];
  /** The right side of a join. */
  readonly other?: Query;
}

export interface Query {
  readonly table: number;
  readonly steps: readonly Step[];
}

const picks = fc.array(choice, { minLength: 5, maxLength: 5 });
const simpleStep = fc.record({ kind: fc.constantFrom('filter', 'group', ...SIMPLE_STEPS), picks });
const queryOf = (step: fc.Arbitrary<Step>, minLength: number, maxLength: number) =>
  fc.record({ table: choice, steps: fc.array(step, { minLength, maxLength }) });
const join = fc.record({ kind: fc.constantFrom(...JOINS), picks, other: queryOf(simpleStep, 0, 1) });

export const queries: fc.Arbitrary<Query> = queryOf(fc.oneof(simpleStep, simpleStep, join), 1, 4);

export interface Relation {
  readonly sql: string;
  readonly columns: readonly Column[];
  /** The columns whose values are the key of a row. */
  readonly key: readonly Column[];
  build(tableOf: (name: string) => Rows): Rows;
}

const isNumeric = ({ type }: Column) => type === 'int' || type === 'bigint' || type === 'numeric(20,2)';
const isOrdered = (column: Column) => isNumeric(column) || column.type === 'text';

const keyOf = (row: Row, from: readonly Column[], as: readonly Column[]): Key =>
  from.length === 1
    ? row[from[0].name]
    : Object.fromEntries(from.map(({ name }, at) => [as[at].name, row[name]]));

/** The values of some columns as one text, in SQL and in JavaScript. */
const joinedSql = (columns: readonly Column[]) =>
  `concat_ws('/', 'r', ${namesOf(columns).map((name) => `coalesce(${name}::text, '-')`)})`;
const joined = (row: Row, columns: readonly Column[]) =>
  ['r', ...namesOf(columns).map((name) => row[name] ?? '-')].join('/');

/** Returns the query of a view: each record key, with its row as a JSON object. */
export function viewSqlOf({ sql, key }: Relation): string {
  const text =
    key.length === 1
      ? `coalesce(${key[0].name}::text, '\\N')`
      : `(SELECT to_json(key) FROM (SELECT ${key.map(encodedSqlOf)}) key)::text`;
  return `SELECT ${text} AS key, to_jsonb(view) AS data FROM (${sql}) view`;
}

/**
 * Translates one query. Another `variant` selects other columns and constants of the same types, as an edit of the
 * functions does. The operators and their names stay the same.
 */
export class Translation {
  readonly #tables: readonly TableSchema[];
  readonly #prefix: string;
  readonly #variant: number;
  #names = 0;

  constructor(tables: readonly TableSchema[], prefix: string, variant: number) {
    this.#tables = tables;
    this.#prefix = prefix;
    this.#variant = variant;
  }

  of({ table, steps }: Query): Relation {
    const { name, key, others } = pick(this.#tables, table);
    let relation: Relation = {
      sql: `SELECT * FROM ${name}`,
      columns: [...key, ...others],
      key,
      build: (tableOf) => tableOf(name),
    };
    for (const step of steps) relation = this.#step(relation, step);
    return relation;
  }

  #step(input: Relation, { kind, picks, other }: Step): Relation {
    switch (kind) {
      case 'filter':
        return this.#filter(input, picks);
      case 'group':
        return this.#group(input, picks, 1);
      case 'group by two':
        return this.#group(input, picks, 2);
      case 'prefix key':
        return this.#prefixKey(input, picks);
      case 'replace key':
        return input.key.length === 1 ? this.#replaceKey(input, picks) : this.#prefixKey(input, picks);
      case 'top':
        return this.#top(input, picks);
      default:
        return this.#join(input, this.of(other as Query), kind, picks);
    }
  }

  #name(): string {
    return `${this.#prefix}_${this.#names++}`;
  }

  #newColumn(type: Type): Column {
    return { name: this.#name(), type };
  }

  /** The type of the column does not depend on the variant. Every relation has a numeric column. */
  #column({ columns }: Relation, n: number, fits = (_: Column) => true): Column {
    const { type } = pick(columns.filter(fits), n);
    const candidates = columns.filter((column) => column.type === type);
    return pick(candidates, n + this.#variant);
  }

  #filter(input: Relation, picks: readonly number[]): Relation {
    const { name, type } = this.#column(input, picks[0]);
    const constant = pick<string>(VALUES[type], picks[1] + this.#variant);
    const tests: [string, (value: unknown) => boolean][] = [
      [`${name}::text IS DISTINCT FROM ${pg.escapeLiteral(constant)}`, (value) => `${value}` !== constant],
      [`${name} IS NOT NULL`, (value) => value !== null],
    ];
    if (type === 'int')
      tests.push([`${name} >= ${constant}`, (value) => value !== null && Number(value) >= Number(constant)]);
    const [condition, keep] = pick(tests, picks[2] + this.#variant);
    return {
      ...input,
      sql: `SELECT * FROM (${input.sql}) input WHERE ${condition}`,
      build: (tableOf) => input.build(tableOf).filter((row) => keep(row[name])),
    };
  }

  #group(input: Relation, picks: readonly number[], width: number): Relation {
    const name = this.#name();
    const by = picks.slice(0, width).map((n) => this.#column(input, n));
    const key = by.map(({ type }) => this.#newColumn(type));
    const any = this.#column(input, picks[2]);
    const numeric = this.#column(input, picks[3], isNumeric);
    const ordered = this.#column(input, picks[4], isOrdered);
    const of = (column: Column) => (row: Row) => row[column.name];
    const extreme = picks[4] % 2 === 0 ? min : max;
    const parts: [Column, string, object][] = [
      [this.#newColumn('int'), 'count(*)::int', count()],
      picks[2] % 2 === 0
        ? [this.#newColumn('int'), `count(${any.name})::int`, count(of(any))]
        : [this.#newColumn('int'), `count(DISTINCT ${any.name})::int`, countDistinct(of(any))],
      [this.#newColumn(numeric.type), `sum(${numeric.name})`, sum(of(numeric))],
      [this.#newColumn(ordered.type), `${extreme.name}(${ordered.name})`, extreme(of(ordered))],
    ];
    const columns = [...key, ...parts.map(([column]) => column)];
    // Equal means can have different digits, so later steps only pass them on.
    if (numeric.type === 'numeric(20,2)')
      parts.push([this.#newColumn(numeric.type), `avg(${numeric.name})`, mean(of(numeric))]);
    const selected = [
      ...by.map((column, at) => `${column.name} AS ${key[at].name}`),
      ...parts.map(([column, sql]) => `${sql} AS ${column.name}`),
    ];
    const aggregates = Object.fromEntries(parts.map(([column, , aggregate]) => [column.name, aggregate]));
    return {
      sql: `SELECT ${selected} FROM (${input.sql}) input GROUP BY ${namesOf(by)}`,
      columns,
      key,
      build: (tableOf) =>
        input
          .build(tableOf)
          .groupBy((row) => keyOf(row, by, key))
          .aggregate(name, aggregates as never)
          .map(
            (totals, group) =>
              ({
                ...(totals as Row),
                ...(width === 1 ? { [key[0].name]: typed(group, key[0]) } : (group as Row)),
              }) as Row,
          ),
    };
  }

  /** Puts a column in front of the key, as for an ACL with `{sub}/*`. */
  #prefixKey(input: Relation, picks: readonly number[]): Relation {
    const parts = [this.#column(input, picks[0]), ...input.key];
    return this.#keyBy(this.#extended(input, 'text', joinedSql(parts), (row) => joined(row, parts)));
  }

  /** Several rows may have the new key. That with the smallest old key wins. */
  #replaceKey(input: Relation, picks: readonly number[]): Relation {
    const { name, type } = this.#column(input, picks[0]);
    const present = this.#present(input, name);
    const rekeyed = this.#keyBy(this.#extended(present, type, name, (row) => row[name]));
    const order = `${name}, ${input.key[0].name}::text`;
    return {
      ...rekeyed,
      sql: `SELECT DISTINCT ON (${name}) * FROM (${rekeyed.sql}) input ORDER BY ${order}`,
    };
  }

  #present(input: Relation, name: string): Relation {
    return {
      ...input,
      sql: `SELECT * FROM (${input.sql}) input WHERE ${name} IS NOT NULL`,
      build: (tableOf) => input.build(tableOf).filter((row) => row[name] !== null),
    };
  }

  #extended(input: Relation, type: Type, sql: string, compute: (row: Row) => unknown): Relation {
    const column = this.#newColumn(type);
    return {
      sql: `SELECT *, ${sql} AS ${column.name} FROM (${input.sql}) input`,
      columns: [...input.columns, column],
      key: input.key,
      build: (tableOf) => input.build(tableOf).map((row) => ({ ...row, [column.name]: compute(row) }) as Row),
    };
  }

  /** Makes the last column the key. */
  #keyBy(input: Relation): Relation {
    const name = this.#name();
    const key = input.columns.slice(-1);
    return { ...input, key, build: (tableOf) => input.build(tableOf).keyBy(name, (row) => row[key[0].name]) };
  }

  #top(given: Relation, picks: readonly number[]): Relation {
    const name = this.#name();
    const by = this.#column(given, picks[0], isNumeric).name;
    const input = this.#present(given, by);
    const size = 1 + (picks[1] % 4);
    const place = this.#newColumn('int');
    const order = `ORDER BY ${by} DESC, ${joinedSql(input.key)} DESC`;
    return {
      sql: `SELECT *, row_number() OVER (${order})::int AS ${place.name} FROM (${input.sql}) input ${order} LIMIT ${size}`,
      columns: [...input.columns, place],
      key: [place],
      build: (tableOf) =>
        input
          .build(tableOf)
          .top(name, size, (row) => [row[by], joined(row, input.key)])
          .map(({ rank, value }) => ({ ...value, [place.name]: rank }) as Row),
    };
  }

  /** Joins by foreign key if the left side has columns of the right key's types, and otherwise not at all. */
  #join(left: Relation, right: Relation, kind: (typeof JOINS)[number], picks: readonly number[]): Relation {
    const hasSameKey = [left, right].every(({ key }) => key.length === 1 && key[0].type === left.key[0].type);
    if (hasSameKey && (kind === 'outerJoin' || picks[3] % 2 === 0))
      return this.#joinByKey(left, right, kind, picks);
    if (!right.key.every((part) => left.columns.some(({ type }) => type === part.type))) return left;
    const name = this.#name();
    const on = right.key.map((part, at) => this.#column(left, picks[at], ({ type }) => type === part.type));
    const taken = this.#column(right, picks[2]);
    const added = this.#newColumn(taken.type);
    const condition = on.map((column, at) => `l.${column.name} = r.${right.key[at].name}`).join(' AND ');
    const method = kind === 'join' ? 'join' : 'leftJoin';
    return {
      sql: `SELECT l.*, r.${taken.name} AS ${added.name} FROM (${left.sql}) l ${SQL_JOINS[method]} (${right.sql}) r ON ${condition}`,
      columns: [...left.columns, added],
      key: left.key,
      build: (tableOf) =>
        left
          .build(tableOf)
          [method as 'leftJoin'](
            name,
            right.build(tableOf),
            (l, r) => ({ ...l, [added.name]: r?.[taken.name] ?? null }) as Row,
            {
              on: (row) =>
                on.some((column) => row[column.name] === null) ? null : keyOf(row, on, right.key),
            },
          ),
    };
  }

  /** Two null groups have the same key, so they match. */
  #joinByKey(
    left: Relation,
    right: Relation,
    kind: (typeof JOINS)[number],
    picks: readonly number[],
  ): Relation {
    const name = this.#name();
    const [a, b] = [left.key[0].name, right.key[0].name];
    const taken = [this.#column(left, picks[0], isNumeric), this.#column(right, picks[1])];
    const columns = [left.key[0], ...taken].map(({ type }) => this.#newColumn(type));
    const [key, first, second] = namesOf(columns);
    return {
      sql: `SELECT coalesce(l.${a}, r.${b}) AS ${key}, l.${taken[0].name} AS ${first}, r.${taken[1].name} AS ${second}
        FROM (${left.sql}) l ${SQL_JOINS[kind]} (${right.sql}) r ON coalesce(l.${a}::text, '-') = coalesce(r.${b}::text, '-')`,
      columns,
      key: [columns[0]],
      build: (tableOf) =>
        left.build(tableOf)[kind as 'outerJoin'](
          name,
          right.build(tableOf),
          (l, r) =>
            ({
              [key]: l?.[a] ?? r?.[b] ?? null,
              [first]: l?.[taken[0].name] ?? null,
              [second]: r?.[taken[1].name] ?? null,
            }) as Row,
        ),
    };
  }
}

const SQL_JOINS = { join: 'JOIN', leftJoin: 'LEFT JOIN', outerJoin: 'FULL JOIN' };

/** A function receives a scalar key as text. */
function typed(key: unknown, { type }: Column): unknown {
  if (key === null) return null;
  if (type === 'int') return Number(key);
  if (type === 'bigint') return BigInt(key as string);
  return type === 'boolean' ? key === 'true' : key;
}
