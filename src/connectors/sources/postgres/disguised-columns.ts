/**
 * Finds an excluded column that had another name at the time of a change, and has its own again. The catalog shows
 * nothing of that, but the stream lists the columns in the order of their numbers. It performs no I/O.
 */

import type { Relation } from './pgoutput.ts';
import { replicatedColumns, type Table } from './row-key.ts';

/** Returns the names under which a change of the transaction `xid` may hold a hidden column of the table. */
export function disguisesOf(table: Table, { oid, columns }: Relation, xid: number): string[] {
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
