/** The growth of the commands that copy records into and out of a cluster. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import pg from 'pg';
import { type Admin, Odradek } from '../../../src/client/node.ts';
import { outbox } from '../../../src/connectors/outbox/index.ts';
import { Postgres } from '../../counterparts/postgres.ts';
import { temporaryCluster } from '../temporary-cluster.ts';
import { type Case, range, type Trial, until, VALUE } from './trial.ts';

const reaches = (admin: Admin, topic: string, offset: number) =>
  until(async () => {
    const ends = await admin.listOffsets([{ topic, partition: 0 }], 'latest').catch(() => []);
    return (ends[0]?.offset ?? 0) >= offset;
  });

async function withOrders(use: (postgres: Postgres) => Promise<void>): Promise<void> {
  const postgres = await Postgres.start();
  // A failed command or a timeout ends the trial without unwinding it.
  process.on('exit', () => void postgres.stop());
  try {
    await postgres.sql(
      'CREATE TABLE orders (id serial PRIMARY KEY, note text); ALTER TABLE orders REPLICA IDENTITY FULL',
    );
    await use(postgres);
  } finally {
    await postgres.stop();
  }
}

function startConnector(trial: Trial, command: 'source' | 'sink', config: object) {
  const file = join(trial.dir, 'connector.yaml');
  writeFileSync(file, JSON.stringify(config));
  return trial.start([command, 'postgres', '--config', file]);
}

export const CONNECTOR_CASES: Readonly<Record<string, Case>> = {
  source: {
    size: 10_000,
    unit: 'rows',
    run: (trial) =>
      withOrders(async (postgres) => {
        const { admin, size } = trial;
        const topic = 'shop.public.orders';
        const insert = `INSERT INTO orders (note) SELECT '${VALUE}' FROM generate_series(1, ${size})`;
        await postgres.sql(insert);
        await admin.createTopic({ name: topic, partitions: 1, configs: { 'cleanup.policy': 'compact' } });
        const source = startConnector(trial, 'source', {
          name: 'shop',
          url: postgres.url,
          format: 'rows',
          tables: ['orders'],
          outbox: { queues: ['jobs'] },
        });
        await trial.measure('snapshot', 'linear', () => reaches(admin, topic, size));
        await trial.measure('one transaction', 'linear', () =>
          postgres.sql(insert).then(() => reaches(admin, topic, 2 * size)),
        );
        const db = new pg.Client(postgres.url);
        await db.connect();
        const queue = trial.client.queue('jobs');
        await queue.configure();
        const jobs = range(Math.ceil(size / 10));
        await trial.measure('outbox, a job per 10 rows', 'linear', async () => {
          await db.query('BEGIN');
          for (const _ of jobs) await outbox(db).add('jobs', VALUE);
          await db.query('COMMIT');
          await until(async () => (await queue.describe()).waiting >= jobs.length);
        });
        await db.end();
        source.kill('SIGKILL');
      }),
  },
  sink: {
    size: 20_000,
    unit: 'records',
    run: (trial) =>
      withOrders(async (postgres) => {
        await trial.fill('orders', { value: JSON.stringify({ note: VALUE }) });
        const sink = startConnector(trial, 'sink', {
          topics: 'orders',
          group: 'sink',
          url: postgres.url,
          table: 'orders',
        });
        await trial.measure('copy', 'linear', () =>
          until(async () => Number((await postgres.sql('SELECT max(id) FROM orders'))[0]) >= trial.size),
        );
        sink.kill('SIGKILL');
      }),
  },
  mirror: {
    size: 50_000,
    unit: 'records',
    async run(trial) {
      const { cluster: target } = await temporaryCluster([], 1);
      await Promise.all([target.up(), trial.fill('events')]);
      await using client = new Odradek({ bootstrap: target.bootstrap });
      await trial.measure('copy', 'linear', async () => {
        trial.start(
          ['mirror', 'run', '--from', trial.cluster.bootstrap, '--topic', 'events'],
          target.bootstrap,
        );
        await reaches(client.admin(), 'events', trial.size);
      });
    },
  },
  backup: {
    size: 50_000,
    unit: 'records',
    async run(trial) {
      const location = join(trial.dir, 'backups');
      await trial.fill('events');
      await trial.measure('create', 'linear', () => trial.run('backup', 'create', location));
      await trial.measure('create the next', 'constant', () => trial.run('backup', 'create', location));
      await trial.admin.deleteTopics(['events']);
      await trial.measure('restore', 'linear', () => trial.run('restore', location, '--topic', 'events'));
    },
  },
};
