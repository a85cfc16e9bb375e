// With each driver, commits one transaction, rolls one back, and sends without one. The test copies this file beside the drivers.
import assert from 'node:assert/strict';
import { inspect } from 'node:util';
import { PrismaPg } from '@prisma/adapter-pg';
import { drizzle } from 'drizzle-orm/node-postgres';
import { drizzle as drizzleOnPostgresJs } from 'drizzle-orm/postgres-js';
import knexOf from 'knex';
import { Kysely, PostgresDialect } from 'kysely';
import { type OutboxTransaction, outbox } from 'odradek/outbox';
import pg from 'pg';
import pgPromise from 'pg-promise';
import postgres from 'postgres';
import { Sequelize } from 'sequelize';
import { DataSource } from 'typeorm';
import { PrismaClient } from './prisma/index.js';

// Without a slot, the source has only a table, to which the calls without options must go.
const [connectionString = '', hasSlot] = process.argv.slice(2);
const warnings: string[] = [];
console.warn = (message) => warnings.push(message);
const pool = new pg.Pool({ connectionString });
const sql = postgres(connectionString);
const kysely = new Kysely({ dialect: new PostgresDialect({ pool }) });
const prisma = new PrismaClient({ adapter: new PrismaPg({ connectionString }) });
const extended = prisma.$extends({});
const typeorm = await new DataSource({ type: 'postgres', url: connectionString }).initialize();
const promised = pgPromise()(connectionString);
const knex = knexOf({ client: 'pg', connection: connectionString });
const sequelize = new Sequelize(connectionString, { logging: false });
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
  typeorm: (work) => typeorm.transaction((manager) => work(manager)),
  async 'typeorm runner'(work) {
    const runner = typeorm.createQueryRunner();
    await runner.startTransaction();
    try {
      await work(runner);
      await runner.commitTransaction();
    } catch (error) {
      await runner.rollbackTransaction();
      throw error;
    } finally {
      await runner.release();
    }
  },
  'pg-promise': (work) => promised.tx((tx) => work(tx)),
  knex: (work) => knex.transaction((tx) => work(tx)),
  sequelize: (work) => sequelize.transaction((tx) => work(tx)),
};

const modes = { default: {}, table: { table: 'outbox' }, strict: { requireTransaction: true, requireSource: true } };
const value = "it's $1 ? é";

async function expectRejected(db: unknown, reason: RegExp): Promise<void> {
  for (const options of [modes.table, modes.strict])
    await assert.rejects(
      async () => outbox(db as OutboxTransaction, options).send({ topic: 'orders', value: 'invented' }),
      (error) => reason.test(inspect(error)),
    );
}

/** These reject a statement after the end of their transaction or connection themselves. */
const ownErrors: Record<string, RegExp> = {
  pg: /not queryable/,
  'postgres.js': /transaction has ended/,
  'drizzle on postgres.js': /transaction has ended/,
  kysely: /already committed/,
  prisma: /committed transaction/,
  'extended prisma': /committed transaction/,
};

for (const [name, transaction] of Object.entries(drivers)) {
  let last: unknown;
  const write: Work = async (tx) => {
    last = tx;
    for (const [mode, options] of Object.entries(modes)) {
      const key = `${name} ${mode}`;
      await Promise.all([
        outbox(tx, options).send({ topic: 'orders', key, value }),
        outbox(tx, options).add('emails', value, { key }),
      ]);
    }
  };
  await assert.rejects(transaction((tx) => write(tx).then(() => assert.fail('roll back'))), /roll back/, name);
  await transaction(write);
  await expectRejected(last, ownErrors[name] ?? /(no transaction is open|has already ended).*; pass the /);
  if (!hasSlot)
    await assert.rejects(
      transaction((tx) => outbox(tx, { prefix: 'unread', requireSource: true }).add('emails', 'invented')),
      { code: 'INVALID_CONFIG', message: /no replication slot/ },
      name,
    );
  assert.deepEqual(warnings, [], name);
}

// Each has a remedy of its own, so the limit on the rate of a warning does not hide one.
for (const [key, db] of Object.entries({ pool, sql, drizzle: drizzle(pool), kysely, prisma, typeorm, promised, knex, sequelize })) {
  await outbox(db as OutboxTransaction).send({ topic: 'orders', key: `${key} outside`, value });
  assert.match(warnings.splice(0).join(), /^[^,]*sent outside a transaction/, key);
}

for (const db of [pool, sql, drizzle(pool), kysely, prisma, extended])
  assert.throws(() => outbox(db as OutboxTransaction, modes.table), /outside your transaction.*requireTransaction: false/);
const outside = (remedy: string) => new RegExp(`no transaction is open.*${remedy}.*requireTransaction: false`);
await typeorm.transaction(async () => {
  for (const db of [typeorm, typeorm.manager, typeorm.createQueryRunner()])
    await expectRejected(db, outside('dataSource.transaction'));
});
await promised.tx(() => expectRejected(promised, outside('db.tx')));
await promised.task((task) => expectRejected(task, outside('db.tx')));
await expectRejected(await pool.connect(), outside('ran BEGIN'));
await expectRejected(await sql.reserve(), outside('sql.begin'));
await expectRejected(knex, outside('knex.transaction'));
await expectRejected(sequelize, outside('sequelize.transaction'));
process.exit();
