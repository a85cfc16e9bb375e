/**
 * Keeps an encoder for each table of the stream. The stream describes a table as it was at the time of a change, so it
 * also reveals migrations that were undone before the catalog was read.
 */

import type { SourceContext } from '../writer.ts';
import type { CapturedTable } from './captured-table.ts';
import type { CapturedTables } from './captured-tables.ts';
import { readTypes } from './catalog.ts';
import type { Connection } from './connection.ts';
import { mismatchOf } from './last-definition.ts';
import type { Column, Relation, StreamMessage, TypeName } from './pgoutput.ts';
import { replicatedColumns, type Table } from './row-key.ts';
import { fitsColumns } from './shape.ts';
import { keyColumnsOf, layoutOf, TableEncoder } from './table-encoder.ts';
import type { DataType } from './values.ts';

export interface Route {
  readonly captured: CapturedTable;
  readonly encoder: TableEncoder;
  /** The enum values that the encoder has met, and the catalog lacked. */
  readonly newLabels: [type: number, label: string][];
}

/** The stream names its columns, and only the catalog shows which of them were excluded under another name. */
export function excludedOf(captured: CapturedTable, table: Table, columns: readonly Column[]): string[] {
  const { hidden, settings } = table;
  const ids = new Map(table.columns.map(({ name, id }) => [name, id]));
  // Once a hidden column has lost its name, a name that the table no longer has may have been another of its names.
  // The renames of a halted table are not followed at all.
  const mayHaveMoved = hidden.some(({ name, id }) => captured.isHalted || ids.get(name) !== id);
  const isHidden = (id: string | undefined): boolean =>
    id === undefined ? mayHaveMoved : hidden.some((each) => each.id === id);
  const omitted = columns
    .map(({ name }) => name)
    .filter((name) => isHidden(ids.get(name)) || settings.columns?.includes(name) === false);
  return [...settings.exclude, ...(captured.entry?.excluded ?? []), ...omitted];
}

export class Encoders {
  readonly #context: SourceContext;
  readonly #database: Connection;
  readonly #tables: CapturedTables;
  readonly #untilVisible: (xid: number) => Promise<void>;
  readonly #relations = new Map<number, Relation>();
  readonly #typeNames = new Map<number, TypeName>();
  /** The descriptions whose columns were identified in the catalog. The stream sends a new one after each migration. */
  readonly #identified = new WeakSet<Relation>();
  /** Null for a table whose changes are skipped. */
  readonly #routes = new Map<number, Route | null>();
  #version = 0;
  #lastRelation: number | undefined;

  constructor(
    context: SourceContext,
    database: Connection,
    tables: CapturedTables,
    untilVisible: (xid: number) => Promise<void>,
  ) {
    this.#context = context;
    this.#database = database;
    this.#tables = tables;
    this.#untilVisible = untilVisible;
  }

  onType(type: TypeName): void {
    this.#typeNames.set(type.oid, type);
  }

  onRelation(relation: Relation): void {
    this.#routes.delete(relation.oid);
    this.#relations.set(relation.oid, relation);
    this.#lastRelation = relation.oid;
  }

  /** Call it for each change. The first change of a partition follows the Relation of its parent, and then its own. */
  takeLastRelation(): number | undefined {
    const oid = this.#lastRelation;
    this.#lastRelation = undefined;
    return oid;
  }

  /** Returns undefined if the route must be loaded. */
  routeOf(oid: number): Route | null | undefined {
    if (this.#version !== this.#tables.version) {
      this.#version = this.#tables.version;
      this.#routes.clear();
    }
    return this.#routes.get(oid);
  }

