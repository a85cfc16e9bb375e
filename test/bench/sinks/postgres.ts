import pg from 'pg';
import type { Odradek } from '../../../src/client/node.ts';
import { json } from '../../../src/client/node.ts';
import { Postgres } from '../../counterparts/postgres.ts';
import type { SinkBench } from './sink-bench.ts';

const RECORDS = 300_000;
const TABLE = '(id bigint, customer text, cents bigint, at timestamptz, paid boolean)';

interface Order {
  readonly id: number;
  readonly customer: string;
  readonly cents: number;
  readonly at: string;
  readonly paid: boolean;
}

export async function benchPostgres(): Promise<SinkBench> {
  const server = await Postgres.start();
  await server.sql(`CREATE TABLE orders ${TABLE}; CREATE TABLE by_hand ${TABLE}`);
  return {
    kind: 'postgres',
    records: RECORDS,
    goal: 20_000,
    config: { url: server.url, table: 'orders' },
    valueAt: (id) =>
      `{"id":${id},"customer":"customer ${id % 1000}","cents":${id * 7},"at":"2026-12-24T09:00:00.000Z","paid":true}`,
    stored: async () =>
      Number(
        (
          await server
            .sql('SELECT sum(next_offset) FROM odradek_positions WHERE partition >= 0')
            .catch(() => [])
        )[0],
      ),
    byHand: (client, topic, records) => copyByHand(server.url, client, topic, records),
    stop: () => server.stop(),
  };
}

/** The baseline, which delivers at least once: poll, run one multi-row INSERT, commit. */
async function copyByHand(url: string, client: Odradek, topic: string, records: number): Promise<void> {
  const database = new pg.Client(url);
  await database.connect();
  const consumer = client.consumer({
    group: 'by-hand',
    value: json<Order>(),
    autoOffsetReset: 'earliest',
    autoCommit: false,
    pollRecordsMax: 5_000,
  });
  consumer.subscribe(topic);
  for (let done = 0; done < records;) {
    const orders = (await consumer.poll()).flatMap(({ value }) => value ?? []);
    if (orders.length === 0) continue;
    const row = (_: unknown, n: number) =>
      `($${n * 5 + 1}, $${n * 5 + 2}, $${n * 5 + 3}, $${n * 5 + 4}, $${n * 5 + 5})`;
    const values = orders.flatMap(({ id, customer, cents, at, paid }) => [id, customer, cents, at, paid]);
    await database.query(`INSERT INTO by_hand VALUES ${orders.map(row).join()}`, values);
    await consumer.commitSync();
    done += orders.length;
  }
  await consumer.close();
  await database.end();
}
