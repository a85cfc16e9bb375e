/** A generated case, and the database that judges it. */
import * as fc from 'fast-check';
import type pg from 'pg';
import { type Query, queries, type Relation, Translation, viewSqlOf } from './queries.ts';
import {
  choice,
  createTable,
  schemas,
  sqlOf,
  type TableSchema,
  type Transaction,
  transactions,
} from './schemas.ts';

export const VIEWS = ['first', 'second'];

type Disturbance =
  | { readonly kind: 'nothing' | 'restart source' | 'restart sink' | 'crash node' | 'restart' }
  | { readonly kind: 'rescale'; readonly instances: number }
  /** Changes the functions of all views. */
  | { readonly kind: 'edit' | 'rolling edit' | 'edit and reset' }
  /** Writes another query to the topic of a view. */
  | { readonly kind: 'replace'; readonly view: number; readonly query: Query };

/** Half of a round's transactions are in flight when its disturbance begins. The others run during it. */
export interface Round {
  readonly transactions: readonly Transaction[];
  readonly disturbance: Disturbance;
}

const disturbances: fc.Arbitrary<Disturbance> = fc.oneof(
  fc.record({ kind: fc.constantFrom('nothing', 'restart source', 'restart sink', 'crash node', 'restart') }),
  fc.record({ kind: fc.constantFrom('edit', 'rolling edit', 'edit and reset') }),
  fc.oneof(
    fc.record({ kind: fc.constant('rescale'), instances: fc.integer({ min: 1, max: 3 }) }),
    fc.record({ kind: fc.constant('replace'), view: choice, query: queries }),
  ),
);

export const cases = (size: { rounds: number; transactions: number }) => {
  const batch = fc.array(transactions, { minLength: size.transactions, maxLength: 8, size: 'max' });
  return fc.record({
    tables: schemas,
    queries: fc.array(queries, { minLength: VIEWS.length, maxLength: VIEWS.length }),
    partitions: fc.integer({ min: 1, max: 3 }),
    consistent: fc.boolean(),
    /** These reach the topics through the snapshot. */
    initial: batch,
    rounds: fc.array(fc.record({ transactions: batch, disturbance: disturbances }), {
      minLength: size.rounds,
      maxLength: 5,
      size: 'max',
    }),
  });
};

export type Case = ReturnType<typeof cases> extends fc.Arbitrary<infer C> ? C : never;

/** The rows of a view by record key, with every value as text. */
export type Contents = Record<string, Record<string, string | null>>;

export function contentsOf(rows: Iterable<readonly [key: string, row: unknown]>): Contents {
  const textsOf = (row: unknown) =>
    Object.fromEntries(
      Object.entries(row as object).map(([name, value]) => [name, value === null ? null : `${value}`]),
    );
  return Object.fromEntries(Array.from(rows, ([key, row]) => [key, textsOf(row)]));
}

/** The tables of a case, and the current version of its queries. */
export class Judge {
  /** All that has happened, for the report of a failure. */
  readonly log: string[] = [];
  readonly #db: pg.Pool;
  readonly #tables: readonly TableSchema[];
  readonly #queries: { prefix: string; query: Query }[];
  #variant = 0;

  constructor(db: pg.Pool, { tables, queries }: Case) {
    this.#db = db;
    this.#tables = tables;
    this.#queries = queries.map((query, at) => ({ prefix: VIEWS[at], query }));
  }

  get relations(): Relation[] {
    return this.#queries.map(({ prefix, query }) =>
      new Translation(this.#tables, prefix, this.#variant).of(query),
    );
  }

  async createTables(): Promise<void> {
    await this.#db.query('DROP SCHEMA public CASCADE; CREATE SCHEMA public');
    for (const table of this.#tables) await this.#run(createTable(table));
    this.#logQueries();
  }

  commit(transaction: Transaction): Promise<void> {
    return this.#run(sqlOf(this.#tables, transaction));
  }

  /** Returns true if the disturbance changes a query. */
  follow(disturbance: Disturbance): boolean {
    this.log.push(`-- ${disturbance.kind}`);
    if (disturbance.kind === 'replace') {
      const at = disturbance.view % VIEWS.length;
      this.#queries[at] = { prefix: `${this.#queries[at].prefix}x`, query: disturbance.query };
    } else if (disturbance.kind.includes('edit')) this.#variant++;
    else return false;
    this.#logQueries();
    return true;
  }

  /** Returns PostgreSQL's result for each view. */
  results(): Promise<Contents[]> {
    return Promise.all(this.relations.map((relation) => this.read(viewSqlOf(relation))));
  }

  /** Reads a query with the columns `key` and `data`. */
  async read(query: string): Promise<Contents> {
    const text = `SELECT key, (SELECT jsonb_object_agg(field.key, value) FROM jsonb_each_text(data) field) FROM (${query}) rows`;
    return Object.fromEntries((await this.#db.query({ text, rowMode: 'array' })).rows);
  }

  /** Adds the history of the case to a failure. */
  async explaining(run: () => Promise<void>): Promise<void> {
    try {
      await run();
    } catch (error) {
      (error as Error).message += `\n${this.log.join('\n')}`;
      throw error;
    }
  }

  #logQueries(): void {
    this.log.push(...this.relations.map(({ sql }, at) => `-- ${VIEWS[at]}: ${sql.replace(/\s+/g, ' ')}`));
  }

  async #run(sql: string): Promise<void> {
    this.log.push(sql.replace(/\s+/g, ' '));
    await this.#db.query(sql);
  }
}
