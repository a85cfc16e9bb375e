// Requires Odradek, `npm install pg jose`, and PostgreSQL with wal_level=logical: POSTGRES=postgres://... node server.mjs
// In a clone, `make shop` runs this example with a temporary database.
//
// The shop writes only to its database. Each commit runs an e-mail job, updates the revenue per minute, the customer's
// balance and the leaderboard, and appears on the page of its customer.
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { SignJWT } from 'jose';
import { outbox } from 'odradek/outbox';
import { removeSource, source } from 'odradek/sources';
import { count, streams, sum } from 'odradek/streams';
import { startCluster } from 'odradek/testing';
import pg from 'pg';

const { POSTGRES: url = 'postgres://postgres:secret@127.0.0.1/postgres' } = process.env;
const USERS = ['ada', 'bob'];
const CREDIT = 10_000; // Each customer starts with these cents.
const PRICES = new Map([['Thread', 350], ['Spool', 1200], ['Cogs', 2499]]);
const pool = new pg.Pool({ connectionString: url }).on('error', ({ message }) => console.error(message));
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
    const messages = outbox(db, { edition: 2027, prefix: 'odradek' }); // Uses the write-ahead log, so it needs no table.
    await messages.send({ topic: 'sales', key: order.id, value: order });
    await messages.add('emails', { order: order.id, to: `${customer}@example.org` });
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
const cluster = await startCluster({ edition: 2027, config: { allowedOrigins: [origin], security } });
const client = cluster.client({ sasl: { username: 'backend', password: clusterSecret, mechanism: 'ODRADEK-CLUSTER-SECRET' } }); // In production, create a user.

// The key of an order starts with its customer, so one ACL shows all users their own orders.
const config = {
  kind: 'postgres',
  name: 'shop_example',
  url,
  partitions: 1,
  tables: [{ table: 'shop_orders', topic: 'orders', format: 'rows', key: '{customer}/{id}' }],
  outbox: { prefix: 'odradek', topics: ['sales'], queues: ['emails'] },
};
await removeSource(config); // The cluster is temporary, so a slot from an earlier run is of no use.
const running = await source(client, config);
const readable = (name, keys) => ({ permission: 'allow', principal: 'User@customers:*', resource: 'topic', operation: 'read', name, keys });
await client.admin().createAcls([
  readable('orders', '{sub}/*'),
  readable('balances', '{sub}'),
  readable('leaders', undefined), // All keys
  readable('revenue', 'minute/*'),
]);

client.queue('emails').work(async ({ value: { order, to } }) => {
  console.log(`E-mail to ${to}: order ${order} is confirmed`);
  await pool.query("UPDATE shop_orders SET state = 'confirmed' WHERE id = $1", [order]);
});

const configs = { 'cleanup.policy': 'compact' };
await client.admin().createTopics(['revenue', 'balances', 'leaders'].map((name) => ({ name, partitions: 1, configs })));
const app = streams(client, { applicationId: 'shop' });
app
  .stream('sales')
  .groupBy((order) => `minute/${order.placed.slice(0, 16)}Z`)
  .aggregate('per-minute', { cents: sum((order) => order.cents) })
  .to('revenue');

// These views follow the table, so a cancelled order leaves them again.
const spending = app
  .captured('orders')
  .groupBy((order) => order.customer)
  .aggregate('spending', { orders: count(), cents: sum((order) => order.cents) });
spending.map(({ cents }) => ({ cents: CREDIT - cents })).to('balances');
spending.top('leaders', 3, ({ cents }) => cents).to('leaders');
const processing = app.run();

async function respond(method, { pathname, searchParams }) {
  // A real application takes the user from its own session, never from the URL.
  const [user, item, id] = ['user', 'item', 'id'].map((name) => searchParams.get(name));
  if (method === 'DELETE' && USERS.includes(user)) return ['text/plain', `${(await cancelOrder(user, id)).rowCount}`];
  if (method === 'POST' && USERS.includes(user) && PRICES.has(item)) return ['text/plain', await placeOrder(user, item)];
  if (pathname === '/token' && USERS.includes(user)) return ['text/plain', await tokenOf(user)];
  if (pathname === '/shop') return ['application/json', JSON.stringify({ bootstrap: cluster.bootstrap, credit: CREDIT, prices: [...PRICES] })];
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
  const [orders, revenue] = ['orders', 'revenue'].map((topic) => client.table(topic));
  await revenue.ready;
  revenue.on('change', ({ key, value }) => console.log(`Revenue in ${key}: ${value.cents} cents`));
  await placeOrder('ada', 'Spool');
  await placeOrder('bob', 'Cogs');
  while (revenue.size === 0 || [...orders].filter(([, { state }]) => state === 'confirmed').length < 2) await sleep(50);
  console.log(`Open ${USERS.map((user) => `${origin}/?user=${user}`).join(' and ')}\nPress Enter to stop.`);
  await Promise.race([once(process.stdin, 'data'), once(process.stdin, 'end')]);
}

try {
  await Promise.race([demonstrate(), running.done, processing, once(process, 'SIGINT')]);
} finally {
  // A forgotten slot would retain WAL forever.
  await client.close();
  await removeSource(config);
}
process.exit();
