// With each driver, commits one transaction and rolls one back. The test copies this file beside the drivers.
import assert from 'node:assert/strict';
import { PrismaPg } from '@prisma/adapter-pg';
import { drizzle } from 'drizzle-orm/node-postgres';
import { drizzle as drizzleOnPostgresJs } from 'drizzle-orm/postgres-js';
import { Kysely, PostgresDialect } from 'kysely';
import { type OutboxTransaction, outbox } from 'odradek/outbox';
import pg from 'pg';
import postgres from 'postgres';
import { PrismaClient } from './prisma/index.js';

const connectionString = String(process.argv[2]);
const pool = new pg.Pool({ connectionString });
const sql = postgres(connectionString);
const kysely = new Kysely({ dialect: new PostgresDialect({ pool }) });
const prisma = new PrismaClient({ adapter: new PrismaPg({ connectionString }) });
const extended = prisma.$extends({});
const patience = { maxWait: 60_000, timeout: 60_000 };

type Work = (tx: OutboxTransaction) => Promise<void>;
const drivers: Record<string, (work: Work) => Promise<unknown>> = {
  async pg(work) {
    const db = await pool.connect();
    await db.query('BEGIN');
    try {
      await work(db);
      await db.query('COMMIT');
    } finally {
      db.release(true);
    }
  },
  'postgres.js': (work) => sql.begin((tx) => work(tx)),
  drizzle: (work) => drizzle(pool).transaction((tx) => work(tx)),
  'drizzle on postgres.js': (work) => drizzleOnPostgresJs(sql).transaction((tx) => work(tx)),
  kysely: (work) => kysely.transaction().execute((tx) => work(tx)),
  prisma: (work) => prisma.$transaction((tx) => work(tx), patience),
  'extended prisma': (work) => extended.$transaction((tx) => work(tx), patience),
};

for (const [key, transaction] of Object.entries(drivers)) {
  const write: Work = async (tx) => {
    await outbox(tx).send({ topic: 'orders', key, value: "it's $1 ? é" });
    await outbox(tx).add('emails', "it's $1 ? é", { key });
  };
  await assert.rejects(transaction((tx) => write(tx).then(() => assert.fail('roll back'))), /roll back/, key);
  await transaction(write);
}
for (const db of [pool, sql, drizzle(pool), kysely, prisma, extended])
  assert.throws(() => outbox(db as OutboxTransaction), /outside your transaction/);
process.exit();
