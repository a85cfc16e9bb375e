/** Computes what the outputs of the view workload must hold, from its input logs and its last query. */

import type { FinalLog } from './subscriptions/history.ts';

export interface Order {
  readonly customer: string;
  readonly amount: number;
}

/** What the functions of one version depend on. */
export interface Query {
  readonly amountMin: number;
  readonly factor: number;
  readonly suffix: string;
  readonly hasRegions: boolean;
}

export const INPUTS = ['orders', 'notes', 'customers'] as const;
export const OUTPUTS = ['kept', 'owned', 'totals', 'regions'] as const;
/** Another writer puts this row into each output, and it must stay. */
export const FOREIGN_ROW = { key: 'foreign', value: '0' } as const;

export type Logs = Record<(typeof INPUTS | typeof OUTPUTS)[number], readonly FinalLog[]>;

function rowsOf<V>(logs: readonly FinalLog[]): Map<string, V> {
  const rows = new Map<string, V>();
  for (const { key, value, isAborted } of logs.flatMap(({ records }) => records)) {
    if (isAborted) continue;
    if (value === null) rows.delete(key as string);
    else rows.set(key as string, JSON.parse(value) as V);
  }
  return rows;
}

export function wrongViews(logs: Logs, { amountMin, factor, suffix, hasRegions }: Query): string[] {
  const notes = rowsOf<string>(logs.notes);
  const customers = rowsOf<string>(logs.customers);
  const expected = new Map<string, unknown>(OUTPUTS.map((topic) => [`${topic} ${FOREIGN_ROW.key}`, 0]));
  const add = (row: string, amount: number) => expected.set(row, Number(expected.get(row) ?? 0) + amount);
  for (const [id, order] of [...rowsOf<Order>(logs.orders)].sort(([a], [b]) => (a < b ? -1 : 1))) {
    if (order.amount < amountMin) continue;
    const amount = order.amount * factor;
    add(`kept ${id}`, amount);
    add(`totals ${order.customer}${suffix}`, amount);
    const owned = `owned ${order.customer}${suffix}/${amount % 5}`;
    if (!expected.has(owned)) expected.set(owned, `${id}${suffix}${notes.get(id) ?? ''}`);
    const region = customers.get(order.customer);
    if (hasRegions && region) add(`regions ${region}${suffix}`, amount);
  }
  const actual = new Map<string, unknown>(
    OUTPUTS.flatMap((topic) =>
      [...rowsOf(logs[topic])].map(([key, value]) => [`${topic} ${key}`, value] as const),
    ),
  );
  return [...new Set([...expected.keys(), ...actual.keys()])]
    .filter((row) => expected.get(row) !== actual.get(row))
    .map((row) => `${row} is ${actual.get(row)}, not ${expected.get(row)}`);
}
