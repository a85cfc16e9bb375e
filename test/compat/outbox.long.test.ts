import { execFile } from 'node:child_process';
import { copyFileSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { describe, expect, onTestFinished, test } from 'vitest';
import { readTopic, useServers } from '../connectors/sources/support.ts';
import { createTable, delivered } from '../connectors/sources/table-outbox-support.ts';
import { hasPostgres } from '../counterparts/postgres.ts';
import { npmProject } from './client-packages.ts';

const prisma = ['prisma', '@prisma/client', '@prisma/adapter-pg'].map((name) => `${name}@7.10.1`);
const others = ['typeorm@1.1.4', 'pg-promise@12.7.1', 'knex@3.3.0', 'sequelize@6.37.8'];
const project =
  npmProject('postgres@4.4.0', 'drizzle-orm@0.45.4', 'kysely@0.29.10', ...prisma, ...others) ?? '';

const SCHEMA = `generator client {
  provider = "prisma-client-js"
  output = "./prisma"
}
datasource db {
  provider = "postgresql"
}`;

describe.skipIf(!hasPostgres || !project)('database drivers (needs PostgreSQL and npm)', () =>
  describe.each(['slot', ''])('with an outbox table and %j', (slot) => {
    const { fixture } = useServers();

    test('the outbox type-checks with each, follows its transaction, and notices a call without one', async () => {
      const f = await fixture('', { tables: [], outbox: { topics: ['orders'], queues: ['emails'] } });
      if (slot) await f.start();
      await f.stop();
      f.config = { ...f.config, outbox: { ...f.config.outbox, table: 'outbox' } };
      await createTable(f);
      await f.start();
      const cwd = mkdtempSync(join(project, 'app-'));
      onTestFinished(() => rmSync(cwd, { recursive: true }));
      mkdirSync(join(cwd, 'node_modules'));
      symlinkSync(resolve('.'), join(cwd, 'node_modules/odradek'));
      copyFileSync('test/compat/outbox/drivers.mts', join(cwd, 'drivers.mts'));
      writeFileSync(join(cwd, 'schema.prisma'), SCHEMA);
      // These keep Prisma from checking for updates, and from downloading an engine that only migrations use.
      const env = { ...process.env, CHECKPOINT_DISABLE: '1', PRISMA_SCHEMA_ENGINE_BINARY: '/bin/true' };
      const run = (command: string, ...args: string[]) =>
        promisify(execFile)(command, args, { cwd, env }).catch(({ stdout, stderr }) =>
          expect.fail(stdout + stderr),
        );
      await run(process.execPath, join(project, 'node_modules/prisma/build/index.js'), 'generate');
      await run(
        resolve('node_modules/.bin/tsc'),
        ...'--ignoreConfig --strict --skipLibCheck --module nodenext --types node drivers.mts'.split(' '),
      );
      await run(process.execPath, 'drivers.mjs', f.url, slot);

      if (slot) await f.caughtUp();
      const keys = [
        'pg',
        'postgres.js',
        'drizzle',
        'drizzle on postgres.js',
        'kysely',
        'prisma',
        'extended prisma',
        'typeorm',
        'typeorm runner',
        'pg-promise',
        'knex',
        'sequelize',
      ];
      const pools = [
        'pool',
        'sql',
        'drizzle',
        'kysely',
        'prisma',
        'typeorm',
        'promised',
        'knex',
        'sequelize',
      ];
      const inside = keys.flatMap((key) => ['default', 'table', 'strict'].map((mode) => `${key} ${mode}`));
      const expected = { orders: [...inside, ...pools.map((key) => `${key} outside`)], emails: inside };
      await delivered(f);
      for (const [topic, sent] of Object.entries(expected))
        expect((await readTopic(f.client, topic)).map(({ key, value }) => `${key} ${value}`).sort()).toEqual(
          sent.map((key) => `${key} "it's $1 ? é"`).sort(),
        );
    });
  }),
);
