/** Random migrations under random writes and restarts. POSTGRES_BIN selects the version, and ROUNDS the length. */
import * as fc from 'fast-check';
import { describe, expect, onTestFailed, test } from 'vitest';
import { outbox } from '../../../src/connectors/outbox/index.ts';
import { sink } from '../../../src/connectors/sinks/index.ts';
import { hasPostgres } from '../../counterparts/postgres.ts';
import { type Pick, RandomTable } from './random-migrations.ts';
import { readTopic, useServers } from './support.ts';

const ROUNDS = Number(process.env.ROUNDS ?? 24);

describe.skipIf(!hasPostgres)('a source under random migrations (needs PostgreSQL)', () => {
  const servers = useServers();

  test(
    'no statement fails, the outbox never stalls, and each topic and its copy equal the table',
    async () => {
      const numbers = (await fc.sample(fc.noBias(fc.nat()), { numRuns: 500 * ROUNDS })).values();
      const pick: Pick = (choices) =>
        choices[(numbers.next().value ?? 0) % choices.length] as (typeof choices)[0];
      const is18 = Number(await servers.postgres.sql('SHOW server_version_num')) >= 180_000;
      const tables = [new RandomTable('t', false, is18, pick), new RandomTable('p', true, is18, pick)];
      const f = await servers.fixture(
        `CREATE TYPE mood AS ENUM ('a', 'b'); CREATE SCHEMA copies; ${tables.map((table) => table.create()).join('')}`,
        { tables: ['t', 'p'], unchangedToast: 'reread', partitions: 3, snapshotRowsMax: 15 },
      );
      const events = `${f.name}.events`;
      const history: string[] = [];
      onTestFailed(() => console.log(history.slice(-40).join(';\n')));
      await f.follow({ outbox: { topics: [events] } });
      const copying = await sink(servers.cluster.client(), {
        kind: 'postgres',
        url: f.url,
        topics: tables.map(({ name }) => `${f.name}.public.${name}`),
        group: f.name,
        mode: 'copy',
        schema: 'copies',
      });
      const [db, writer] = [await f.connect(), await f.connect()];
      const run = async (sql: string): Promise<void> => {
        history.push(sql);
        await db.query(sql);
      };
      let sent = 0;
      /** These statements name no column that a migration changes. */
      const writeConcurrently = async (): Promise<void> => {
        for (const { name } of [...tables, ...tables]) {
          await writer.query(`BEGIN; INSERT INTO ${name} (n) VALUES (-${sent}); UPDATE ${name} SET n = n - 1 WHERE n = -${sent} + 2;
          DELETE FROM ${name} WHERE n BETWEEN -${sent} + 20 AND -1`);
          await outbox(writer).send({ topic: events, key: 'a', value: ++sent });
          await writer.query('COMMIT');
        }
      };
      const expectOutbox = async (): Promise<void> => {
        const all = Array.from({ length: sent }, (_, n) => `${n + 1}`);
        await expect
          .poll(async () => (await readTopic(f.client, events)).map(({ value }) => value))
          .toEqual(all);
      };
      const interruptions = [
        async () => {},
        () => f.stop().then(() => f.start()),
        () =>
          db.query('SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = $1', [
            f.slot,
          ]),
        () => f.whileRunning(expectOutbox),
      ];

      // A later snapshot would hide a missed migration, so the topics are compared after every few of them.
      for (let round = 0; round < ROUNDS; round++) {
        const isStopped = pick([true, false, false]);
        history.push(`-- round ${round}, ${isStopped ? 'stopped' : 'running'}`);
        if (isStopped) await f.stop();
        for (let steps = pick([1, 2, 3, 5]); steps > 0; steps--) {
          const table = pick(tables);
          await Promise.all([run(table.migrate()).then(() => run(table.write())), writeConcurrently()]);
          if (!isStopped) await pick(interruptions)();
        }
        for (const table of tables) await run(table.settle());
        if (isStopped) await f.start();
        await f.whileRunning(expectOutbox);
        for (const { name, generated } of tables) {
          const omitted = generated && (!is18 || generated.includes('virtual')) ? generated : '';
          const rowsOf = async (table: string, column: string) =>
            (
              await db.query(`SELECT jsonb_strip_nulls(to_jsonb(r) - $1) AS row FROM ${table} r`, [column])
            ).rows
              .map(({ row }) => canonical(row))
              .sort();
          const rows = await rowsOf(name, omitted);
          const topic = `${f.name}.public.${name}`;
          const folded = async () =>
            [...new Map((await readTopic(f.client, topic)).map(({ key, value }) => [key, value])).values()]
              .flatMap((value) => (value ? canonical(JSON.parse(value)) : []))
              .sort();
          await f.whileRunning(async () => {
            await expect.poll(folded, { interval: 200 }).toEqual(rows);
            const copied = async () =>
              await expect.poll(() => rowsOf(`copies."${topic}"`, 'odradek_key')).toEqual(rows);
            await Promise.race([copied(), copying.done]);
          });
        }
      }
      await f.expectStale({});
      await copying.stop();
    },
    20_000 * ROUNDS,
  );
});

/** A record lacks a column that was added without a default, which means NULL. */
const canonical = (row: object): string =>
  JSON.stringify(
    Object.entries(row)
      .filter(([, value]) => value !== null)
      .sort(([a], [b]) => a.localeCompare(b)),
  );