  /** `partition` is the one that the change of transaction `xid` belongs to, if the stream has just named it. */
  async load(oid: number, xid: number, partition?: number): Promise<Route | null> {
    const relation = this.#relations.get(oid);
    if (!relation) throw new Error('PostgreSQL sent a change without describing its table');
    const hasLayout = (table: Table | undefined): boolean =>
      table?.oid === oid && layoutOf(replicatedColumns(table)) === layoutOf(relation.columns);
    const hasPartition = (table: Table | undefined): boolean =>
      partition === undefined || table?.parts.some((part) => part.oid === partition) === true;
    const known = this.#tables.find(relation)?.table;
    // Migrations can give an excluded column the name of another, and leave the same layout.
    const isTrusted = (table: Table | undefined): boolean =>
      hasLayout(table) && (table?.hidden.length === 0 || this.#identified.has(relation));
    if (!isTrusted(known) || !hasPartition(known)) await this.#catchUp(xid);
    const captured = this.#tables.find(relation);
    const table = captured?.table;
    const mismatch =
      table && captured.isHalted && !isTrusted(table)
        ? this.#mismatchOf(captured, table, relation)
        : undefined;
    if (!captured || !table || mismatch) {
      if (captured || !this.#tables.hasAllTables)
        this.#tables.warnOnce(
          `Skipping changes of ${relation.schema}.${relation.table}, which is not captured now${mismatch ? `: ${mismatch}` : ''}.`,
        );
      this.routeOf(oid);
      this.#routes.set(oid, null);
      return null;
    }
    if (!captured.isHalted) this.#identified.add(relation);
    const disguises = this.#disguisesOf(captured, table, relation, xid);
    if (disguises.length > 0) captured.outdate('migration', 'an excluded column may have had another name');
    const key = [...table.primaryKey, ...keyColumnsOf(table)].find((name) => disguises.includes(name));
    if (key !== undefined) {
      this.#tables.warnOnce(
        `Skipping changes of ${table.name}, because their key column ${key} may be an excluded column under another name.`,
      );
      this.routeOf(oid);
      this.#routes.set(oid, null);
      return null;
    }
    const route = this.routeOf(oid) ?? (await this.#newRoute(captured, table, relation.columns, disguises));
    this.#routes.set(oid, route);
    const included = relation.columns.filter(({ name }) => route.encoder.included.includes(name));
    if (table.oid !== oid) captured.outdate('migration', 'the table was replaced');
    else if (!fitsColumns(table, included)) captured.outdate('migration', 'its columns changed');
    else if (!captured.isHalted && !hasPartition(table) && table.settings.onTruncate === 'delete')
      captured.outdate('migration', 'a partition was detached or dropped');
    return route;
  }

  /** Returns the columns of a change that their names would let through, although they may be excluded ones. */
  #disguisesOf(captured: CapturedTable, table: Table, relation: Relation, xid: number): string[] {
    if (table.hidden.length === 0) return [];
    const excluded = excludedOf(captured, table, relation.columns);
    return disguisesOf(table, relation, xid).filter((name) => !excluded.includes(name));
  }

