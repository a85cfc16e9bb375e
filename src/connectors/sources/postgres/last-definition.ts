/**
 * The backlog may hold changes of a table that has since been dropped or renamed, or cannot be captured any more.
 * They are written with the table's last usable definition, which the state keeps. It performs no I/O.
 */

import type { TableSettings } from '../settings.ts';
import type { TableState } from '../state.ts';
import type { Column, Relation } from './pgoutput.ts';
import { configOf } from './plan.ts';
import { replicatedColumns, type Table } from './row-key.ts';
import { keyColumnsOf } from './table-encoder.ts';

/**
 * Returns a table that can encode changes, but can be neither read nor published. Returns undefined if the config
 * names other columns now, because nothing can verify them.
 */
export function storedTable(entry: TableState, settings: TableSettings): Table | undefined {
  const { shape, layout, owner, hidden = [] } = entry;
  if (!shape || !layout || owner?.config !== configOf(settings)) return undefined;
  const { oid, key, width } = shape;
  const columns = layout.columns.map(([number, name, type, modifier]) => ({
    number,
    name,
    type,
    modifier,
    id: `${oid}.${number}`,
    version: '',
    isGenerated: false,
    isStored: false,
    isVirtual: false,
    isNullable: true,
    isToastable: false,
    canSelect: false,
    operators: null,
  }));
  const columnsOf = (numbers: readonly number[]): Table['columns'] =>
    numbers.flatMap((number) => columns.find((each) => each.number === number) ?? []);
  const captured = columnsOf(shape.columns.map(([number]) => number));
  // Another table that took the name may have replaced the hidden columns with its own.
  const revealsColumn = columns.some(
    (column) =>
      !captured.includes(column) &&
      !hidden.some(({ id }) => id === column.id) &&
      (settings.columns?.includes(column.name) ?? true),
  );
  if (revealsColumn) return undefined;
  return {
    settings,
    oid,
    name: layout.name,
    isPartitioned: !shape.parts[oid],
    columns,
    width,
    captured,
    hidden,
    primaryKey: columnsOf(key.numbers).map(({ name }) => name),
    keyKind: key.kind as Table['keyKind'],
    keyConstraint: layout.keyConstraint,
    untraced: undefined,
    ancestors: [],
    children: [],
    indexes: [],
    parts: [],
    usedTypes: {},
    isOwned: false,
    operatorSchemas: [],
    deniedSchemas: [],
    hasRowSecurity: false,
    membership: null,
    publicationVersion: null,
    isFiltered: false,
  };
}

/** Returns why a change with these columns cannot be written with the last definition of its table, if it cannot. */
export function mismatchOf(table: Table, { oid, columns }: Relation): string | undefined {
  if (oid !== table.oid) return 'another table had its name';
  const names = columns.map(({ name }) => name);
  const lacking = keyColumnsOf(table).find((name) => !names.includes(name));
  if (lacking !== undefined) return `they lack the key column ${lacking}`;
  if (table.hidden.length === 0) return undefined;
  // Columns keep their order, so two that have exchanged their names appear out of order.
  const positions = replicatedColumns(table)
    .filter(({ name, id }) => names.includes(name) || table.hidden.some((each) => each.id === id))
    .map(({ name }) => names.indexOf(name));
  const isInOrder = positions.every((position, at) => position > (positions[at - 1] ?? -1));
  return isInOrder && !hasLookalike(table, columns)
    ? undefined
    : 'an excluded column may have another name in them';
}

/**
 * True if an excluded column could stand in for a captured one, whose name it has taken. A column can only move forward,
 * when earlier ones are dropped, and the stream shows nothing but its name and type.
 */
function hasLookalike(table: Table, columns: Relation['columns']): boolean {
  const keys = keyColumnsOf(table);
  const mayBe = (hidden: Column, { name, type }: Column): boolean =>
    type === hidden.type && !keys.includes(name) && table.captured.some((each) => each.name === name);
  return replicatedColumns(table).some(
    (known, at) =>
      table.hidden.some(({ id }) => id === known.id) &&
      columns.slice(0, at + 1).some((column) => mayBe(known, column)),
  );
}
