/** The first row of `odradek_positions` that identifies the table of a sink. A later release must read it. */
import { describe, expect, onTestFinished, test } from 'vitest';
import { postgres } from '../../src/connectors/sinks/postgres/index.ts';
import { checkedSettings } from '../../src/connectors/sinks/settings.ts';
import { silentLogger } from '../../src/core/client/cluster/rpc.ts';
import { silentMeter } from '../../src/core/platform/metrics/silent-meter.ts';
import { usePostgres } from '../connectors/sinks/postgres-support.ts';
import { hasPostgres } from '../counterparts/postgres.ts';

const STORED = `
  CREATE TABLE orders (n int);
  CREATE TABLE odradek_positions (
    sink text, topic_id text, partition integer, next_offset bigint NOT NULL, PRIMARY KEY (sink, topic_id, partition));
  INSERT INTO odradek_positions VALUES ('g', 'id', 0, 5), ('g', 'table of orders', -1, 'orders'::regclass::oid::bigint)`;

describe.skipIf(!hasPostgres)('the table row of a sink (needs PostgreSQL)', { timeout: 60_000 }, () => {
  const { url, sql } = usePostgres();

  test('tells the table from its successor', async () => {
    await sql(STORED);
    const settings = checkedSettings(postgres.keys, { url: url(), topics: 'orders', group: 'g' });
    const store = await postgres.open(settings, silentLogger, silentMeter);
    onTestFinished(() => store.close());
    const copied = {
      topic: 'orders',
      topicId: 'id',
      partitions: 1,
      origins: [],
      hasProgress: true,
      wasWritten: true,
      mayLackKeys: async () => false,
    };
    expect(await store.reconcile?.(copied)).toEqual([]);
    await sql('DROP TABLE orders; CREATE TABLE orders (n int)');
    expect(await store.reconcile?.(copied)).toEqual([0]);
  });
});
