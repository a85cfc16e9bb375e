/** Follows the guide to live views, block by block. */
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { json } from '../../src/client/node.ts';
import { startCluster } from '../../src/testing/index.ts';
import { hasPostgres, Postgres } from '../counterparts/postgres.ts';
import { Shell } from './shell.ts';

const root = resolve(import.meta.dirname, '../..');
const guide = readFileSync(join(root, 'docs/guides/live-views.md'), 'utf8');

test.skipIf(!hasPostgres)('the guide to live views runs as written (needs PostgreSQL)', async () => {
  const [postgres, cluster] = await Promise.all([Postgres.start(), startCluster()]);
  const home = mkdtempSync(join(tmpdir(), 'odradek-views-'));
  mkdirSync(join(home, 'node_modules'));
  symlinkSync(root, join(home, 'node_modules/odradek'));
  const shell = new Shell(home, {
    PATH: `${join(root, 'bin')}:${process.env.PATH}`,
    ODRADEK_BOOTSTRAP: cluster.bootstrap,
    DATABASE_URL: postgres.url,
  });
  onTestFinished(async ({ task }) => {
    if (task.result?.state === 'fail') console.log(shell.output);
    shell.kill();
    await Promise.all([cluster.stop(), postgres.stop()]);
    rmSync(home, { recursive: true });
  });
  const client = cluster.client();
  const topics = async () => (await client.admin().listTopics()).map(({ name }) => name);
  const inputs = expect.arrayContaining(['shop.public.customers', 'shop.public.orders']);

  for (const [, language, code] of guide.matchAll(/^```(\w+)\n(.*?)^```$/gms)) {
    if (code.startsWith('node views.mjs')) await expect.poll(topics).toEqual(inputs);
    if (language === 'sql') await postgres.sql(code);
    else if (language === 'sh') await shell.run(code);
    else
      writeFileSync(join(home, code.split(/\s/)[1]), code.replace('ws://127.0.0.1:7001', cluster.bootstrap));
  }
  await shell.run('node page.mjs &');

  const leaders = client.table('leaders', { value: json<{ value: { id: number } }>() });
  const views = async () => ({
    page: shell.output.match(/(?<=Orders of ada: ).*/g)?.at(-1),
    sink: await postgres.sql('TABLE revenue ORDER BY country'),
    leaders: ['1', '2', '3'].map((rank) => leaders.get(rank)?.value.id),
  });
  await expect
    .poll(views)
    .toEqual({ page: '1/1 1/2', sink: ['DE|2|20.00', 'FR|1|35.00'], leaders: [3, 1, 2] });
  await postgres.sql('UPDATE orders SET customer = 2, price = 40 WHERE id = 1');
  await expect.poll(views).toEqual({ page: '1/2', sink: ['DE|1|0.10', 'FR|2|75.00'], leaders: [1, 3, 2] });
  await postgres.sql('DELETE FROM orders WHERE id = 2');
  await expect.poll(views).toEqual({ page: '', sink: ['FR|2|75.00'], leaders: [1, 3, undefined] });
  await postgres.sql(
    "INSERT INTO customers VALUES (10, '1/x', NULL); INSERT INTO orders VALUES (4, 10, NULL)",
  );
  const ofNull = () => postgres.sql('SELECT orders FROM revenue WHERE country IS NULL AND total IS NULL');
  await expect.poll(ofNull).toEqual(['1']);
  expect(await views()).toMatchObject({ page: '', leaders: [1, 3, undefined] });
  await postgres.sql('DELETE FROM orders WHERE id = 4');
  await expect.poll(ofNull).toEqual([]);
});
