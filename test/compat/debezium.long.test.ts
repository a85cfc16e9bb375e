/** Debezium copies the changes of a table in PostgreSQL exactly once, while its worker and a partition's leader are killed. */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { type Consumer, json } from '../../src/client/node.ts';
import { sink } from '../../src/connectors/sinks/index.ts';
import { ConnectWorkers } from '../counterparts/connect.ts';
import { documentedFile, documentedSettings } from '../counterparts/documented.ts';
import { hasPostgres, Postgres } from '../counterparts/postgres.ts';
import { connectClassPath, debeziumPlugin, hasJava } from './kafka-jars.ts';
import { type CompatCluster, leaderOf, startCluster } from './support.ts';

const TOPIC = 'shop.public.orders';
const FETCH_TIMEOUT_MS = 300_000;
const ROWS = 500;
/** A trigger logs the records that each change is expected to produce. */
const TABLES = `
  create table orders (id serial primary key, amount int not null, note text);
  insert into orders (amount, note) select n, 'snapshot ' || n from generate_series(1, ${ROWS}) n;
  create table history (n serial, id int, change text);
  insert into history (id, change) select id, 'r' || amount from orders order by id;
  create function note_change() returns trigger language plpgsql as $$ begin
    case tg_op
      when 'INSERT' then insert into history (id, change) values (new.id, 'c' || new.amount);
      when 'UPDATE' then insert into history (id, change) values (new.id, 'u' || new.amount);
      else insert into history (id, change) values (old.id, 'd'), (old.id, 'tombstone');
    end case;
    return null;
  end $$;
  create trigger noted after insert or update or delete on orders for each row execute function note_change();`;
const CHANGES = `
  insert into orders (amount) select 0 from generate_series(1, ${ROWS});
  update orders set amount = amount + 1 where id % 3 = 0;
  delete from orders where id % 5 = 0;`;

interface Order {
  readonly id: number;
  readonly amount: number;
  readonly note: string | null;
}

interface Change {
  readonly op: string;
  readonly after: Order | null;
}

describe.skipIf(!hasJava || !hasPostgres)('Debezium (needs java, maven and PostgreSQL)', () => {
  let cluster: CompatCluster;
  let postgres: Postgres;
  let workers: ConnectWorkers;
  let reader: Consumer<{ readonly id: number }, Change>;
  const histories = new Map<number, string[]>();
  const table = new Map<number, Order>();
  let records = 0;

  beforeAll(async () => {
    connectClassPath();
    const plugins = [debeziumPlugin()];
    [postgres, cluster] = await Promise.all([Postgres.start(), startCluster()]);
    const settings = { ...documentedSettings('worker.properties'), 'bootstrap.servers': cluster.kafka };
    workers = await ConnectWorkers.start({ settings, plugins });
    await postgres.sql(TABLES);
  }, FETCH_TIMEOUT_MS);

  afterAll(async () => {
    await workers?.stop();
    await cluster?.stop();
    await postgres?.stop();
  });

  /** Resolves once `count` committed records have been read. */
  async function untilRead(count: number): Promise<void> {
    while (records < count)
      for (const { key, value } of await reader.poll(1000)) {
        const id = key?.id ?? 0;
        const record = value ? `${value.op}${value.after?.amount ?? ''}` : 'tombstone';
        histories.set(id, [...(histories.get(id) ?? []), record]);
        if (value?.after) table.set(id, value.after);
        else table.delete(id);
        records++;
      }
  }

  /** Sorts lines by their leading id. */
  const byId = (lines: readonly string[]) =>
    lines.toSorted((a, b) => Number.parseInt(a, 10) - Number.parseInt(b, 10));

  test('each change is in the topic exactly once, and replaying them rebuilds the table', async () => {
    const { name, config } = JSON.parse(documentedFile('shop.json'));
    await workers.create(name, { ...config, 'database.port': `${postgres.port}` });
    reader = cluster.client.consumer({
      key: json(),
      value: json(),
      isolationLevel: 'read_committed',
      autoOffsetReset: 'earliest',
    });
    const topics = async () => (await cluster.client.admin().listTopics()).map(({ name }) => name);
    await expect.poll(topics, { timeout: 120_000 }).toContain(TOPIC);
    await reader.assign([0, 1, 2].map((partition) => ({ topic: TOPIC, partition })));
    await untilRead(ROWS);

    await postgres.sql(CHANGES);
    await untilRead(records + 1);
    const leader = await leaderOf(cluster, TOPIC);
    await leader.end('kill');
    await postgres.sql(CHANGES);
    await untilRead(records + 1);
    await workers.kill();
    await postgres.sql(CHANGES);
    await cluster.local.start(leader.id);
    workers.start();

    const [count] = await postgres.sql('select count(*) from history');
    await untilRead(Number(count));
    const expected = "select id, string_agg(change, ',' order by n) from history group by id order by id";
    expect(byId([...histories].map(([id, history]) => `${id}|${history}`))).toEqual(
      await postgres.sql(expected),
    );
    const rows = [...table.values()].map(({ id, amount, note }) => `${id}|${amount}|${note ?? ''}`);
    expect(byId(rows)).toEqual(await postgres.sql('select * from orders order by id'));

    const mirroring = await sink(cluster.client, {
      kind: 'postgres',
      topics: TOPIC,
      group: 'mirror',
      url: postgres.url,
      table: 'mirror',
      mode: 'upsert',
      primaryKey: ['id'],
      unwrap: 'debezium',
    });
    const mirrored = () => postgres.sql('select id, amount, note from mirror order by id');
    await expect.poll(mirrored, { timeout: 60_000 }).toEqual(byId(rows));
    await mirroring.stop();
  }, 300_000);
});