  #mismatchOf({ problems }: CapturedTable, table: Table, relation: Relation): string | undefined {
    const mayBeFiltered = problems.some(({ cause }) => cause === 'publication');
    return mayBeFiltered && layoutOf(replicatedColumns(table)) !== layoutOf(relation.columns)
      ? 'the publication may omit columns'
      : mismatchOf(table, relation);
  }

  /** Makes sure that the definitions are not older than a transaction. */
  async #catchUp(xid: number): Promise<void> {
    if (this.#tables.visible?.includes(xid)) return;
    await this.#untilVisible(xid);
    await this.#tables.poll();
  }

  async #newRoute(
    captured: CapturedTable,
    table: Table,
    columns: readonly Column[],
    disguises: readonly string[],
  ): Promise<Route> {
    const types = await readTypes(this.#database, columns);
    for (const column of columns)
      if (!types.has(column.type)) await this.#replaceDroppedType(types, table, column);
    const newLabels: Route['newLabels'] = [];
    for (const { oid, labels } of Object.values(table.usedTypes).flat()) {
      const [type, known] = [types.get(oid), new Set(labels)];
      const onValue = (label: string): void => {
        if (!known.has(label)) newLabels.push([oid, label]);
        known.add(label);
      };
      if (type && labels) types.set(oid, { ...type, onValue });
    }
    const excluded = [...excludedOf(captured, table, columns), ...disguises];
    for (const { name } of table.settings.columns ? [] : columns)
      if (excluded.includes(name) && !captured.entry?.excluded?.includes(name))
        this.#tables.warnOnce(
          `${table.name}.${name} is omitted, because it may be an excluded column under another name`,
        );
    const database = this.#database.client.database ?? '';
    const encoder = new TableEncoder(table, { columns, types, excluded }, this.#context.settings, database);
    return { captured, encoder, newLabels };
  }

  /** An enum value may have been added, written and renamed between two polls. */
  async checkLabels({ captured, newLabels }: Route, xid: number): Promise<void> {
    await this.#catchUp(xid);
    const types = Object.values(captured.table?.usedTypes ?? {}).flat();
    for (const [oid, label] of newLabels.splice(0))
      if (!types.some((type) => type.oid === oid && type.labels?.includes(label)))
        captured.outdate('migration', 'an enum value was renamed');
  }

  /** Makes the next change of a table load its types again. */
  forget(oid: number): void {
    this.#routes.delete(oid);
  }

  /**
   * Composite types change without a Relation message. One with another number of attributes is left until a value
   * does not fit, because the messages may precede the change.
   */
  async refreshComposites(messages: readonly StreamMessage[]): Promise<void> {
    for (const [oid, route] of this.#routes) {
      if (!route?.encoder.composites.size || !messages.some((each) => each.tag === 'row' && each.oid === oid))
        continue;
      const types = await readTypes(this.#database, route.encoder.columns);
      const hasChanged = [...route.encoder.composites].some(([type, { attributes }]) => {
        const current = types.get(type)?.attributes ?? [];
        return current.length === attributes.length && layoutOf(current) !== layoutOf(attributes);
      });
      if (hasChanged) this.forget(oid);
    }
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
    this.#tables.warnOnce(
      `The earlier type of ${table.name}.${column.name} was dropped, so its values are read as ${builtIn}`,
    );
  }
}

/**
 * Finds an excluded column that had another name at the time of a change, and has its own again. The catalog shows
 * nothing of that, but the stream lists the columns in the order of their numbers.
 * Returns the names under which a change of the transaction `xid` may hold a hidden column of the table.
 */
function disguisesOf(table: Table, { oid, columns }: Relation, xid: number): string[] {
  if (oid !== table.oid) return [];
  const names = columns.map(({ name }) => name);
  const current = replicatedColumns(table);
  const prefix = `${oid}.`;
  const hidden = table.hidden
    .filter(({ id }) => id.startsWith(prefix))
    .map(({ name, id }) => ({ name, number: Number(id.slice(prefix.length)) }));
  const numbers = names.flatMap(
    (name) => [...current, ...hidden].find((each) => each.name === name)?.number ?? [],
  );
  const isInOrder = numbers.every((number, at) => number > (numbers[at - 1] ?? 0));
  // True if no column has moved since the change, although some may have been renamed or added.
  const isAligned =
    names.length <= current.length &&
    names.every((name, at) => name === current[at].name || !current.some((each) => each.name === name));

  return hidden.flatMap(({ name, number }) => {
    const column = table.columns.find((each) => each.number === number);
    // A column that has been dropped may not be part of the change at all.
    if (column ? column.isGenerated : isInOrder || !names.includes(name)) return [];
    const first = current.filter((each) => each.number < number).length;
    // Each earlier column that has been dropped may still have existed.
    const dropped = number - 1 - table.columns.filter((each) => each.number < number).length;
    const candidates = names.slice(first, first + 1 + (isAligned ? 0 : dropped));
    // A rename changes the version, which is a transaction id that wraps around.
    const hasKeptName = column && ((Number(column.version) - xid) | 0) < 0;
    return hasKeptName && candidates.includes(column.name) ? [] : candidates;
  });
}
