/** The growth of logs, of the cluster's metadata, and of what reads them. */
import assert from 'node:assert/strict';
import { string } from '../../../src/client/node.ts';
import { inMemory, last, streams, sum } from '../../../src/streams/index.ts';
import { type Case, concurrently, countOf, inBatches, range, type Trial, until, VALUE } from './trial.ts';

const COMPACTED = { 'cleanup.policy': 'compact' };

async function readAll({ client }: Trial, topic: string): Promise<number> {
  await using consumer = client.consumer({
    from: 'earliest',
    value: string,
    isolationLevel: 'read_committed',
  });
  await consumer.assign(topic);
  return await countOf(consumer.untilEnd());
}

/** Shortens the cleaner's pause, and waits until it has compacted a log. */
async function compacted({ admin, cluster }: Trial): Promise<void> {
  await admin.alterConfigs(
    { broker: 1 },
    { 'log.cleaner.backoff.ms': 200, 'log.cleaner.io.max.bytes.per.second': 1e10 },
  );
  await until(() => cluster.node(1).logTail(100).includes('Compacted a log'));
}

export const LOG_CASES: Readonly<Record<string, Case>> = {
  log: {
    size: 50_000,
    unit: 'records',
    async run(trial) {
      await trial.measure('write', 'linear', () => trial.fill('events'));
      await trial.measure('read', 'linear', async () =>
        assert.equal(await readAll(trial, 'events'), trial.size),
      );
      await trial.measureRestart('constant', () =>
        trial.client.producer().send({ topic: 'events', value: VALUE }),
      );
    },
  },
  compaction: {
    size: 30_000,
    unit: 'records',
    async run(trial) {
      await trial.fill('rows', { keys: Math.ceil(trial.size / 4) });
      await trial.measure('compact', 'linear', async () => {
        await trial.admin.alterConfigs({ topic: 'rows' }, { ...COMPACTED, 'segment.ms': 1 });
        await compacted(trial);
      });
    },
  },
  groups: {
    size: 500,
    unit: 'groups',
    async run(trial) {
      const { admin, size } = trial;
      await admin.createTopic({ name: 'events', partitions: 1 });
      await trial.client.producer().send({ topic: 'events', value: VALUE });
      const commit = (n: number) =>
        admin.alterOffsets(`group-${n}`, [{ topic: 'events', partition: 0, offset: 0 }]);
      await trial.measure('create', 'linear', () => concurrently(size, commit));
      await trial.measure('join, commit and leave 20', 'constant', () =>
        concurrently(20, async (n) => {
          await using consumer = trial.client.consumer({
            group: `group-${n}`,
            value: string,
            pollRecordsMax: 1,
          });
          consumer.subscribe('events');
          await until(async () => (await consumer.poll(1000)).length > 0);
        }),
      );
      await trial.measure('list', 'linear', () => admin.listGroups());
    },
  },
  transactions: {
    size: 100,
    unit: 'ids',
    async run(trial) {
      await trial.admin.createTopic({ name: 'events', partitions: 1 });
      await trial.measure('commit with each', 'linear', () =>
        concurrently(trial.size, async (n) => {
          await using producer = trial.client.producer({ transactionalId: `id-${n}` });
          await producer.transaction((tx) => tx.send({ topic: 'events', value: VALUE }));
        }),
      );
      await trial.measureRestart('linear', () => readAll(trial, 'events'));
    },
  },
  topics: {
    size: 400,
    unit: 'topics',
    async run(trial) {
      const { admin, size } = trial;
      await inBatches(size, (numbers) =>
        admin.createTopics(numbers.map((n) => ({ name: `topic-${n}`, partitions: 1 }))),
      );
      await trial.measureRestart('linear', () => admin.listTopics());
      await trial.measure('create and delete 100', 'constant', async () => {
        for (const n of range(100)) {
          await admin.createTopic({ name: `extra-${n}`, partitions: 1 });
          await admin.deleteTopics([`extra-${n}`]);
        }
      });
    },
  },
  tables: {
    size: 10_000,
    unit: 'rows',
    async run(trial) {
      const { client, size } = trial;
      await trial.fill('rows', { configs: { ...COMPACTED, 'key.index.enable': true } });
      await trial.measure('load a live table', 'linear', async () => {
        const table = client.table('rows', { value: string });
        await table.ready;
        assert.equal(table.size, size);
      });
      await trial.measure('look up 2,000', 'constant', () =>
        concurrently(2000, async (n) =>
          assert(await client.get('rows', `${(n * 7919) % size}`, { value: string })),
        ),
      );
    },
  },
  schemas: {
    size: 100,
    unit: 'subjects',
    async run(trial) {
      const register = async (n: number) => {
        const schema = JSON.stringify({
          type: 'record',
          name: `R${n}`,
          fields: [{ name: 'id', type: 'long' }],
        });
        const response = await fetch(`${trial.cluster.node(1).registryUrl}/subjects/s${n}/versions`, {
          method: 'POST',
          headers: { 'content-type': 'application/json' },
          body: JSON.stringify({ schema }),
        });
        assert(response.ok, await response.text());
      };
      await trial.measure('register', 'linear', () => concurrently(trial.size, register));
      await trial.measureRestart('linear', () => register(trial.size));
    },
  },
  changelog: {
    size: 2000,
    unit: 'updates of 200 keys',
    async run(trial) {
      const { client, admin, size } = trial;
      await admin.createTopic({ name: 'events', partitions: 1 });
      await admin.alterConfigs({ broker: 1 }, { 'log.cleaner.backoff.ms': 3_600_000 });
      const producer = client.producer();
      const records = range(200).map((n) => ({
        topic: 'events',
        key: `${n}`,
        value: `"${VALUE.repeat(10)}"`,
      }));
      /** Starts without local state, and commits each update of the keys by itself. */
      const update = async (times: number) => {
        const app = streams(client, { applicationId: 'app', commitIntervalMs: 20, storage: inMemory() });
        app.stream('events').groupByKey().aggregate('newest', last());
        const running = app.run();
        for (const n of range(times, 1)) {
          await producer.sendMany(records.map((record) => ({ ...record, value: `[${n},${record.value}]` })));
          await until(() => app.metrics().recordsProcessed >= n * records.length);
        }
        await app.close();
        await running;
      };
      await update(Math.max(2, Math.ceil(size / records.length)));
      await compacted(trial);
      await trial.measure('restore', 'constant', () => update(1));
    },
  },
  view: {
    size: 5000,
    unit: 'rows',
    async run(trial) {
      await trial.fill('orders', { value: '{"region":"eu","cents":1}', configs: COMPACTED });
      await trial.admin.createTopic({ name: 'revenue', partitions: 1, configs: COMPACTED });
      const revenue = trial.client.table('revenue', { value: string });
      const app = streams(trial.client, { applicationId: 'app' });
      app
        .table<{ region: string; cents: number }>('orders')
        .groupBy(({ region }) => region)
        .aggregate(
          'revenue',
          sum(({ cents }) => cents),
        )
        .to('revenue');
      await trial.measure('build', 'linear', () =>
        Promise.race([app.run(), until(() => revenue.get('eu') === `${trial.size}`)]),
      );
      await trial.measure('add 1,000 rows', 'constant', async () => {
        const rows = range(1000).map((n) => ({
          topic: 'orders',
          key: `us-${n}`,
          value: '{"region":"us","cents":1}',
        }));
        await trial.client.producer().sendMany(rows);
        await until(() => revenue.get('us') === '1000');
      });
      await app.close();
    },
  },
};
