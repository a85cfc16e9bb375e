/** Follows the definitions of the captured tables during a session, and keeps an encoder for each. */

import type { State } from '../state.ts';
import type { SourceContext } from '../writer.ts';
import { readServer, readTable, readTypes, type Table } from './catalog.ts';
import type { Connection } from './connection.ts';
import type { Column, Relation, TypeName } from './pgoutput.ts';
import { fingerprintOf, identityProblems, tableProblems } from './preflight.ts';
import { layoutOf, TableEncoder } from './table-encoder.ts';
import type { DataType } from './values.ts';

export const replicatedColumns = ({ columns }: Table): Column[] =>
  columns.filter(({ isGenerated }) => !isGenerated);

export class CapturedTables {
  readonly all: readonly Table[];
  readonly #context: SourceContext;
  readonly #database: Connection;
  readonly #state: State;
  readonly #typeNames = new Map<number, TypeName>();
  readonly #encoders = new Map<number, TableEncoder>();
  readonly #warnings = new Set<string>();

  constructor(context: SourceContext, database: Connection, tables: readonly Table[], state: State) {
    this.#state = state;
    this.#context = context;
    this.#database = database;
    this.all = tables;
  }

  /** Returns undefined for a table that is not captured. */
  encoderOf(oid: number): TableEncoder | undefined {
    return this.#encoders.get(oid);
  }

  /** Returns the captured table if its columns have changed. */
  async onRelation({ oid, schema, table: name, columns }: Relation): Promise<Table | undefined> {
    // The backlog may hold changes from before a table was renamed, or dropped and created again.
    const table =
      this.all.find((each) => each.oid === oid) ??
      this.all.find(({ settings }) => settings.schema === schema && settings.table === name);
    const previous = this.#encoders.get(oid);
    this.#encoders.delete(oid);
    if (!table) return undefined;
    const encoder = await this.load(oid, table, columns);
    if (layoutOf(previous?.columns ?? replicatedColumns(table)) === layoutOf(columns)) return undefined;
    this.#context.logger.warn(
      { table: table.name, columns: encoder.included },
      'The columns of a table changed. To rewrite the records of its existing rows, change snapshotVersion',
    );
    return table;
  }

  async load(oid: number, table: Table, columns: readonly Column[]): Promise<TableEncoder> {
    const encoder = await this.newEncoder(table, columns);
    this.#encoders.set(oid, encoder);
    return encoder;
  }

  async newEncoder(table: Table, columns: readonly Column[]): Promise<TableEncoder> {
    const types = await readTypes(this.#database, columns);
    for (const column of columns)
      if (!types.has(column.type)) await this.#replaceDroppedType(types, table, column);
    const { excluded = [] } = this.#state.tables.find(({ topic }) => topic === table.settings.topic) ?? {};
    return new TableEncoder(
      table,
      { columns, types, excluded },
      this.#context.settings,
      this.#database.client.database ?? '',
    );
  }

  onType(type: TypeName): void {
    this.#typeNames.set(type.oid, type);
  }

  /** Migrations replace enums and domains. The stream still names the base type, which starts with `_` for an array. */
  async #replaceDroppedType(types: Map<number, DataType>, table: Table, column: Column): Promise<void> {
    const { schema, name = '' } = this.#typeNames.get(column.type) ?? {};
    const builtIn = schema === '' ? name : name.startsWith('_') ? '_text' : 'text';
    const base = Number(
      await this.#database.text("SELECT format('pg_catalog.%I', $1::text)::regtype::oid", [builtIn]),
    );
    for (const [oid, type] of await readTypes(this.#database, [{ ...column, type: base }])) {
      types.set(oid, type);
      if (oid === base) types.set(column.type, type);
    }
    this.#warnOnce(
      `The earlier type of ${table.name}.${column.name} was dropped, so its values are read as ${builtIn}`,
    );
  }

  /**
   * Returns the current definition of a table.
   * @throws Error if it requires a new session, which checks it and takes a snapshot
   */
  async verify(table: Table): Promise<Table> {
    const { settings } = this.#context;
    const current = await readTable(this.#database, settings.slot, table.settings);
    if (!current || current.isFiltered || fingerprintOf(current, settings) !== fingerprintOf(table, settings))
      throw new Error(`the table ${table.name} was replaced, or its primary key or publication changed`);
    for (const problem of [...tableProblems(current), ...identityProblems(current)]) this.#warnOnce(problem);
    return current;
  }

  /** The stream does not report that a table was dropped or is no longer published. */
  async verifyAll(): Promise<void> {
    const { publication } = await readServer(this.#database, this.#context.settings);
    if (!publication?.hasOptions) throw new Error('the publication was dropped or altered');
    for (const table of this.all) await this.verify(table);
  }

  #warnOnce(message: string): void {
    if (!this.#warnings.has(message)) this.#context.logger.warn({}, message);
    this.#warnings.add(message);
  }
}
