/** The watermark of a source never passes a migration before the repair of its table has ended. */

import { expect, test } from 'vitest';
import { count, streams, sum } from '../../../src/streams/index.ts';
import { PLAIN, readTopic, useServers } from './support.ts';

const servers = useServers();

const PARTITIONED = `CREATE TABLE t (id int PRIMARY KEY, n int) PARTITION BY RANGE (id);
  CREATE TABLE low PARTITION OF t FOR VALUES FROM (1) TO (11);
  CREATE TABLE high PARTITION OF t FOR VALUES FROM (11) TO (21);
  CREATE TABLE other (LIKE t INCLUDING ALL); INSERT INTO other VALUES (21, 1000);`;

test.each([
  ['ALTER TABLE t ALTER n TYPE int USING n * 2', PLAIN, { rows: 20, total: 4001 }],
  ['DROP TABLE high', PARTITIONED, { rows: 10, total: 1001 }],
  ['ALTER TABLE t DETACH PARTITION high', PARTITIONED, { rows: 10, total: 1001 }],
  ['ALTER TABLE t ATTACH PARTITION other DEFAULT', PARTITIONED, { rows: 21, total: 3001 }],
])('a consistent view shows no state between "%s" and its repair', async (migration, schema, after) => {
  const f = await servers.fixture(`${schema} INSERT INTO t SELECT i, 99 FROM generate_series(1, 20) i`);
  await f.follow();
  const out = `${f.name}-out`;
  await f.client.admin().createTopic({ name: out, partitions: 1 });
  const app = streams(f.client, { applicationId: f.name, consistent: true });
  app
    .captured<{ n: number }>(`${f.name}.public.t`)
    .groupBy(() => 'all')
    .aggregate('totals', { rows: count(), total: sum(({ n }) => n) })
    .to(out);
  void app.run();
  const read = async () => (await readTopic(f.client, out)).map(({ value }) => JSON.parse(value ?? 'null'));
  await expect.poll(read).toEqual([{ rows: 20, total: 1980 }]);
  // The stream describes a partition before its first change only, and not again when another one leaves.
  await f.sql('UPDATE t SET n = 100');
  await expect.poll(read).toHaveLength(2);
  await f.sql(`BEGIN; ${migration}; UPDATE t SET n = n + 1 WHERE id = 1; COMMIT`);
  await expect.poll(read).toContainEqual(after);
  expect((await read()).slice(1)).toEqual([{ rows: 20, total: 2000 }, after]);
});
