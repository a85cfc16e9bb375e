// Requires `npm install pg`.
// This is the declaration that server.mjs runs, and that `odradek apply` and `odradek run` deploy.
import { defineApp, typed } from 'odradek/app';
import pg from 'pg';

export const CREDIT = 10_000; // Each customer starts with these cents.
if (process.env.POSTGRES) process.env.DATABASE_URL = process.env.POSTGRES;
process.env.DATABASE_URL ??= 'postgres://postgres:secret@127.0.0.1/postgres';
export const pool = new pg.Pool({ connectionString: process.env.DATABASE_URL }).on('error', ({ message }) => console.error(message));

export default defineApp({ name: 'shop', edition: 2027 })
  // The key of an order starts with its customer, which makes it that user's own.
  .table('orders', {
    value: typed(),
    table: 'shop_orders',
    columns: ['id', 'customer', 'item', 'cents', 'state'],
    key: '{customer}/{id}',
    endUsers: 'own',
  })
  .topic('sales', { value: typed() })
  .queue('emails', { value: typed() })
  .outbox({ topics: ['sales'], queues: ['emails'] })
  .worker('emails', async ({ value: { order, to } }) => {
    console.log(`E-mail to ${to}: order ${order} is confirmed`);
    await pool.query("UPDATE shop_orders SET state = 'confirmed' WHERE id = $1", [order]);
  })
  .view(
    'revenue',
    ({ sales }, { sum }) => sales.groupBy((order) => `minute/${order.placed.slice(0, 16)}Z`).aggregate('per-minute', { cents: sum((order) => order.cents) }),
    { endUsers: 'all' },
  )
  // These views follow the table, so a cancelled order leaves them again.
  .view('spending', ({ orders }, { count, sum }) =>
    orders.groupBy((order) => order.customer).aggregate('totals', { orders: count(), cents: sum((order) => order.cents) }),
  )
  .view('balances', ({ spending }) => spending.map(({ cents }) => ({ cents: CREDIT - cents })), { endUsers: 'own' })
  .view('leaders', ({ spending }) => spending.top('best', 3, ({ cents }) => cents), { endUsers: 'all' });
