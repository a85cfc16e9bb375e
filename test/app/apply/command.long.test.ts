/** `odradek apply` as a user runs it, and what it does to the database. */

import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect, onTestFinished, test, vi } from 'vitest';
import { applyApp, planApp } from '../../../src/app/apply/apply.ts';
import { type AnyApp, defineApp, typed } from '../../../src/app/index.ts';
import { root, runBin } from '../../cli/support/bin.ts';
import { hasPostgres, Postgres } from '../../counterparts/postgres.ts';
import { rowOf, securedCluster } from '../support.ts';
import { appOf, topic } from './models.ts';

async function startPostgres(): Promise<Postgres> {
  const postgres = await Postgres.start();
  onTestFinished(() => postgres.stop());
  return postgres;
}

test.skipIf(!hasPostgres)(
  'the command reports drift, creates the user, and prints repeatable SQL (needs PostgreSQL)',
  async () => {
    const [postgres, { cluster }] = await Promise.all([startPostgres(), securedCluster()]);
    const directory = mkdtempSync(join(tmpdir(), 'apply-'));
    onTestFinished(() => rmSync(directory, { recursive: true }));
    const [file, credentials] = [join(directory, 'app.mjs'), join(directory, 'mail.env')];
    writeFileSync(
      file,
      `import { defineApp, typed } from '${pathToFileURL(join(root, 'dist/app/index.js'))}';
    setInterval(() => {}, 1000);
    export default defineApp({ name: 'mail', edition: 2027, database: '${postgres.url}' })
      .topic('sent', { value: typed(), endUsers: 'own' }).outbox({ topics: ['sent'] });`,
    );
    const addresses = `${cluster.bootstrap},${cluster.bootstrap.replace('127.0.0.1', 'localhost')}`;
    const apply = (...args: string[]) =>
      runBin('odradek', ['apply', file, '--bootstrap', addresses, ...args]);
    const printed = (status: number, pattern: RegExp) => ({ status, stdout: expect.stringMatching(pattern) });

    expect(await apply('--json')).toMatchObject({
      ...printed(1, /"problems"/),
      stderr: expect.stringContaining('--issuer'),
    });
    expect(await apply('--check', '--issuer', 'users')).toMatchObject(printed(3, /\+ create topic sent/));
    expect(await apply('--issuer', 'users', '--credentials', credentials)).toMatchObject(
      printed(0, /Applied mail.*CREATE TABLE/s),
    );
    expect(await apply('--check')).toMatchObject(
      printed(3, /cluster matches.*database is not ready.*The check failed/s),
    );
    const { stdout: sql } = await apply('--sql');
    await Promise.all([postgres.sql(sql), postgres.sql(sql)]);
    const checked = await apply('--check', '--json');
    expect([checked.status, JSON.parse(checked.stdout)]).toMatchObject([
      0,
      { steps: [], databaseProblem: null },
    ]);

    const [, password] =
      /^ODRADEK_USER=mail\nODRADEK_PASSWORD=(\w+)\n$/.exec(readFileSync(credentials, 'utf8')) ?? [];
    expect(statSync(credentials).mode & 0o777).toBe(0o600);
    expect(await apply('--credentials', credentials)).toMatchObject(printed(0, /^The cluster matches .*\n$/));
    expect(await apply('--credentials', `${credentials}2`)).toMatchObject({ status: 2 });
    await cluster
      .client({ sasl: { username: 'mail', password } })
      .producer()
      .send({ topic: 'sent', value: '1' });
    writeFileSync(credentials, 'ODRADEK_USER=mail\nODRADEK_PASSWORD=stale\n');
    expect(await apply('--credentials', credentials)).toMatchObject({
      status: 2,
      stderr: expect.stringContaining('rejects the password'),
    });
  },
);

