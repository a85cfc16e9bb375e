/** The column that a table is sorted by. */
export interface Order {
  readonly column: number;
  readonly isDown: boolean;
}

/** Sorts rows stably, computing each sort key once. */
export function sorted<Row>(
  rows: readonly Row[],
  by: (row: Row) => number | string,
  isDown: boolean,
): readonly Row[] {
  const keyed = rows.map((row) => ({ row, key: by(row) }));
  const sign = isDown ? -1 : 1;
  keyed.sort((a, b) => (a.key === b.key ? 0 : a.key < b.key ? -sign : sign));
  return keyed.map(({ row }) => row);
}
