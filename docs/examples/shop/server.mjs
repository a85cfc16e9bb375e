// Requires Odradek, `npm install pg jose`, and PostgreSQL with wal_level=logical: DATABASE_URL=postgres://... node server.mjs
// In a clone, `make shop` runs this example with a temporary database.
//
// The shop writes only to its database. Each commit runs an e-mail job, updates the revenue per minute, the customer's
// balance and the leaderboard, and appears on the page of its customer. app.mjs declares all of that.
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { SignJWT } from 'jose';
import { startApp } from 'odradek/testing';
import app, { CREDIT, pool } from './app.mjs';

const USERS = ['ada', 'bob'];
const PRICES = new Map([['Thread', 350], ['Spool', 1200], ['Cogs', 2499]]);
await pool.query(`
  CREATE TABLE IF NOT EXISTS shop_orders (id serial PRIMARY KEY, customer text NOT NULL, item text, cents int,
    state text DEFAULT 'placed', placed timestamptz DEFAULT now());
  ALTER TABLE shop_orders REPLICA IDENTITY FULL`);

async function placeOrder(customer, item) {
  const db = await pool.connect();
  try {
    await db.query('BEGIN');
    const insert = 'INSERT INTO shop_orders (customer, item, cents) VALUES ($1, $2, $3) RETURNING *';
    const [order] = (await db.query(insert, [customer, item, PRICES.get(item)])).rows;
    const outbox = app.outboxOf(db);
    await outbox.send({ topic: 'sales', key: customer, value: order });
    await outbox.add('emails', { order: order.id, to: `${customer}@example.org` });
    await db.query('COMMIT'); // All three happen, or none.
    console.log(`Order ${order.id} committed: ${item} for ${customer}`);
  } catch (error) {
    await db.query('ROLLBACK');
    throw error;
  } finally {
    db.release();
  }
}

const cancelOrder = (customer, id) => pool.query('DELETE FROM shop_orders WHERE customer = $1 AND id = $2', [customer, id]);

const web = createServer().listen(0, '127.0.0.1');
await once(web, 'listening');
const origin = `http://127.0.0.1:${web.address().port}`;
const [secret, clusterSecret] = [randomBytes(32).toString('hex'), randomBytes(32).toString('hex')];
const issuers = { customers: { secret, expectedAudience: ['odradek'], endUsersOnly: true } };
const tokenOf = (sub) =>
  new SignJWT({ sub, aud: 'odradek' }).setProtectedHeader({ alg: 'HS256' }).setIssuedAt().setExpirationTime('10m').sign(Buffer.from(secret));
const security = { acls: true, superUsers: ['User:backend'], clusterSecret, issuers };
const sasl = { username: 'backend', password: clusterSecret, mechanism: 'ODRADEK-CLUSTER-SECRET' };
// Starts a temporary cluster, applies the declaration with the customers' grants, and runs it.
const shop = await startApp(app, { database: process.env.DATABASE_URL, config: { allowedOrigins: [origin], security }, client: { sasl } });

async function respond(method, { pathname, searchParams }) {
  // A real application takes the user from its own session, never from the URL.
  const [user, item, id] = ['user', 'item', 'id'].map((name) => searchParams.get(name));
  if (method === 'DELETE' && USERS.includes(user)) return ['text/plain', `${(await cancelOrder(user, id)).rowCount}`];
  if (method === 'POST' && USERS.includes(user) && PRICES.has(item)) return ['text/plain', await placeOrder(user, item)];
  if (pathname === '/token' && USERS.includes(user)) return ['text/plain', await tokenOf(user)];
  if (pathname === '/shop') return ['application/json', JSON.stringify({ bootstrap: shop.cluster.bootstrap, credit: CREDIT, prices: [...PRICES] })];
  if (pathname === '/') return ['text/html', await readFile(new URL('index.html', import.meta.url))];
  return ['text/javascript', await readFile(new URL(`../browser${pathname}`, import.meta.resolve('odradek')))];
}
web.on('request', async (request, response) => {
  try {
    const [type, body] = await respond(request.method, new URL(request.url, origin));
    response.setHeader('content-type', type).end(body);
  } catch (error) {
    response.writeHead(error.code === 'ENOENT' ? 404 : 500).end();
  }
});

async function demonstrate() {
  const [orders, revenue] = [shop.tables.orders.table(), shop.views.revenue.table()];
  await revenue.ready;
  revenue.on('change', ({ key, value }) => console.log(`Revenue in ${key}: ${value.cents} cents`));
  await placeOrder('ada', 'Spool');
  await placeOrder('bob', 'Cogs');
  while (revenue.size === 0 || [...orders].filter(([, { state }]) => state === 'confirmed').length < 2) await sleep(50);
  console.log(`Open ${USERS.map((user) => `${origin}/?user=${user}`).join(' and ')}\nPress Enter to stop.`);
  await Promise.race([once(process.stdin, 'data'), once(process.stdin, 'end')]);
}

try {
  await Promise.race([demonstrate(), shop.done, ...['SIGINT', 'SIGTERM', 'SIGHUP'].map((signal) => once(process, signal))]);
} finally {
  await shop.stop(); // Also drops the replication slot, which would otherwise retain WAL forever.
}
process.exit();