test.skipIf(!hasPostgres)(
  'deleted tables and views leave nothing behind, and can be declared again (needs PostgreSQL)',
  async () => {
    const postgres = await startPostgres();
    const { root: client, deploy } = await securedCluster();
    await postgres.sql(
      'CREATE TABLE a (id int PRIMARY KEY); CREATE TABLE b (id int PRIMARY KEY); INSERT INTO a VALUES (1); INSERT INTO b VALUES (1)',
    );
    const value = typed<{ id: number }>();
    const empty = defineApp({ name: 'shop', edition: 2027, database: postgres.url });
    const none = empty.topic('events', { value }).outbox({ topics: ['events'] });
    const one = none.table('a', { value });
    const both = one
      .table('b', { value })
      .view('sizes', ({ b }, { count }) => b.groupBy(() => 'all').aggregate('sizes', { rows: count() }));
    const prune = async (app: AnyApp) =>
      applyApp(client, await app.describe(), {
        prune: true,
        deleteData: true,
        database: { url: postgres.url },
      });
    const left = () =>
      postgres.sql('SELECT slot_name FROM pg_replication_slots UNION SELECT pubname FROM pg_publication');

    await prune(one);
    expect((await prune(empty)).notes.join()).toContain('has no slot');
    for (const smaller of [one, none, empty]) {
      const running = await deploy(both);
      await expect.poll(rowOf(running.views.sizes, 'all')).toEqual({ rows: 1 });
      await expect(prune(smaller)).rejects.toThrow('The view sizes is still running');
      await running.close();
      const { notes } = await prune(smaller);
      expect(notes.join().includes('is in the database postgres at 127.0.0.1')).toBe(smaller !== one);
      expect((await left()).length > 0).toBe(smaller === one);
    }
    expect(await client.admin().listTopics()).toMatchObject([{ name: '_applications' }]);
  },
);

test.skipIf(!hasPostgres)(
  'the command reports a sink that could not start, and changes nothing in its database (needs PostgreSQL)',
  async () => {
    const [postgres, { cluster }] = await Promise.all([startPostgres(), securedCluster()]);
    await postgres.sql('CREATE TABLE narrow (id int PRIMARY KEY)');
    const silent = createServer((socket) => socket.on('error', () => {}).resume()).listen(0, '127.0.0.1');
    onTestFinished(() => void silent.close());
    await once(silent, 'listening');
    const directory = mkdtempSync(join(tmpdir(), 'apply-'));
    onTestFinished(() => rmSync(directory, { recursive: true }));
    const file = join(directory, 'app.mjs');
    const declare = (sinks: Record<string, object>) =>
      writeFileSync(
        file,
        `import { defineApp, typed } from '${pathToFileURL(join(root, 'dist/app/index.js'))}';
    export default Object.entries(${JSON.stringify(sinks)}).reduce(
      (app, [name, postgres]) => app.sink(name, { from: 'keys', postgres }),
      defineApp({ name: 'a', edition: 2027, database: '${postgres.url}' }).topic('keys', { value: typed(), compact: true }));`,
      );
    const apply = (...args: string[]) =>
      runBin('odradek', ['apply', file, '--bootstrap', cluster.bootstrap, ...args]);

    const usable = {
      fresh: { mode: 'copy' },
      fitting: { table: 'narrow', primaryKey: ['id'] },
      unset: { url: '' },
      far: { url: `postgres://me@127.0.0.1:${(silent.address() as AddressInfo).port}/a` },
    };
    declare(usable);
    expect(await apply()).toMatchObject({ status: 0 });
    expect(await apply('--check')).toMatchObject({
      status: 0,
      stdout: expect.stringMatching(
        /^The cluster matches .*\nWarning: .* sink far could not be checked: .*\n$/,
      ),
    });

    const missing = Object.assign(new URL(postgres.url), { pathname: '/missing' }).href;
    declare({ narrow: {}, lost: { url: missing } });
    const reported = expect.stringMatching(
      /sink narrow could not start: .*no column "record_key".*sink lost could not start: database "missing" does not/s,
    );
    expect(await apply()).toMatchObject({ status: 0, stdout: reported });
    const { status, stdout } = await apply('--check', '--json');
    expect([status, JSON.parse(stdout)]).toMatchObject([3, { steps: [], databaseProblem: reported }]);
    expect(await postgres.sql("SELECT tablename FROM pg_tables WHERE schemaname = 'public'")).toHaveLength(1);
  },
);

test('500 topics are applied, and compared with a few requests', async () => {
  const { root: client } = await securedCluster();
  const model = appOf('large', {
    topics: Array.from({ length: 500 }, (_, at) => topic(`t${at}`, { partitions: 1 })),
  });
  await applyApp(client, model);
  const spies = (['send', 'sendAny', 'sendHedged'] as const).map((method) =>
    vi.spyOn(client.internalCluster(), method),
  );
  expect((await planApp(client, model)).steps).toEqual([]);
  expect(spies.reduce((sum, { mock }) => sum + mock.calls.length, 0)).toBeLessThan(30);
});
