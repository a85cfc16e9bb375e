/** The application whose internal topics are in topics.json. It runs unchanged on the release that wrote them. */

import type * as Streams from '../../../src/streams/index.ts';

interface Order {
  readonly customer: number;
  readonly cents: number;
}

export const TOPICS = ['orders', 'customers', 'totals', 'seconds', 'named', 'kept'];

export function define(app: Streams.StreamsApp, { count, json, last, sum, tumbling }: typeof Streams): void {
  const orders = app.stream<Order>('orders');
  const byCustomer = orders.groupBy(({ customer }) => customer);
  byCustomer
    .aggregate(
      'totals',
      sum(({ cents }) => cents),
    )
    .to('totals');
  byCustomer
    .window(tumbling({ seconds: 1 }))
    .aggregate('seconds', count())
    .final()
    .to('seconds');
  const customers = app.table('customers', { key: json<number>(), value: json<string>() });
  orders
    .toTable('latest')
    .leftJoin('named', customers, (_, name) => name ?? 'unknown', { on: ({ customer }) => customer })
    .to('named');
  orders
    .map(({ cents }) => ({
      big: BigInt(cents) << 64n,
      at: new Date(cents),
      bytes: Uint8Array.of(cents),
      tags: new Set([cents]),
    }))
    .groupBy(() => 'all')
    .aggregate('kept', last());
}
