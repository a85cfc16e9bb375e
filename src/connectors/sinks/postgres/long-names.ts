/**
 * Handles table and schema names that PostgreSQL truncates. Statements contain the whole name, because the
 * result of the truncation depends on the database's encoding.
 */

import type { Logger } from '../../../core/platform/ports.ts';
import { type Database, quoted } from '../../postgres/database.ts';
import { EQUALS, stringOf } from '../../postgres/names.ts';
import { reasonOf, stateOf } from '../../postgres/sql-states.ts';
import { SinkError } from '../errors.ts';
import { createMissingTable, oidOf } from './create-table.ts';
import { NAME_BYTES_MAX } from './literals.ts';

/** PostgreSQL truncates between characters, and a character has up to four bytes. */
const TRUNCATED_BYTES_MIN = NAME_BYTES_MAX - 3;

/** The query for the schema and name that a table has, or will have when the sink creates it. */
const storedNameQuery = (qualified: string, schema: string | undefined, table: string): string => `
  SELECT ${stringOf(table)}::pg_catalog.name AS "table", COALESCE(${schema === undefined ? 'NULL' : stringOf(schema)}::pg_catalog.name,
    (SELECT nspname FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid ${EQUALS} relnamespace
      WHERE c.oid ${EQUALS} ${oidOf(qualified)}),
    pg_catalog.current_schema()) AS schema`;

interface StoredName {
  readonly schema: string | null;
  readonly table: string;
}

/** A row of `odradek_table_names`: the first sink that wrote to a table, and the name that it used. */
interface Claim {
  readonly sink: string;
  readonly fullName: string;
}

export class LongNames {
  readonly #database: Database;
  readonly #group: string;
  readonly #logger: Logger;
  readonly #checks = new Map<string, Promise<void>>();
  readonly #warned = new Set<string>();

  constructor(database: Database, group: string, logger: Logger) {
    this.#database = database;
    this.#group = group;
    this.#logger = logger;
  }

  /**
   * Warns of a truncated name, and records it for other sinks. Also checks a name that fits, if it is long
   * enough to be the truncation of another.
   * @throws SinkError if a sink has written to the same table under a different name
   */
  async check(qualified: string, schema: string | undefined, table: string): Promise<void> {
    if ([schema ?? '', table].every((name) => Buffer.byteLength(name) < TRUNCATED_BYTES_MIN)) return;
    const check = this.#checks.get(qualified) ?? this.#check(qualified, schema, table);
    this.#checks.set(qualified, check);
    try {
      await check;
    } catch (error) {
      this.#checks.delete(qualified);
      throw error;
    }
  }

  async #check(qualified: string, schema: string | undefined, table: string): Promise<void> {
    const [stored] = await this.#database.query<StoredName>(storedNameQuery(qualified, schema, table));
    // Without a schema in the search path the table cannot be created, and that error is the clearer one.
    if (!stored?.schema) return;
    this.#warnIfTruncated(schema ?? stored.schema, stored.schema);
    this.#warnIfTruncated(table, stored.table);
    const fullName = `${quoted(schema ?? stored.schema)}.${quoted(table)}`;
    const storedName = `${quoted(stored.schema)}.${quoted(stored.table)}`;
    const claims = `${quoted(stored.schema)}.odradek_table_names`;
    let claim: Claim;
    try {
      claim = await this.#claim(claims, stored.table, fullName);
    } catch (error) {
      // Class 42 covers a missing privilege, and a table of the same name that has other columns.
      if (!stateOf(error)?.startsWith('42')) throw error;
      this.#logger.warn(
        { table: storedName, reason: reasonOf(error) },
        `the sink cannot use ${claims}, so it cannot detect another sink whose table name PostgreSQL truncates to the same name`,
      );
      return;
    }
    if (claim.fullName === fullName) return;
    // An operator may respond to the warning by configuring the truncated name.
    if (claim.sink === this.#group && fullName === storedName) return;
    throw new SinkError(
      'STORE_REFUSES',
      `${fullName} would share the table ${storedName} with ${claim.fullName} of the sink ${claim.sink}, because PostgreSQL truncates names to ${NAME_BYTES_MAX} bytes; set table to a name that differs within that length, or give both sinks the same name to share the table. If the other name is no longer in use, run: DELETE FROM ${claims} WHERE table_name ${EQUALS} '${stored.table.replaceAll("'", "''")}'`,
    );
  }

  /** Returns the claim on a table, after inserting this sink's if there is none. */
  async #claim(claims: string, table: string, fullName: string): Promise<Claim> {
    const columns =
      'table_name pg_catalog.text PRIMARY KEY, full_name pg_catalog.text NOT NULL, sink pg_catalog.text NOT NULL';
    await createMissingTable(this.#database, claims, columns);
    for (;;) {
      // Read first, so that a role without the INSERT privilege still detects a collision.
      const [claim] = await this.#database.query<Claim>(
        `SELECT sink, full_name AS "fullName" FROM ${claims} WHERE table_name ${EQUALS} ${stringOf(table)}`,
      );
      if (claim) return claim;
      const inserted = await this.#database.query(
        `INSERT INTO ${claims} (table_name, full_name, sink) VALUES (${[table, fullName, this.#group].map(stringOf)})
          ON CONFLICT (table_name) DO NOTHING RETURNING sink`,
      );
      if (inserted.length > 0) return { sink: this.#group, fullName };
    }
  }

  #warnIfTruncated(name: string, truncated: string): void {
    if (name === truncated || this.#warned.has(name)) return;
    this.#warned.add(name);
    this.#logger.warn(
      { name, truncated },
      `PostgreSQL truncates this name to ${NAME_BYTES_MAX} bytes; the sink uses the truncated name`,
    );
  }
}
